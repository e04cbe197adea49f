//! A swarm that Docker's commands have created is encrypted, on the networks that users have.

use super::*;
use crate::command_line;

/// A lab of running daemons that have no swarm yet.
fn hosts(count: usize, prepare: impl FnOnce(&mut Lab)) -> Swarm {
    let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), count)).unwrap();
    let (client, client_address) = lab.make_client().unwrap();
    prepare(&mut lab);
    lab.hosts.iter_mut().for_each(|it| it.start().unwrap());
    Swarm {
        lab,
        client,
        client_address,
    }
}

fn join(swarm: &Swarm, index: usize, role: &str, address: Ipv4Addr) -> skep_testkit::Output {
    let token = docker(swarm.manager(), &format!("swarm join-token -q {role}"));
    command_line::docker(
        swarm.host(index),
        &format!("swarm join --token {token} {address}:2377"),
    )
}

/// Other hosts can connect only to 2377/tcp and to these UDP ports.
fn open_only(host: &Host, udp: &str) {
    let script = format!(
        "table inet wall; delete table inet wall; table inet wall {{ chain in {{ type filter hook input priority 0; \
         iifname != eth0 accept; ct state established,related accept; tcp dport 2377 accept; udp dport {{ {udp} }} accept; drop; }}; }}"
    );
    host.run_client("nft", &[&script]).ok();
}

#[test]
fn dockers_ports_or_the_tunnels_own_are_enough() {
    for udp in ["7946, 4789", "4790"] {
        let swarm = hosts(3, |lab| lab.hosts.iter().for_each(|it| open_only(it, udp)));
        let address = swarm.manager().address;
        docker(swarm.manager(), "swarm init");
        assert_eq!(
            tunnel_pid(swarm.manager()),
            None,
            "one node needs no tunnel"
        );
        join(&swarm, 1, "manager", address).ok();
        join(&swarm, 2, "worker", address).ok();
        let capture = swarm.capture();
        swarm.deploy_web(0);
        swarm.assert_connected(&[0, 1, 2]);
        swarm.await_path(1, 2, PathState::Direct);
        swarm.await_quiet_doctor();
        let seen = capture.finish();
        assert!(
            seen.marked == 0 && !seen.ports.contains_key("4789/udp"),
            "{seen:?}"
        );
    }
}

#[test]
fn a_join_fails_if_no_port_of_the_tunnel_is_open() {
    for closed in [0, 1] {
        let swarm = hosts(2, |lab| open_only(&lab.hosts[closed], "4789"));
        let address = swarm.manager().address;
        docker(swarm.manager(), "swarm init");
        let refusal = join(&swarm, 1, "worker", address).refused();
        assert!(refusal.contains("4790/udp or 7946/udp"), "{refusal}");
        assert_eq!(docker(swarm.manager(), "node ls -q").lines().count(), 1);
        open_only(swarm.host(closed), "7946");
        join(&swarm, 1, "worker", address).ok();
        swarm.await_path(1, 0, PathState::Direct);
    }
}

#[test]
fn a_manager_behind_one_to_one_nat_is_joined_at_its_public_address() {
    let mut public = Ipv4Addr::UNSPECIFIED;
    let swarm = hosts(2, |lab| {
        let router = Router::new(&lab.hosts[0], 1, Nat::KeepsPorts);
        router.connect(&mut lab.hosts[0]);
        router.run(&format!(
            "nft 'flush chain ip router through; table ip router {{ chain incoming {{ \
             type nat hook prerouting priority -100; iifname wan dnat to {}; }}; }}'",
            lab.hosts[0].address
        ));
        public = router.address;
    });
    docker(swarm.manager(), "swarm init");
    join(&swarm, 1, "worker", public).ok();
    swarm.deploy_web(0);
    swarm.assert_connected(&[0, 1]);
}

#[test]
fn a_rebooted_node_is_reachable_without_a_quorum() {
    let mut swarm = Swarm::start(2, "");
    (3..5).for_each(|index| swarm.join(index, "worker"));
    swarm.await_path(3, 4, PathState::Direct);
    swarm.await_path(4, 3, PathState::Direct);
    let id = docker(swarm.host(4), "info -f {{.Swarm.NodeID}}");
    let address = skep_net::tunnel_address(&id, None).to_string();
    swarm.lab.hosts[..MANAGERS].iter_mut().for_each(Host::kill);
    swarm.lab.hosts[4].lose_power();
    swarm.lab.hosts[4].start().unwrap();
    let namespace = format!("--net={}/netns/tunnel", swarm.host(3).exec_root().display());
    eventually("the tunnel to the node works", || {
        let ping = [&namespace, "busybox", "ping6", "-c1", "-W1", &address];
        let answer = swarm.host(3).run_client("nsenter", &ping);
        (answer.code == 0).then_some(()).ok_or(answer.stdout)
    });
}
