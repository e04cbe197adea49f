//! Addresses of nodes: as told at init and join, and on hosts that are moved.

use serde_json::Value;
use skep_testkit::{Host, Lab, LabSpec, eventually, images};

use crate::command_line::words;

fn info(host: &Host) -> Value {
    host.api("GET", "/info", None).unwrap().json()["Swarm"].clone()
}

fn ip(host: &Host, line: &str) {
    let output = host.inside("ip").args(words(line)).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "ip {line}: {said}");
}

#[test]
fn nodes_are_where_they_are_configured_to_be_and_may_be_moved() {
    let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 2)).unwrap();
    for host in &mut lab.hosts {
        host.start().unwrap();
    }
    told(&lab);
    moved(&mut lab);
    late(&mut lab);
    moved_while_running(&mut lab);
    lost(&mut lab);
    translated(&lab);
}

fn told(lab: &Lab) {
    let (first, second) = (&lab.hosts[0], &lab.hosts[1]);
    for (options, text) in [
        (
            "--advertise-addr nosuch0",
            "advertise address must be a non-zero IP address or network interface",
        ),
        (
            "--listen-addr nosuch0",
            "listen address must be an IP address or network interface (with optional port number)",
        ),
        (
            "--data-path-addr 0.0.0.0",
            "data path address must be a non-zero IP address or network interface (without a port number)",
        ),
        (
            "--data-path-port 80",
            "Datapath port number is not in valid range (1024-49151)",
        ),
        (
            "--default-addr-pool 10.77.0.0/16 --default-addr-pool-mask-length 30",
            "subnet size is out of range: 30",
        ),
        (
            "--default-addr-pool 10.77.0.0/28",
            "Subnet size is too small for pool: 24",
        ),
    ] {
        let said = first
            .docker(&words(&format!("swarm init {options}")))
            .refused();
        assert!(said.contains(text), "{options}: {said}");
        assert_eq!(info(first)["LocalNodeState"], "inactive");
    }
    first
        .docker(&words(
            "swarm init --advertise-addr eth0 --listen-addr eth0:2399 --data-path-addr eth0 \
             --data-path-port 5789 --default-addr-pool 10.77.0.0/16 --default-addr-pool-mask-length 26",
        ))
        .ok();
    let swarm = info(first);
    let address = first.address.to_string();
    assert_eq!(swarm["NodeAddr"], address.as_str());
    assert_eq!(
        swarm["RemoteManagers"][0]["Addr"],
        format!("{address}:2399")
    );
    assert_eq!(swarm["Cluster"]["DataPathPort"], 5789);
    assert_eq!(
        swarm["Cluster"]["DefaultAddrPool"],
        serde_json::json!(["10.77.0.0/16"])
    );
    assert_eq!(swarm["Cluster"]["SubnetSize"], 26);
    first.docker(&words("network create -d overlay mesh")).ok();
    let format = "{{(index .IPAM.Config 0).Subnet}}";
    // The allocator gives it to the network a moment after that was made.
    let subnet = eventually("the network has a subnet", || {
        let shown = first.docker(&["network", "inspect", "mesh", "--format", format]);
        match shown.code {
            0 => Ok(shown.stdout.trim().to_owned()),
            _ => Err(shown.stderr),
        }
    });
    assert!(
        subnet.starts_with("10.77.") && subnet.ends_with("/26"),
        "{subnet}"
    );

    // A data path of its own, on another interface. It leads nowhere, so a tunnel would fail the join.
    first.skep(&words("swarm update --encrypt=false")).ok();
    ip(second, "link add dp0 type veth peer name dp1");
    ip(second, "addr add 10.55.0.1/24 dev dp0");
    ip(second, "link set dp0 up");
    let token = first.docker(&words("swarm join-token -q manager")).ok();
    second
        .docker(&words(&format!(
            "swarm join --token {token} --advertise-addr eth0:2398 --listen-addr {}:2398 \
             --data-path-addr dp0 {address}:2399",
            second.address
        )))
        .ok();
    is_at(first, &format!("{}:2398", second.address));
}

/// Waits until the other managers know the second host's manager at this address, and reach it.
fn is_at(manager: &Host, addr: &str) {
    let line = "node inspect host2 --format \
                {{.Status.State}}|{{.ManagerStatus.Addr}}|{{.ManagerStatus.Reachability}}";
    eventually("the manager is reached at its address", || {
        let output = manager.docker(&words(line));
        if output.stdout.trim() == format!("ready|{addr}|reachable") {
            Ok(())
        } else {
            Err(format!("{} {}", output.stdout, output.stderr))
        }
    });
}

/// Replaces the IPv4 address of `eth0` by another of its subnet.
fn set_address(host: &mut Host, last_octet: u8) {
    let [a, b, c, _] = host.address.octets();
    host.address = std::net::Ipv4Addr::new(a, b, c, last_octet);
    ip(host, "-4 addr flush dev eth0");
    ip(host, &format!("addr add {}/24 dev eth0", host.address));
    ip(host, &format!("route replace default via {a}.{b}.{c}.1"));
}

/// Its interface has another address when it comes back; it listened on the old one.
fn moved(lab: &mut Lab) {
    lab.hosts[1].stop();
    set_address(&mut lab.hosts[1], 77);
    lab.hosts[1].start().unwrap();
    is_at(&lab.hosts[0], &format!("{}:2398", lab.hosts[1].address));
}

/// The daemon starts while only another interface has an address.
fn late(lab: &mut Lab) {
    let host = &mut lab.hosts[1];
    host.stop();
    ip(host, "-4 addr flush dev eth0");
    host.start().unwrap();
    let said = host.docker(&words("swarm leave")).refused();
    assert!(said.contains("advertises, and waits for it"), "{said}");
    set_address(host, 77);
    await_active(host);
}

fn moved_while_running(lab: &mut Lab) {
    set_address(&mut lab.hosts[1], 78);
    is_at(&lab.hosts[0], &format!("{}:2398", lab.hosts[1].address));
    await_active(&lab.hosts[1]);
}

fn await_active(host: &Host) {
    eventually("the node is active", || {
        let swarm = info(host);
        let is_active = swarm["LocalNodeState"] == "active";
        is_active.then_some(()).ok_or(swarm.to_string())
    });
    assert_eq!(info(host)["NodeAddr"], host.address.to_string());
}

/// The interface of its data path is gone: nothing tells what is meant instead.
fn lost(lab: &mut Lab) {
    lab.hosts[1].stop();
    ip(&lab.hosts[1], "link del dp0");
    lab.hosts[1].start().unwrap();
    let second = &lab.hosts[1];
    let swarm = info(second);
    assert_eq!(swarm["LocalNodeState"], "error");
    assert_eq!(
        swarm["Error"],
        "this host has lost the address 10.55.0.1, which it receives overlay traffic on, and waits \
         for it: restore it, or run `skep swarm move --data-path-addr ADDR`"
    );
    let nothing = second.skep(&words("swarm move")).refused();
    assert!(
        nothing.contains("at least one of --advertise-addr"),
        "{nothing}"
    );
    second.skep(&words("swarm move --data-path-addr eth0")).ok();
    assert_eq!(info(second)["LocalNodeState"], "active");
    is_at(&lab.hosts[0], &format!("{}:2398", second.address));
    let format = "{{json .Description.Engine.Labels}}";
    let labels = lab.hosts[0]
        .docker(&["node", "inspect", "host2", "--format", format])
        .ok();
    assert!(!labels.contains("10.55.0.1"), "{labels}");
}

fn nft(host: &Host, rules: &[&str]) {
    for rule in rules {
        let output = host.inside("nft").arg(rule).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success(),
            "nft (Debian: nftables): {rule}: {said}"
        );
    }
}

/// Findings about an address that no interface has, as `level: text`.
fn foreign(host: &Host) -> Vec<String> {
    let said = host.skep(&words("swarm doctor --all --format json")).stdout;
    let found: Vec<Value> = serde_json::from_str(&said).unwrap();
    let of_it = found.iter().filter(|finding| {
        let text = finding["Text"].as_str().unwrap();
        text.starts_with("no interface has this node's address 198.51.100.1")
    });
    let line =
        |finding: &Value| format!("{}: {}", finding["Level"], finding["Text"]).replace('"', "");
    of_it.map(line).collect()
}

/// A node behind a router that leads a public address to it, and hosts with firewalls.
fn translated(lab: &Lab) {
    let (first, second) = (&lab.hosts[0], &lab.hosts[1]);
    for host in [second, first] {
        host.docker(&words("swarm leave --force")).ok();
        ip(host, "route add 198.51.100.0/24 dev eth0");
        let to = format!(
            "add rule ip router out ip daddr 198.51.100.1 dnat to {}",
            first.address
        );
        nft(
            host,
            &[
                "add table ip router",
                "add chain ip router out { type nat hook output priority -100 ; }",
                &to,
            ],
        );
    }
    let open = "add rule inet guard in udp dport { 4789, 4790 } accept";
    let rules = [
        "add table inet guard",
        "add chain inet guard in { type filter hook input priority 0 ; }",
        "add rule inet guard in iifname lo accept",
        "add rule inet guard in ct state established,related accept",
        "add rule inet guard in meta l4proto icmp accept",
        "add rule inet guard in tcp dport 2377 accept",
        open,
        "add rule inet guard in reject",
    ];
    nft(first, &rules);
    let said = first.skep(&words(
        "swarm init --encrypt=false --advertise-addr 198.51.100.1",
    ));
    let warned = "WARNING: a firewall blocks incoming traffic by default (table guard, chain in): open these \
        ports between all nodes: 2377/tcp to managers, 4789/udp, 4790/udp where networks are encrypted";
    assert!(said.stderr.contains(warned), "{}", said.stderr);
    let token = first.docker(&words("swarm join-token -q worker")).ok();
    let join = format!("swarm join --token {token} 198.51.100.1:2377");
    let said = second.skep(&words(&join));
    assert_eq!(
        (said.code, said.stderr.as_str()),
        (0, ""),
        "it has no firewall"
    );

    let busybox = images::busybox().unwrap();
    first
        .docker(&words("network create -d overlay --attachable net"))
        .ok();
    for (host, name) in [(first, "one"), (second, "two")] {
        host.docker_with_input(&["import", "-", "box"], &busybox)
            .ok();
        let run = format!("run -d --name {name} --network net box sleep 1000");
        host.docker(&words(&run)).ok();
    }
    for (host, name, other) in [(first, "one", "two"), (second, "two", "one")] {
        let ping = format!("exec {name} ping -c 1 -w 5 {other}");
        eventually("packets pass both ways", || {
            let output = host.docker(&words(&ping));
            match output.code {
                0 => Ok(()),
                _ => Err(output.stdout + &output.stderr),
            }
        });
    }
    // The first node's packets do not come from the address that it advertises.
    let rules = second.inside("nft").arg("list ruleset").output().unwrap();
    let rules = String::from_utf8_lossy(&rules.stdout);
    assert!(rules.contains("@sources accept"), "{rules}");
    let right = "ok: no interface has this node's address 198.51.100.1: it is translated (NAT), and packets arrive";
    assert_eq!(foreign(first), [right]);
    nft(first, &["insert rule inet guard in tcp dport 7946 accept"]);
    assert_firewall_warning(first, false);
    nft(
        second,
        &[
            "add table inet guard",
            "add chain inet guard out { type filter hook output priority 0 ; }",
            "add rule inet guard out udp dport 4789 drop",
        ],
    );
    let wrong = "problem: no interface has this node's address 198.51.100.1, and packets sent to it do not arrive";
    assert_eq!(foreign(first), [wrong]);
    assert_firewall_warning(first, true);
}

fn assert_firewall_warning(host: &Host, is_expected: bool) {
    let report = host.skep(&words("swarm doctor --format json")).stdout;
    let warns = report.contains("a firewall blocks incoming traffic");
    assert_eq!(warns, is_expected, "{report}");
}

#[test]
fn a_node_warns_while_it_has_no_address_on_the_ingress_network() {
    // Not the standard cluster: the ingress network must be too small for it, and unable to grow.
    let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 2)).unwrap();
    for host in &mut lab.hosts {
        host.start().unwrap();
    }
    let (manager, worker) = (&lab.hosts[0], &lab.hosts[1]);
    let init = "swarm init --advertise-addr eth0 --default-addr-pool 10.77.0.0/29 --default-addr-pool-mask-length 29";
    manager.docker(&words(init)).ok();
    // The gateway, the manager and these use all six addresses.
    for number in 0..4 {
        let create = format!(
            "service create -d --no-resolve-image --replicas 0 -p 80 --name s{number} none"
        );
        manager.docker(&words(&create)).ok();
    }
    let token = manager.docker(&words("swarm join-token -q worker")).ok();
    let address = &info(manager)["NodeAddr"];
    let join = format!(
        "swarm join --token {} {}",
        token.trim(),
        address.as_str().unwrap()
    );
    worker.docker(&words(&join)).ok();
    let await_warning = |expected: bool| {
        eventually("the warning follows the address", || {
            let warnings = worker.api("GET", "/info", None).unwrap().json()["Warnings"].to_string();
            let warns = warnings.contains("no address on the ingress network");
            (warns == expected).then_some(()).ok_or(warnings)
        });
    };
    await_warning(true);
    manager.docker(&words("service rm s0")).ok();
    await_warning(false);
}

#[test]
fn the_only_manager_runs_without_its_address_and_keeps_it() {
    // Not the standard cluster: with other managers it would wait.
    let cluster = skep_testkit::Cluster::managers(1).start(env!("CARGO_BIN_EXE_skep"));
    let mut cluster = cluster.unwrap();
    let host = &mut cluster.hosts[0];
    host.stop();
    ip(host, "-4 addr flush dev eth0");
    host.start().unwrap();
    await_active(host);
    host.docker(&words("network create -d overlay inner")).ok();

    // Its networks are set up again for the interface that has the address.
    let starts = |host: &Host| {
        let log = std::fs::read_to_string(host.dir.join("daemon.log")).unwrap();
        log.matches("node starts in its swarm").count()
    };
    let (before, own) = (starts(host), host.address.octets()[3]);
    set_address(host, own);
    eventually("the node starts again", || {
        (starts(host) > before).then_some(()).ok_or(host.log_tail())
    });
    await_active(host);
}
