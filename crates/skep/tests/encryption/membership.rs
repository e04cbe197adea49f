//! Who may be a member of an encrypted swarm.

use skep_testkit::DockerdHost as _;

use super::*;
use crate::command_line;

#[test]
fn dockerd_prevents_encryption_and_cannot_join_afterwards() {
    let mut swarm = Swarm::start(1, "--encrypt=false");
    swarm.lab.hosts[3].stop();
    std::fs::remove_dir_all(swarm.host(3).data_root()).unwrap();
    swarm.lab.hosts[3].start_dockerd(&[]).unwrap();
    docker(swarm.host(3), &swarm.join_command("worker"));
    let refusal = command_line::skep(swarm.manager(), "swarm update --encrypt").refused();
    assert!(
        refusal.contains("migrate, upgrade or remove host4"),
        "{refusal}"
    );
    docker(swarm.host(3), "swarm leave");
    docker(swarm.manager(), "node rm --force host4");
    skep(swarm.manager(), "swarm update --encrypt");
    for role in ["worker", "manager"] {
        let refusal = command_line::docker(swarm.host(3), &swarm.join_command(role)).refused();
        assert!(
            refusal.contains("this swarm is encrypted") && refusal.contains("--encrypt=false"),
            "{refusal}"
        );
    }
    assert_eq!(
        docker(swarm.manager(), "node ls -q").lines().count(),
        MANAGERS
    );
}

#[test]
fn a_removed_node_loses_access_and_a_node_that_leaves_keeps_nothing() {
    let swarm = Swarm::start(1, "");
    swarm.join(3, "worker");
    swarm.deploy_web(0);
    swarm.assert_connected(&[0, 3]);
    let fetch = swarm.fetcher(3, 0);
    // The node does not learn of its removal, and keeps its keys, its tunnel and its task.
    swarm.host(3).signal(nix::sys::signal::Signal::SIGSTOP);
    let namespace = format!("--net={}/netns/tunnel", swarm.host(3).exec_root().display());
    let manager =
        skep_net::tunnel_address(&docker(swarm.manager(), "info -f {{.Swarm.NodeID}}"), None)
            .to_string();
    let ping = || {
        swarm
            .host(3)
            .run_client(
                "nsenter",
                &[&namespace, "busybox", "ping6", "-c1", "-W1", &manager],
            )
            .code
    };
    assert_eq!(ping(), 0);
    docker(swarm.manager(), "node rm --force host4");
    eventually("the tunnel refuses the node", || {
        (ping() != 0).then_some(()).ok_or_else(String::new)
    });
    assert!(fetch().is_err());

    swarm.host(3).signal(nix::sys::signal::Signal::SIGCONT);
    docker(swarm.host(3), "swarm leave --force");
    assert_eq!(tunnel_pid(swarm.host(3)), None);
    skep(swarm.host(3), "swarm init");
    assert_eq!(tunnel_pid(swarm.host(3)), None, "one node needs no tunnel");
}

#[test]
fn a_node_whose_tunnel_does_not_work_does_not_join() {
    let swarm = Swarm::start(1, "--data-path-port 5000");
    let host = swarm.host(3);
    let netns = skep_net::Netns::recover(&host.namespace).unwrap().unwrap();
    let bind = |port| std::net::UdpSocket::bind(("0.0.0.0", port)).unwrap();
    let holders = netns.run(|| [5001, 7946].map(bind)).unwrap();
    drop_incoming(host, "meta l4proto udp drop");
    for role in ["worker", "manager"] {
        // Through a follower.
        let token = skep(swarm.manager(), &format!("swarm join-token -q {role}"));
        let join = format!(
            "swarm join --token {token} {}:2377",
            swarm.manager().address
        );
        let refusal = command_line::docker(host, &join).refused();
        assert!(refusal.contains("5001/udp"), "{refusal}");
        assert_eq!(
            docker(host, "info -f {{.Swarm.LocalNodeState}}"),
            "inactive"
        );
    }
    assert_eq!(
        docker(swarm.manager(), "node ls -q").lines().count(),
        MANAGERS
    );
    assert!(!host.exec_root().join("netns/tunnel").exists());
    drop(holders);
    accept_incoming(host);
    swarm.join(3, "worker");
    swarm.await_path(3, 0, PathState::Direct);
}
