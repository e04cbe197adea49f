//! `swarm doctor`: on a healthy swarm, and with broken paths, hosts and daemons.

use nix::sys::signal::Signal;
use skep_testkit::{Cluster, Host, eventually, images};

use crate::command_line::checked::docker;

pub fn check(cluster: &mut Cluster) {
    let said = eventually("nothing is wrong", || {
        let output = cluster.hosts[0].skep(&["swarm", "doctor", "--all"]);
        if output.code == 0 {
            Ok(output.stdout)
        } else {
            Err(output.stdout)
        }
    });
    for part in [
        "quorum",
        "nodes",
        "ports",
        "path",
        "mtu",
        "versions",
        "certificates",
        "disk",
    ] {
        assert!(said.contains(part), "{part}\n{said}");
    }
    for host in &cluster.hosts {
        let part = format!(
            "{} 4789/udp passes to and from 2 nodes, full packets too",
            host.name
        );
        let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words(&said).contains(&part), "{part}\n{said}");
    }
    assert!(
        said.contains("reaches the ports of all 1 managers"),
        "{said}"
    );
    assert!(said.contains("eth0 has MTU 1500"), "{said}");
    broken_ways(cluster);
    cluster.hosts[1].kill();
    eventually("the lost node is found", || {
        let output = cluster.hosts[0].skep(&["swarm", "doctor"]);
        let is_reported = output.code == 1 && output.stdout.contains("its daemon is not running");
        if is_reported {
            Ok(())
        } else {
            Err(output.stdout)
        }
    });
    cluster.hosts[1].start().unwrap();
    let outsider = cluster.hosts[1].skep(&["swarm", "doctor", "--all"]).ok();
    assert!(
        outsider.contains("manager answers on its port"),
        "{outsider}"
    );
}

/// What is wrong, by `check node: text`.
fn wrong(host: &Host) -> Vec<String> {
    let output = host.skep(&["swarm", "doctor", "--format", "json"]);
    let found: Vec<serde_json::Value> = serde_json::from_str(&output.stdout).unwrap();
    let bad = found.iter().filter(|f| f["Level"] == "problem");
    bad.map(|f| format!("{} {}: {}", f["Check"], f["Node"], f["Text"]).replace('"', ""))
        .collect()
}

/// Ways between workers, which the manager that is asked has no part in.
fn broken_ways(cluster: &mut Cluster) {
    let host = &cluster.hosts[2];
    let nft = |rules: &str| {
        let output = host.inside("nft").arg(rules).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "nft (Debian: nftables): {said}");
    };
    nft("add table inet firewall");
    nft("add chain inet firewall input { type filter hook input priority 0 ; }");
    nft("add rule inet firewall input udp dport 4789 drop");
    let blocked = format!(
        "path {}: no packets arrive from other nodes on 4789/udp",
        host.name
    );
    assert_eq!(wrong(&cluster.hosts[0]), [blocked]);
    nft("flush chain inet firewall input");
    let from = cluster.hosts[1].address;
    nft(&format!(
        "add rule inet firewall input ip saddr {from} udp dport 4789 drop"
    ));
    let one_way = format!(
        "path {}: no packets reach {} on 4789/udp",
        cluster.hosts[1].name, host.name
    );
    assert_eq!(wrong(&cluster.hosts[0]), [one_way]);
    nft("delete table inet firewall");

    cluster.set_port_mtu(2, 1400).unwrap();
    let said = wrong(&cluster.hosts[0]);
    assert!(
        said[0].starts_with(&format!("mtu {}: no packets arrive from other", host.name)),
        "{said:?}"
    );
    assert!(
        said[0].ends_with("in full packets, small ones pass"),
        "{said:?}"
    );
    cluster.set_port_mtu(2, 1500).unwrap();

    // Its kernel takes connections still; nobody answers on them.
    host.signal(Signal::SIGSTOP);
    let said = wrong(&cluster.hosts[0]);
    host.signal(Signal::SIGCONT);
    let silent = [
        format!("path {}: its agent does not answer", host.name),
        format!("nodes {}: down", host.name),
    ];
    assert!(
        said.iter().any(|f| silent.iter().any(|s| f.starts_with(s))),
        "{said:?}"
    );
    eventually(
        "all is well again",
        || match &wrong(&cluster.hosts[0])[..] {
            [] => Ok(()),
            bad => Err(format!("{bad:?}")),
        },
    );
}

#[test]
fn the_doctor_finds_dead_published_ports_and_loss() {
    let cluster = Cluster::standard()
        .in_plain_text()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let (manager, worker) = (&cluster.hosts[0], &cluster.hosts[4]);
    let image = images::busybox().unwrap();
    manager
        .docker_with_input(&["import", "-", "box"], &image)
        .ok();
    let flags = "-d --no-resolve-image -p 8080:80 --stop-signal KILL";
    docker(
        manager,
        &format!("service create {flags} box busybox httpd -f"),
    );
    let rules = "add table inet faults; \
        add chain inet faults in { type filter hook input priority 0 ; }; \
        add rule inet faults in udp dport 4789 numgen random mod 5 0 drop; \
        add chain inet faults through { type filter hook forward priority 0 ; }; \
        add rule inet faults through tcp dport 80 drop";
    assert!(worker.inside("nft").arg(rules).status().unwrap().success());
    let dead = format!(
        "mesh {}: published port 8080 answers only on other nodes",
        worker.name
    );
    eventually("only the worker's mesh has a problem", || {
        let said = wrong(manager).join("\n");
        (said == dead).then_some(()).ok_or(said)
    });
    let said = manager.skep(&["swarm", "doctor"]).stdout;
    assert!(
        said.contains(&format!("loss of {}: ", worker.name)),
        "{said}"
    );
}

#[test]
fn the_doctor_finds_a_bridge_that_is_down_and_a_share_that_hangs() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let (manager, worker) = (&cluster.hosts[0], &cluster.hosts[4]);
    let image = images::busybox().unwrap();
    worker
        .docker_with_input(&["import", "-", "box"], &image)
        .ok();
    let directory = tempfile::tempdir().unwrap();
    let share = directory.path().to_str().unwrap();
    docker(manager, "network create -d overlay --attachable net");
    let flags = format!("-d --network net --stop-signal KILL -v {share}:/share");
    docker(worker, &format!("run {flags} box sleep 1000"));
    assert_eq!(wrong(manager), [""; 0]);

    let set_bridge = |state| {
        worker
            .run_client("ip", &["link", "set", "docker_gwbridge", state])
            .ok()
    };
    set_bridge("down");
    // A FUSE file system whose server never answers.
    let mut options = std::fs::File::options();
    let fuse = options.read(true).write(true).open("/dev/fuse").unwrap();
    let mounted = worker
        .inside("mount")
        .args([
            "-cin",
            "-t",
            "fuse",
            "-o",
            "fd=0,rootmode=40000,user_id=0,group_id=0",
        ])
        .args(["share", share])
        .stdin(fuse.try_clone().unwrap())
        .status();
    assert!(mounted.unwrap().success());
    let expected = [
        "networks host5: the bridge docker_gwbridge is down".to_owned(),
        format!("volumes host5: a container cannot use {share}: its file system does not answer"),
    ];
    assert_eq!(wrong(manager), expected);
    assert_eq!(wrong(worker), expected);

    set_bridge("up");
    drop(fuse);
    worker.run_client("umount", &["-cil", share]).ok();
    assert_eq!(wrong(manager), [""; 0]);
}
