//! Daemons, tunnel processes and direct paths that fail.

use nix::sys::signal::{Signal, kill};

use super::*;

#[test]
fn paths_survive_restarts_without_a_quorum() {
    let mut swarm = Swarm::start(2, "");
    swarm.add_router(1, Nat::RandomPorts, &[3]);
    swarm.add_router(2, Nat::RandomPorts, &[4]);
    (3..5).for_each(|index| swarm.join(index, "worker"));
    swarm.deploy_web(0);
    swarm.assert_connected(&[0, 3, 4]);
    let relayed = swarm.fetcher(3, 4);
    let load = swarm.load(&[0, 1, 2]);
    let capture = swarm.capture();
    swarm.lab.hosts.iter_mut().for_each(Host::kill);
    assert_no_failure(&load);
    relayed().unwrap();
    for index in [3, 4, 0] {
        swarm.lab.hosts[index].start().unwrap();
        assert_no_failure(&load);
        relayed().unwrap();
    }
    drop(load);
    // Only the first manager is left to relay.
    for index in [1, 2] {
        swarm.lab.disconnect(index).unwrap();
    }
    eventually("the relay changes without a leader", relayed);
    capture.finish().assert_encrypted();
}

#[test]
fn a_tunnel_process_that_ends_or_hangs_is_replaced() {
    let mut swarm = Swarm::start(1, "");
    swarm.add_router(1, Nat::RandomPorts, &[3]);
    swarm.join(3, "worker");
    swarm.deploy_web(0);
    swarm.assert_connected(&[0, 3]);
    let capture = swarm.capture();
    for (index, signal) in [
        (0, Signal::SIGKILL),
        (3, Signal::SIGKILL),
        (3, Signal::SIGSTOP),
    ] {
        let pid = tunnel_pid(swarm.host(index)).unwrap();
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
        assert!(
            status.contains("Uid:\t65534") && status.contains("CapEff:\t0000000000000000"),
            "{status}"
        );
        kill(pid, signal).unwrap();
        eventually("there is a new process", || {
            tunnel_pid(swarm.host(index))
                .filter(|new| *new != pid)
                .ok_or_else(String::new)
        });
        swarm.assert_connected(&[0, 3]);
    }
    capture.finish().assert_encrypted();
}

#[test]
fn a_blocked_pair_is_relayed_until_its_direct_path_holds_again() {
    let mut swarm = Swarm::start(2, "");
    (3..5).for_each(|index| swarm.join(index, "worker"));
    swarm.deploy_web(0);
    swarm.assert_connected(&[3, 4]);
    drop_incoming(
        swarm.host(4),
        &format!("ip saddr {} drop", swarm.host(3).address),
    );
    let path = swarm.await_path(3, 4, PathState::Relayed);
    assert_eq!(
        path.reason,
        format!("no packets pass to {} on 4790/udp", swarm.host(4).address)
    );
    swarm.await_path(4, 3, PathState::Relayed);
    let load = swarm.load(&[3, 4]);
    accept_incoming(swarm.host(4));
    swarm.await_path(3, 4, PathState::Direct);
    assert_no_failure(&load);
    drop(load);

    drop_incoming(swarm.host(4), "udp dport { 4790, 7946 } drop");
    eventually("the doctor names the node", || {
        let doctor = swarm.manager().skep(&["swarm", "doctor"]);
        let is_named = doctor.code == 1 && doctor.stdout.contains("host1 does not reach host5");
        is_named.then_some(()).ok_or(doctor.stdout)
    });
    accept_incoming(swarm.host(4));

    // After a power cut the node still knows that its swarm is encrypted.
    let capture = swarm.capture();
    swarm.lab.hosts[4].lose_power();
    swarm.lab.hosts[4].start().unwrap();
    swarm.await_quiet_doctor();
    swarm.assert_connected(&[3, 4]);
    capture.finish().assert_encrypted();
}
