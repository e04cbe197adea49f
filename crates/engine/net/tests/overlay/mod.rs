//! Overlay networks and service addresses, on hosts that are namespaces.

mod daemons;
mod encrypted;
mod load_balancer;
mod services;
mod sources;

use std::collections::BTreeMap;
use std::net::UdpSocket;

use crate::support::{
    Namespace, Server, ask, ask_in_vain, ask_refused, ask_udp, ask_udp_in_vain, in_own_mounts,
    on_host, open_in, refused_udp, shell, soon,
};
use crate::swarm::{Swarm, overlay};
use skep_net::{SwarmSpec, Warning};

/// Answers of so many questions, counted.
fn tally(times: usize, mut ask: impl FnMut() -> String) -> BTreeMap<String, usize> {
    let mut out = BTreeMap::new();
    for _ in 0..times {
        *out.entry(ask()).or_default() += 1;
    }
    out
}

/// Two tasks of `web`, on two nodes, and a client on the first.
fn web(dir: &std::path::Path) -> (Swarm, [Namespace; 3]) {
    let mut swarm = Swarm::new(dir, 2);
    swarm.ensure(&overlay("n1", "10.0.1.0/24", 4097));
    swarm.service("n1", "web", &["10.0.1.2"]);
    swarm.task("n1", "web", "a", 0, &["10.0.1.3"]);
    swarm.task("n1", "web", "b", 1, &["10.0.1.4"]);
    swarm.task("n1", "", "c", 0, &["10.0.1.5"]);
    let a = swarm.container(0, "a", &[("n1", &["10.0.1.3/24"])]);
    let b = swarm.container(1, "b", &[("n1", &["10.0.1.4/24"])]);
    let c = swarm.container(0, "c", &[("n1", &["10.0.1.5/24"])]);
    swarm.apply();
    (swarm, [a, b, c])
}

#[test]
fn containers_reach_each_other_across_hosts() {
    on_host(|dir| {
        let (_swarm, [a, b, c]) = web(dir);
        let _a = Server::tcp(&a, "0.0.0.0:80", "a");
        let _b = Server::tcp(&b, "0.0.0.0:80", "b");
        assert_eq!(ask(&a, "10.0.1.4:80"), "b 10.0.1.3");
        assert_eq!(ask(&b, "10.0.1.3:80"), "a 10.0.1.4");
        assert_eq!(ask(&c, "10.0.1.3:80"), "a 10.0.1.5");
        let seen = a.run(|| shell("ip addr show eth0"));
        assert!(
            seen.contains("02:42:0a:00:01:03") && seen.contains("mtu 1450"),
            "{seen}"
        );
    });
}

#[test]
fn a_node_is_reached_by_an_address_that_is_translated_to_it() {
    on_host(|dir| {
        let mut swarm = Swarm::new(dir, 2);
        let public = "198.51.100.1";
        swarm.nodes[0].addr = public.to_owned();
        let place = SwarmSpec {
            node_id: swarm.nodes[0].id.clone(),
            data_path_addr: public.parse().unwrap(),
            data_path_port: 4789,
        };
        swarm.nodes[0].net.set_swarm(Some(place)).unwrap();
        // What the router between them does.
        swarm.nodes[1].host.run(|| {
            shell("ip route add 198.51.100.0/24 dev eth0");
            shell("nft add table ip nat");
            shell("nft add chain ip nat output { type nat hook output priority -100 ; }");
            shell("nft add rule ip nat output ip daddr 198.51.100.1 dnat to 192.0.2.1");
        });
        swarm.ensure(&overlay("n1", "10.0.1.0/24", 4097));
        swarm.node_addresses("n1", "10.0.1.20");
        swarm.task("n1", "", "a", 0, &["10.0.1.3"]);
        swarm.task("n1", "", "b", 1, &["10.0.1.4"]);
        let a = swarm.container(0, "a", &[("n1", &["10.0.1.3/24"])]);
        let b = swarm.container(1, "b", &[("n1", &["10.0.1.4/24"])]);
        swarm.apply();
        let _servers = [
            Server::tcp(&a, "0.0.0.0:80", "a"),
            Server::tcp(&b, "0.0.0.0:80", "b"),
        ];
        assert_eq!(ask(&a, "10.0.1.4:80"), "b 10.0.1.3");
        assert_eq!(ask(&b, "10.0.1.3:80"), "a 10.0.1.4");
    });
}

#[test]
fn a_network_may_be_used_again_before_the_managers_hear_that_it_was_not() {
    on_host(|dir| {
        let (swarm, [_a, b, _c]) = web(dir);
        let _b = Server::tcp(&b, "0.0.0.0:80", "b");
        let net = &swarm.nodes[0].net;
        net.remove_netns("a").unwrap();
        net.remove_netns("c").unwrap();
        net.remove_overlay("n1").unwrap();
        swarm.ensure(&overlay("n1", "10.0.1.0/24", 4097));
        let c = swarm.container(0, "c", &[("n1", &["10.0.1.5/24"])]);
        assert_eq!(ask(&c, "10.0.1.4:80"), "b 10.0.1.5");
        let answered = |_| ask(&c, "10.0.1.2:80") == "b 10.0.1.5";
        assert!((0..2).any(answered), "the service's address works too");
    });
}

#[test]
fn networks_are_isolated_even_with_the_same_subnet() {
    on_host(|dir| {
        let (mut swarm, [a, ..]) = web(dir);
        swarm.ensure(&overlay("n2", "10.0.1.0/24", 4098));
        swarm.task("n2", "", "d", 1, &["10.0.1.4"]);
        swarm.task("n2", "", "e", 0, &["10.0.1.9"]);
        let d = swarm.container(1, "d", &[("n2", &["10.0.1.4/24"])]);
        let e = swarm.container(0, "e", &[("n2", &["10.0.1.9/24"])]);
        swarm.apply();
        let _d = Server::tcp(&d, "0.0.0.0:80", "d");
        assert_eq!(ask(&e, "10.0.1.4:80"), "d 10.0.1.9");
        ask_in_vain(&a, "10.0.1.9:80");
        ask_in_vain(&a, "10.0.1.4:80");
    });
}

#[test]
fn an_address_that_comes_from_another_node_is_found_before_it_says_anything() {
    on_host(|dir| {
        let (mut swarm, [_a, b, c]) = web(dir);
        let server = Server::tcp(&b, "0.0.0.0:80", "b");
        // The bridge of the first node learns where the address is.
        assert_eq!(ask(&c, "10.0.1.4:80"), "b 10.0.1.5");
        drop(server);
        swarm.nodes[1].net.remove_netns("b").unwrap();
        swarm.task("n1", "web", "b", 0, &["10.0.1.4"]);
        let moved = swarm.container(0, "b2", &[("n1", &["10.0.1.4/24"])]);
        swarm.apply();
        let _server = Server::tcp(&moved, "0.0.0.0:80", "moved");
        // What the client knows is true still: the hardware address follows from the other.
        let mac = "02:42:0a:00:01:04";
        c.run(|| shell(&format!("ip neigh replace 10.0.1.4 lladdr {mac} dev eth0")));
        assert_eq!(ask(&c, "10.0.1.4:80"), "moved 10.0.1.5");
        // And back again, while the interface here may not be gone yet.
        swarm.nodes[0].net.remove_netns("b2").unwrap();
        swarm.task("n1", "web", "b", 1, &["10.0.1.4"]);
        let back = swarm.container(1, "b3", &[("n1", &["10.0.1.4/24"])]);
        swarm.apply();
        let _server = Server::tcp(&back, "0.0.0.0:80", "back");
        assert_eq!(ask(&c, "10.0.1.4:80"), "back 10.0.1.5");
    });
}

#[test]
fn a_task_that_moves_is_followed() {
    on_host(|dir| {
        let (mut swarm, [_a, b, c]) = web(dir);
        swarm.set_rotation("n1", "a", false);
        let server = Server::tcp(&b, "0.0.0.0:80", "b");
        assert_eq!(ask(&c, "10.0.1.4:80"), "b 10.0.1.5");
        drop(server);
        swarm.nodes[1].net.remove_netns("b").unwrap();
        swarm.task("n1", "web", "b", 0, &["10.0.1.4"]);
        let moved = swarm.container(0, "b2", &[("n1", &["10.0.1.4/24"])]);
        swarm.apply();
        let _server = Server::tcp(&moved, "0.0.0.0:80", "moved");
        c.run(|| shell("ip neigh flush all"));
        assert_eq!(ask(&c, "10.0.1.4:80"), "moved 10.0.1.5");
        assert_eq!(ask(&c, "10.0.1.2:80"), "moved 10.0.1.5");
    });
}

#[test]
fn a_network_is_in_the_kernel_from_its_first_endpoint_to_its_last() {
    on_host(|dir| {
        let swarm = Swarm::new(dir, 1);
        let (net, host) = (&swarm.nodes[0].net, &swarm.nodes[0].host);
        let pins = || {
            std::fs::read_dir(net.netns_path("x").parent().unwrap())
                .unwrap()
                .count()
        };
        swarm.ensure(&overlay("n1", "10.0.1.0/24", 4097));
        assert_eq!(pins(), 0);
        for _ in 0..3 {
            swarm.container(0, "a", &[("n1", &["10.0.1.3/24"])]);
            assert_eq!(pins(), 2);
            assert!(net.warnings().is_empty());
            net.remove_netns("a").unwrap();
            assert_eq!(pins(), 0);
        }
        net.destroy().unwrap();
        assert_eq!(host.run(|| shell("nft list ruleset")), "");
        assert_eq!(host.run(|| shell("ip -o link")).lines().count(), 2);
    });
}

#[test]
fn both_families_work_where_the_network_has_both() {
    on_host(|dir| {
        let mut swarm = Swarm::new(dir, 2);
        let mut spec = overlay("n1", "10.0.1.0/24", 4097);
        let v6 = overlay("n1", "fd10:1::/64", 4097).subnets;
        spec.subnets.extend(v6);
        swarm.ensure(&spec);
        swarm.service("n1", "web", &["10.0.1.2", "fd10:1::2"]);
        swarm.task("n1", "web", "a", 0, &["10.0.1.3", "fd10:1::3"]);
        swarm.task("n1", "web", "b", 1, &["10.0.1.4", "fd10:1::4"]);
        let a = swarm.container(0, "a", &[("n1", &["10.0.1.3/24", "fd10:1::3/64"])]);
        let b = swarm.container(1, "b", &[("n1", &["10.0.1.4/24", "fd10:1::4/64"])]);
        swarm.apply();
        let _a = Server::tcp(&a, "[::]:80", "a");
        let _b = Server::tcp(&b, "[::]:80", "b");
        assert_eq!(ask(&a, "[fd10:1::4]:80"), "b fd10:1::3");
        let seen = tally(4, || ask(&b, "[fd10:1::2]:80"));
        assert_eq!(seen["a fd10:1::4"], 2, "{seen:?}");
        assert_eq!(ask(&a, "10.0.1.4:80"), "b ::ffff:10.0.1.3");
        // Nobody is there in either family, and then somebody is.
        let _udp = Server::udp(&b, "[::]:80", "b");
        for task in ["a", "b"] {
            swarm.set_rotation("n1", task, false);
        }
        swarm.apply();
        ask_refused(&a, "[fd10:1::2]:80");
        let socket = a.run(|| UdpSocket::bind("[::]:0").unwrap());
        socket
            .set_read_timeout(Some(crate::support::ANSWER_TIMEOUT))
            .unwrap();
        socket.connect("[fd10:1::2]:80").unwrap();
        refused_udp(&socket);
        refused_udp(&socket);
        swarm.set_rotation("n1", "b", true);
        swarm.tell_task("n1", "b");
        let mut buf = [0; 64];
        socket.send(b"?").unwrap();
        let n = socket.recv(&mut buf).unwrap();
        assert_eq!(&buf[..n], b"b fd10:1::3");
    });
}
