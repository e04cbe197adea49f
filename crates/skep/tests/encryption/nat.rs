//! Workers behind routers of nftables.

use std::time::{Duration, Instant};

use skep_testkit::speed_goal;

use super::*;
use crate::command_line;

/// For another relay, and for a node with a new address.
const RECOVERY_GOAL: Duration = Duration::from_secs(10);

#[test]
fn a_worker_behind_nat_gets_images_and_volumes_and_serves_the_mesh() {
    let mut swarm = Swarm::start(1, "");
    swarm.add_router(1, Nat::RandomPorts, &[3]);
    let capture = swarm.capture();
    swarm.join(3, "worker");
    // Only the worker has the image, so the managers have to reach it.
    swarm.deploy_web(3);
    swarm.assert_connected(&[0, 3]);
    let own_port = SocketAddr::from((swarm.host(3).address, WEB_PORT));
    let mut load = swarm.load(&[0]);
    load.add(&swarm.host(3).namespace, &[own_port]);
    assert_no_failure(&load);

    swarm
        .manager()
        .docker_with_input(&["import", "-", "busybox:1"], &images::busybox().unwrap())
        .ok();
    docker(swarm.manager(), "node update --availability pause host4");
    docker(
        swarm.manager(),
        "service create -q --name db --mount source=data,target=/data --stop-signal KILL busybox:1 \
         sh -c hostname~>>/data/runs;sleep~9999",
    );
    docker(swarm.manager(), "node update --availability active host4");
    skep(swarm.manager(), "service move db host4");
    eventually("the task has its data on the worker", || {
        let runs =
            std::fs::read_to_string(swarm.host(3).data_root().join("volumes/data/_data/runs"));
        let runs = runs.unwrap_or_default();
        (runs.lines().count() == 2).then_some(()).ok_or(runs)
    });
    let refusal = command_line::docker(swarm.manager(), "node promote host4").refused();
    assert!(
        refusal.contains("Only a worker can be behind NAT"),
        "{refusal}"
    );
    swarm.await_quiet_doctor();
    capture.finish().assert_encrypted();
}

#[test]
fn two_nats_meet_and_nodes_behind_one_router_use_their_lan() {
    let mut swarm = Swarm::start(3, "");
    let home = swarm.add_router(1, Nat::KeepsPorts, &[3, 4]);
    swarm.add_router(2, Nat::KeepsPorts, &[5]);
    (3..6).for_each(|index| swarm.join(index, "worker"));
    swarm.deploy_web(0);
    for (from, to) in [(3, 4), (4, 3), (3, 5), (5, 3), (0, 3), (0, 4)] {
        swarm.await_path(from, to, PathState::Direct);
    }
    swarm.assert_connected(&[0, 3, 4, 5]);
    let refusal = command_line::skep(swarm.manager(), "swarm update --encrypt=false").refused();
    let cause = "daemon: nothing was changed: nodes behind NAT need the tunnel, so remove host";
    assert!(refusal.contains(cause), "{refusal}");
    let within_lan = swarm.fetcher(3, 4);
    home.run("ip link set wan down");
    within_lan().unwrap();
}

#[test]
fn random_ports_are_relayed_by_another_manager_when_the_first_fails() {
    let mut swarm = Swarm::start(2, "");
    swarm.add_router(1, Nat::RandomPorts, &[3]);
    swarm.add_router(2, Nat::RandomPorts, &[4]);
    (3..5).for_each(|index| swarm.join(index, "worker"));
    swarm.deploy_web(3);
    swarm.assert_connected(&[3, 4]);
    let path = swarm.await_path(3, 4, PathState::Relayed);
    assert!(
        path.reason.contains("both nodes are behind NAT"),
        "{path:?}"
    );
    let doctor = swarm.await_quiet_doctor();
    assert!(
        doctor.contains(&format!("the path to host5 is relayed by {}", path.relay)),
        "{doctor}"
    );

    let fetch = swarm.fetcher(3, 4);
    let relay = swarm
        .lab
        .hosts
        .iter()
        .position(|host| host.name == path.relay)
        .unwrap();
    swarm.lab.disconnect(relay).unwrap();
    let failed = Instant::now();
    eventually("another manager relays", &fetch);
    speed_goal("another manager relays", failed.elapsed(), RECOVERY_GOAL);
}

#[test]
fn an_idle_node_outlasts_its_mappings_and_follows_new_addresses() {
    let mut swarm = Swarm::start(1, "");
    let mut router = swarm.add_router(1, Nat::RandomPorts, &[3]);
    router.expire_mappings_after(15);
    swarm.join(3, "worker");
    swarm.deploy_web(0);
    swarm.assert_connected(&[0, 3]);
    // Nothing but the tunnel keeps the mapping while both daemons are stopped.
    let fetch = swarm.fetcher(0, 3);
    swarm.lab.hosts.iter_mut().for_each(Host::kill);
    std::thread::sleep(Duration::from_secs(20));
    fetch().unwrap();
    swarm
        .lab
        .hosts
        .iter_mut()
        .for_each(|host| host.start().unwrap());
    swarm.await_quiet_doctor();

    let moves: [&mut dyn FnMut(); 2] = [&mut || router.change_address(), &mut || {
        let [_, _, c, _] = swarm.host(3).address.octets();
        let script = format!(
            "ip -4 address flush dev eth0; ip address add 192.168.{c}.77/24 dev eth0; ip route add default via 192.168.{c}.1"
        );
        swarm.host(3).run_client("sh", &["-ec", &script]).ok();
    }];
    let own_address =
        skep_net::tunnel_address(&docker(swarm.host(3), "info -f {{.Swarm.NodeID}}"), None)
            .to_string();
    let namespace = format!(
        "--net={}/netns/tunnel",
        swarm.manager().exec_root().display()
    );
    for change_address in moves {
        change_address();
        let changed = Instant::now();
        eventually("the node is back", || {
            let ping = swarm.manager().run_client(
                "nsenter",
                &[&namespace, "busybox", "ping6", "-c1", "-W1", &own_address],
            );
            (ping.code == 0).then_some(()).ok_or(ping.stdout)
        });
        speed_goal(
            "a node with a new address is back",
            changed.elapsed(),
            RECOVERY_GOAL,
        );
        swarm.await_quiet_doctor();
    }
}

#[test]
fn the_swarm_finds_the_mtu_of_its_narrowest_path() {
    let mut swarm = Swarm::start(2, "");
    let pppoe = swarm.add_router(1, Nat::KeepsPorts, &[3]);
    pppoe.run("ip link set wan mtu 1492");
    let vpn = swarm.add_router(2, Nat::KeepsPorts, &[4]);
    vpn.drop_large_packets(swarm.host(4), 1280);
    let await_mtu = |expected: u32| {
        eventually("the MTU is found", || {
            let mtu = swarm.status().mtu;
            (mtu == expected).then_some(()).ok_or(mtu.to_string())
        });
    };
    swarm.join(3, "worker");
    await_mtu(1354);
    swarm.deploy_web(0);
    swarm.assert_connected(&[0, 3]);
    // The tasks that run already have to follow, and the image has to pass.
    swarm.join(4, "worker");
    await_mtu(1146);
    swarm.assert_connected(&[0, 3, 4]);
    let published = SocketAddr::from((swarm.manager().address, WEB_PORT));
    for _ in 0..10 {
        assert_eq!(
            get_in(&swarm.client, published, "/large")
                .unwrap()
                .body
                .len(),
            300_000
        );
    }
    docker(swarm.manager(), "node rm --force host5");
    await_mtu(1354);
}

#[test]
fn a_path_that_becomes_narrower_heals_while_nobody_looks() {
    let mut swarm = Swarm::start(1, "");
    let router = swarm.add_router(1, Nat::KeepsPorts, &[3]);
    swarm.join(3, "worker");
    swarm.deploy_web(0);
    swarm.assert_connected(&[0, 3]);
    let fetch = swarm.fetcher(3, 0);
    router.drop_large_packets(swarm.host(3), 1400);
    eventually("large packets pass again", fetch);
    assert_eq!(swarm.status().mtu, 1258);
}

#[test]
fn a_relayed_node_is_no_synchronous_standby() {
    let mut swarm = Swarm::start(2, "");
    swarm.add_router(1, Nat::RandomPorts, &[3]);
    swarm.add_router(2, Nat::RandomPorts, &[4]);
    (3..5).for_each(|index| swarm.join(index, "worker"));
    swarm
        .manager()
        .docker_with_input(&["import", "-", "busybox:1"], &images::busybox().unwrap())
        .ok();
    for manager in ["host1", "host2", "host3"] {
        docker(
            swarm.manager(),
            &format!("node update --availability drain {manager}"),
        );
    }
    for (volume, options) in [
        ("delayed", "-o sync=false"),
        ("synchronous", "-o sync=true"),
    ] {
        docker(
            swarm.manager(),
            &format!("volume create -d skep -o copies=2 -o size=64m {options} {volume}"),
        );
        docker(
            swarm.manager(),
            &format!(
                "service create -q --name {volume} --mount source={volume},target=/data busybox:1 sleep 9999"
            ),
        );
    }
    let status = |volume: &str| docker(swarm.manager(), &format!("volume inspect {volume}"));
    eventually("the other volume has its standby", || {
        let status = status("delayed");
        status.contains("can take over").then_some(()).ok_or(status)
    });
    eventually("the doctor names the relay", || {
        let doctor = swarm.manager().skep(&["swarm", "doctor"]).stdout;
        doctor
            .contains("is relayed, and so it cannot be the standby")
            .then_some(())
            .ok_or(doctor)
    });
    assert!(!status("synchronous").contains("can take over"));
}
