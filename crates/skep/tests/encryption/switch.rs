//! A running swarm is switched on and off.

use skep_objects::encryption::EncryptionState;

use super::*;
use crate::command_line;

#[test]
fn a_running_swarm_is_switched_without_a_failed_request() {
    let swarm = Swarm::start(1, "--encrypt=false");
    swarm.join(3, "worker");
    swarm.deploy_web(0);
    let tasks = swarm.task_ids();
    let load = swarm.load(&[0, 1, 2, 3]);
    let fetch = swarm.fetcher(3, 0);
    let plain = swarm.capture();
    assert_no_failure(&load);
    assert!(plain.finish().marked > 0, "the capture sees plain text");

    skep(swarm.manager(), "swarm update --encrypt");
    let encrypted = swarm.capture();
    assert_no_failure(&load);
    fetch().unwrap();
    let doctor = swarm.await_quiet_doctor();
    assert!(
        doctor.contains("all traffic between nodes is encrypted, with an MTU of 1370"),
        "{doctor}"
    );
    let shown = skep(swarm.manager(), "node inspect --pretty host4");
    assert!(shown.contains(" - host1: direct, "), "{shown}");
    encrypted.finish().assert_encrypted();

    skep(swarm.manager(), "swarm update --encrypt=false");
    let plain = swarm.capture();
    assert_no_failure(&load);
    fetch().unwrap();
    assert_eq!(
        Vec::from_iter(plain.finish().ports.keys()),
        ["2377/tcp", "4789/udp"]
    );
    assert_eq!(swarm.task_ids(), tasks);
    assert_eq!(tunnel_pid(swarm.host(3)), None);
}

#[test]
fn a_switch_that_would_break_a_path_changes_nothing() {
    let swarm = Swarm::start(1, "--encrypt=false");
    swarm.join(3, "worker");
    swarm.deploy_web(0);
    let load = swarm.load(&[0, 3]);
    drop_incoming(swarm.host(3), "udp dport { 4790, 7946 } drop");
    let refusal = command_line::skep(swarm.manager(), "swarm update --encrypt").refused();
    assert!(refusal.contains("nothing was changed"), "{refusal}");
    assert!(
        refusal.contains("host1 does not reach host4 on 4790/udp"),
        "{refusal}"
    );
    assert_eq!(swarm.status().state, EncryptionState::Off);
    assert_no_failure(&load);

    accept_incoming(swarm.host(3));
    skep(swarm.manager(), "swarm update --encrypt");
    drop_incoming(swarm.host(3), "udp dport 4789 drop; tcp dport 7946 drop");
    let refusal = command_line::skep(swarm.manager(), "swarm update --encrypt=false").refused();
    assert!(
        refusal.contains("host4 gets no full-size packets from"),
        "{refusal}"
    );
    assert!(
        refusal.contains("host1 does not reach host4 on 7946/tcp"),
        "{refusal}"
    );
    assert_eq!(swarm.status().state, EncryptionState::On);
    assert_no_failure(&load);
}

#[test]
fn encrypted_networks_and_a_custom_port_work_through_both_switches() {
    let swarm = Swarm::start(0, "--encrypt=false --data-path-port 5000");
    swarm.deploy_web(0);
    docker(
        swarm.manager(),
        "network create -d overlay --opt encrypted --attachable sealed",
    );
    for index in [0, 1] {
        let container = swarm.web_container(index);
        docker(
            swarm.host(index),
            &format!("network connect --alias sealed{index} sealed {container}"),
        );
    }
    let line = format!("exec {} wget -q -O - sealed1", swarm.web_container(0));
    let page = || command_line::docker(swarm.manager(), &line);
    eventually("the name resolves", || {
        let page = page();
        (page.code == 0).then_some(()).ok_or(page.stderr)
    });
    for flag in ["--encrypt", "--encrypt=false"] {
        skep(swarm.manager(), &format!("swarm update {flag}"));
        assert!(page().ok().contains(MARKER));
        swarm.fetcher(0, 1)().unwrap();
    }
}
