//! `swarm upgrade`, on nodes without a service manager.

mod data_format;
mod previous_release;
mod synchronous;

use std::net::SocketAddr;
use std::path::Path;

use skep_testkit::{Cluster, Host, Load, eventually, ssh};

use super::{PROGRAM, assert_has, await_text, import, sh};

fn start(host: &mut Host, flags: &[&str]) -> anyhow::Result<()> {
    host.use_own_program()?;
    let allowed = format!("--remote-upgrade={}", host.name != "host5");
    host.start_with(&[flags, &[&allowed]].concat())
}

const TASKS: &str = "skep service ps --format '{{.ID}} {{.DesiredState}}' web";

/// Also returns the output of [`TASKS`].
fn cluster_with_tasks() -> (Cluster, String) {
    let cluster = Cluster::standard()
        .started_by(start)
        .start(PROGRAM)
        .unwrap();
    import(&cluster);
    let host = &cluster.hosts[0];
    sh(
        host,
        "skep $create -q --name web --replicas 5 box:1 sleep 999",
    )
    .ok();
    let tasks = sh(host, TASKS).ok();
    (cluster, tasks)
}

fn enable_autolock(cluster: &Cluster) {
    let host = &cluster.hosts[0];
    sh(host, "skep swarm update --autolock").ok();
    for manager in &cluster.hosts[..3] {
        let key = manager
            .data_root()
            .join("swarm/certificates/swarm-node.key");
        await_text(host, &format!("cat {}", key.display()), "ENCRYPTED");
    }
}

/// Waits until all hosts answer HTTP on this port. Returns the addresses.
fn await_port(cluster: &Cluster, client: &Path, port: u16) -> Vec<SocketAddr> {
    let hosts = cluster.hosts.iter();
    let addresses = Vec::from_iter(hosts.map(|it| SocketAddr::from((it.address, port))));
    for address in &addresses {
        eventually("the site answers", || {
            skep_testkit::get_in(client, *address, "/").map_err(|it| it.to_string())
        });
    }
    addresses
}

/// Upgrades to a script that runs `fault` in place of the daemon.
fn assert_rollback(host: &Host, fault: &str, seconds: u32, reason: &str) {
    let script = format!(
        r#"printf '#!/bin/sh\ncase "$*" in *--v*) exec {PROGRAM} "$@" ;; esac\n{fault}\n' >broken
        skep swarm upgrade --monitor 1s --timeout {seconds}s broken"#
    );
    let error = sh(host, &script).refused();
    assert_has(&error, &format!("host4: rolled back, because {reason}"));
    assert_has(&error, "stopped after 0 of 4 nodes");
}

#[test]
fn an_upgrade_to_a_program_that_exits_restarts_no_task() {
    let (mut cluster, before) = cluster_with_tasks();
    assert_rollback(&cluster.hosts[0], "exit 3", 60, "the new daemon exited");
    assert_eq!(sh(&cluster.hosts[0], TASKS).ok(), before);
    cluster.hosts[3].adopt_upgraded_daemon().unwrap();
}

#[test]
fn a_transfer_that_ends_with_the_session_of_its_node_is_repeated() {
    let mut cluster = Cluster::standard()
        .started_by(start)
        .start(PROGRAM)
        .unwrap();
    cluster.limit_links("10mbit").unwrap();
    let script = format!(
        r#"printf '#!/bin/sh\nexec {PROGRAM} "$@"\n' >next; seq 1000000 >>next
        (skep swarm upgrade --dry-run next || echo ended) >upgrade.log 2>&1 &"#
    );
    sh(&cluster.hosts[0], &script).ok();
    await_text(&cluster.hosts[0], "cat upgrade.log", "host3: ready");
    await_text(&cluster.hosts[0], "ls ../host4/data/upgrade", "file-");
    cluster.hosts[3].kill();
    cluster.hosts[3].start().unwrap();
    await_text(&cluster.hosts[0], "cat upgrade.log", "ended");
    let log = sh(&cluster.hosts[0], "cat upgrade.log").ok();
    assert_has(&log, "host4: sending the file again");
    assert_has(&log, "would be upgraded: 4");
}

#[test]
fn nodes_are_upgraded_in_order_and_a_broken_program_is_rolled_back() {
    let (mut cluster, before) = cluster_with_tasks();
    let host = &cluster.hosts[0];
    bad_input_changes_nothing(host);
    assert_rollback(host, "exit 3", 7, "the new daemon exited");
    assert_rollback(host, "exec sleep 999", 7, "the node was not confirmed");
    failures_stay_in_the_doctor_and_the_audit_log(host);

    let leader = &cluster.hosts[cluster.leader().unwrap()].name;
    sh(host, &format!("strip -o next {PROGRAM}; (skep swarm upgrade --monitor 0s next || echo code $?) >upgrade.log 2>&1 &")).ok();
    await_text(host, "cat upgrade.log", "Sending next");
    assert_has(
        &sh(host, "skep swarm doctor").stdout,
        "The swarm is being upgraded",
    );
    assert_has(
        &sh(host, "skep swarm upgrade broken").refused(),
        "another upgrade is in progress",
    );
    for line in [
        "host2: ready",
        "host4: ready",
        "host4: upgraded",
        "node 3 of 4",
        &format!("{leader}: restarting (node 4 of 4)"),
        "host5: it forbids",
        "code 1",
    ] {
        await_text(host, "cat upgrade.log", line);
    }
    sh(
        host,
        "for n in 1 2 3 4; do cmp next /proc/$(cat ../host$n/skep.pid)/exe; done",
    )
    .ok();
    assert_eq!(
        sh(
            host,
            "ls -d ../host*/{skep.new,skep.previous,data/upgrade} || true; skep config ls -q"
        )
        .ok(),
        ""
    );
    assert_eq!(sh(host, TASKS).ok(), before);
    success_clears_failures_and_is_audited_once_for_each_node(host);
    assert_has(
        &sh(host, "skep swarm upgrade next").stdout,
        "Nodes upgraded: 0",
    );
    cluster
        .hosts
        .iter_mut()
        .for_each(|it| it.adopt_upgraded_daemon().unwrap());
    a_restarting_node_is_down_only_when_its_host_is(&mut cluster);
}

#[test]
fn managers_with_autolock_are_unlocked_and_no_request_fails() {
    let (mut cluster, before) = cluster_with_tasks();
    let (host, (client, _)) = (&cluster.hosts[0], cluster.make_client().unwrap());
    let site = "skep $create -q --name site -p 8080:80 --mode global box:1 httpd -f -h /out";
    sh(host, &format!("echo >index.html; {site}")).ok();
    enable_autolock(&cluster);
    let addresses = await_port(&cluster, &client, 8080);
    let path = ssh::install(cluster.dir(), PROGRAM.as_ref()).unwrap();
    let upgrade = format!("{path}; skep swarm upgrade --monitor 0s --ssh host2=ssh://host2");
    sh(host, &format!("strip -o next {PROGRAM}")).ok();
    let refusal = sh(host, &format!("{upgrade} --ssh host3=ssh://host2 next")).refused();
    assert_has(&refusal, "it is not the node host3");

    let mut load = Load::new();
    load.add(&client, &addresses);
    let line = format!("({upgrade} --ssh host3=ssh://host3 next || true) >upgrade.log 2>&1 &");
    sh(host, &line).ok();
    for line in [
        "node 2 of 4",
        "node 3 of 4",
        "node 4 of 4",
        "Nodes upgraded: 4",
    ] {
        await_text(host, "cat upgrade.log", line);
    }
    load.stop();
    let failures = load.failures();
    assert!(failures.is_empty(), "{failures:#?}");
    assert_eq!(sh(host, TASKS).ok(), before);
    for host in &mut cluster.hosts {
        host.adopt_upgraded_daemon().unwrap();
        let state = host.docker(&["info", "-f", "{{.Swarm.LocalNodeState}}"]);
        assert_eq!(state.ok(), "active");
    }
}

fn failures_stay_in_the_doctor_and_the_audit_log(host: &Host) {
    assert_has(
        &sh(host, "skep swarm upgrade text").refused(),
        "No node was changed",
    );
    assert_has(
        &sh(host, "skep swarm upgrade --dry-run broken").stdout,
        "would be upgraded: 4",
    );
    let status = host
        .api("GET", "/nodes/host4/engine/system/upgrade", None)
        .unwrap();
    assert_eq!(status.json()["Outcome"]["Phase"], "rolled-back");
    await_text(host, "skep swarm doctor", "was rolled back");
    let audit = host.api("GET", "/system/audit", None).unwrap().text();
    for event in [
        "stopped upgrade: host4: rolled back, because the new daemon exited",
        "stopped upgrade: host1: text: the file is neither a program nor",
        "which --sha256 does not name",
        "for an upgrade on the node host5",
    ] {
        assert_has(&audit, event);
    }
}

fn success_clears_failures_and_is_audited_once_for_each_node(host: &Host) {
    let doctor = sh(host, "skep swarm doctor").stdout;
    assert!(!doctor.contains("was rolled back"), "{doctor}");
    let confirmed = r#"grep -v '"failed' ../host1/data/dashboard-audit.log | grep -o '"confirmed the[^"]*' | sed 's/.* //' | sort | xargs"#;
    assert_eq!(sh(host, confirmed).ok(), "host1 host2 host3 host4");
}

fn a_restarting_node_is_down_only_when_its_host_is(cluster: &mut Cluster) {
    let lock = "echo | skep config create -l skep.upgrade.node=$(skep node inspect -f {{.ID}} host4) skep-upgrade -";
    sh(&cluster.hosts[0], lock).ok();
    cluster.hosts[3..].iter_mut().for_each(Host::kill);
    let states = "skep node inspect -f {{.Status.State}} host4 host5 | xargs";
    await_text(&cluster.hosts[0], states, "ready down");
    assert_has(
        &sh(&cluster.hosts[0], "skep swarm doctor").stdout,
        "host4: not checked",
    );
    cluster.disconnect(3).unwrap();
    await_text(&cluster.hosts[0], states, "down down");
}

fn bad_input_changes_nothing(host: &Host) {
    sh(
        host,
        r"echo text >text; cp /bin/true arm; printf '\xf3' | dd of=arm bs=1 seek=18 conv=notrunc",
    )
    .ok();
    for (arguments, reason) in [
        ("missing", "no such file"),
        ("--sha256 00 text", "--sha256 does not name"),
        ("text", "neither a program nor"),
        ("/bin/true", "is not skep"),
        ("arm", "one file for each architecture"),
    ] {
        assert_has(
            &sh(host, &format!("skep swarm upgrade {arguments}")).refused(),
            reason,
        );
    }
    let digest = "0".repeat(64);
    host.api(
        "PUT",
        &format!("/system/upgrade/file?digest={digest}"),
        Some(&"damaged".into()),
    )
    .unwrap();
    let stage = format!("/system/upgrade/stage?digest={digest}");
    assert_has(
        &host.api("POST", &stage, None).unwrap().text(),
        "does not have the digest",
    );
    assert_eq!(
        host.api("POST", &format!("/nodes/host5/engine{stage}"), None)
            .unwrap()
            .status,
        403
    );
}
