//! The one load balancer that a network has on a node.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};

use socket2::{Domain, Socket, Type};

use super::*;

fn has_rules(container: &Namespace) -> bool {
    container
        .run(|| shell("nft list tables"))
        .contains("skep\n")
}

/// A connection from this port of the container, with the server's end.
fn connect(client: &Namespace, port: u16, to: &str, server: &TcpListener) -> [TcpStream; 2] {
    let socket = client.run(|| Socket::new(Domain::IPV4, Type::STREAM, None).unwrap());
    socket.set_reuse_address(true).unwrap();
    socket
        .bind(&SocketAddr::from(([0; 4], port)).into())
        .unwrap();
    let to: SocketAddr = to.parse().unwrap();
    socket
        .connect_timeout(&to.into(), crate::support::ANSWER_TIMEOUT)
        .unwrap();
    [socket.into(), server.accept().unwrap().0]
}

fn exchange(ends: &mut [TcpStream; 2]) {
    for (from, to) in [(0, 1), (1, 0)] {
        ends[from].write_all(b"x").unwrap();
        ends[to]
            .set_read_timeout(Some(crate::support::ANSWER_TIMEOUT))
            .unwrap();
        ends[to].read_exact(&mut [0]).unwrap();
    }
}

/// `web` with its remote task as the only backend, which listens.
fn remote_backend(dir: &std::path::Path) -> (Swarm, TcpListener, Namespace) {
    let (mut swarm, [_, b, c]) = web(dir);
    swarm.set_rotation("n1", "a", false);
    swarm.apply();
    (swarm, b.run(|| TcpListener::bind("0.0.0.0:80").unwrap()), c)
}

/// The first node's daemon starts again, and takes over the containers of `web`.
fn restart(swarm: &mut Swarm, dir: &std::path::Path) {
    swarm.restart(0, dir);
    swarm.ensure(&overlay("n1", "10.0.1.0/24", 4097));
    swarm.container(0, "a", &[("n1", &["10.0.1.3/24"])]);
    swarm.container(0, "c", &[("n1", &["10.0.1.5/24"])]);
    swarm.apply();
}

#[test]
fn containers_have_no_rules_and_the_network_s_rules_can_be_listed() {
    on_host(|dir| {
        let (swarm, containers) = web(dir);
        assert!(!containers.iter().any(has_rules));
        let network = Namespace::at(&swarm.nodes[0].net.netns_path("ov-n1"));
        let rules = network.run(|| shell("nft list ruleset"));
        assert!(
            rules.contains("10.0.1.2") && rules.contains("@pairs"),
            "{rules}"
        );
    });
}

#[test]
fn only_backends_that_got_connections_are_recorded_until_they_go() {
    on_host(|dir| {
        let (mut swarm, server, c) = remote_backend(dir);
        let network = Namespace::at(&swarm.nodes[0].net.netns_path("ov-n1"));
        let used = || network.run(|| shell("nft list set ip skep used"));
        assert!(!used().contains("10.0.1."));
        connect(&c, 0, "10.0.1.2:80", &server);
        assert!(used().contains("10.0.1.4") && !used().contains("10.0.1.3"));
        swarm.remove_task("n1", "b");
        swarm.tell_task("n1", "b");
        assert!(!used().contains("10.0.1."));
    });
}

#[test]
fn direct_and_balanced_connections_from_one_port_stay_apart() {
    for order in [
        ["10.0.1.4:80", "10.0.1.2:80"],
        ["10.0.1.2:80", "10.0.1.4:80"],
    ] {
        on_host(|dir| {
            let (_swarm, server, c) = remote_backend(dir);
            let mut before = connect(&c, 4000, "10.0.1.4:80", &server);
            let mut first = connect(&c, 4001, "10.0.1.2:80", &server);
            let mut same_port = order.map(|to| connect(&c, 4002, to, &server));
            same_port
                .iter_mut()
                .chain([&mut before, &mut first])
                .for_each(exchange);
        });
    }
}

#[test]
fn a_balanced_connection_outlives_the_daemon_and_its_service() {
    on_host(|dir| {
        let (mut swarm, server, c) = remote_backend(dir);
        let mut open = connect(&c, 0, "10.0.1.2:80", &server);
        restart(&mut swarm, dir);
        exchange(&mut open);
        swarm.remove_service("n1", "web");
        exchange(&mut open);
        // The namespace still routes between the two, now without any address on the network.
        let network = Namespace::at(&swarm.nodes[0].net.netns_path("ov-n1"));
        network.run(|| shell("ip neigh flush all"));
        exchange(&mut connect(&c, 0, "10.0.1.4:80", &server));
    });
}

#[test]
fn a_connection_ends_with_its_backend_also_after_a_restart() {
    for restarts in [false, true] {
        on_host(|dir| {
            let (mut swarm, server, c) = remote_backend(dir);
            let [mut open, _far] = connect(&c, 0, "10.0.1.2:80", &server);
            if restarts {
                restart(&mut swarm, dir);
            }
            swarm.remove_task("n1", "b");
            swarm.set_rotation("n1", "a", true);
            swarm.apply();
            open.set_read_timeout(Some(crate::support::ANSWER_TIMEOUT))
                .unwrap();
            open.write_all(b"x").unwrap();
            let error = open.read(&mut [0]).unwrap_err();
            assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
        });
    }
}

#[test]
fn an_address_passes_between_a_task_and_a_service_at_once() {
    on_host(|dir| {
        let (mut swarm, [a, b, c]) = web(dir);
        let _a = Server::tcp(&a, "0.0.0.0:80", "a");
        let _b = Server::tcp(&b, "0.0.0.0:80", "b");
        assert_eq!(ask(&c, "10.0.1.4:80"), "b 10.0.1.5");
        ask(&c, "10.0.1.2:80");
        swarm.remove_task("n1", "b");
        swarm.service("n1", "web", &["10.0.1.4"]);
        swarm.task("n1", "", "d", 1, &["10.0.1.2"]);
        swarm.nodes[1].net.remove_netns("b").unwrap();
        swarm.apply();
        let d = swarm.container(1, "d", &[("n1", &["10.0.1.2/24"])]);
        let _d = Server::tcp(&d, "0.0.0.0:80", "d");
        assert_eq!(ask(&c, "10.0.1.4:80"), "a 10.0.1.5");
        assert_eq!(ask(&c, "10.0.1.2:80"), "d 10.0.1.5");
    });
}

#[test]
fn ipv6_neighbours_are_found_again_after_a_balanced_connection() {
    on_host(|dir| {
        let mut swarm = Swarm::new(dir, 2);
        let mut spec = overlay("n1", "10.0.1.0/24", 4097);
        spec.subnets
            .extend(overlay("n1", "fd00::/64", 4097).subnets);
        swarm.ensure(&spec);
        swarm.service("n1", "web", &["10.0.1.2", "fd00::2"]);
        swarm.task("n1", "web", "b", 1, &["10.0.1.4", "fd00::4"]);
        swarm.task("n1", "", "c", 0, &["10.0.1.5", "fd00::5"]);
        let b = swarm.container(1, "b", &[("n1", &["10.0.1.4/24", "fd00::4/64"])]);
        let c = swarm.container(0, "c", &[("n1", &["10.0.1.5/24", "fd00::5/64"])]);
        swarm.apply();
        let _b = Server::tcp(&b, "[::]:80", "b");
        assert_eq!(ask(&c, "[fd00::2]:80"), "b fd00::5");
        assert_eq!(ask(&b, "[fd00::2]:80"), "b fd00::2");
        c.run(|| shell("ip neigh flush all"));
        assert_eq!(ask(&c, "[fd00::4]:80"), "b fd00::5");
    });
}

#[test]
fn containers_from_before_an_added_subnet_reach_its_tasks_and_services() {
    on_host(|dir| {
        let (mut swarm, [a, _b, c]) = web(dir);
        let _a = Server::tcp(&a, "0.0.0.0:80", "a");
        swarm.subnets("n1", &["10.0.1.0/24", "10.255.252.0/22"]);
        swarm.set_rotation("n1", "b", false);
        swarm.service("n1", "new", &["10.255.252.2"]);
        swarm.task("n1", "new", "d", 1, &["10.255.252.3"]);
        swarm.apply();
        let d = swarm.container(1, "d", &[("n1", &["10.255.252.3/22"])]);
        let _d = Server::tcp(&d, "0.0.0.0:80", "d");
        for (to_new, to_old) in [
            ("10.255.252.3:80", "10.0.1.3:80"),
            ("10.255.252.2:80", "10.0.1.2:80"),
        ] {
            assert_eq!(ask(&c, to_new), "d 10.0.1.5");
            assert_eq!(ask(&d, to_old), "a 10.255.252.3");
        }
    });
}

#[test]
fn packets_that_cannot_be_routed_still_arrive_after_a_balanced_one() {
    on_host(|dir| {
        let (mut swarm, [_, b, c]) = web(dir);
        swarm.set_rotation("n1", "a", false);
        swarm.apply();
        // `c` stands for a VPN gateway that does not masquerade.
        c.run(|| shell("ip addr add 10.8.0.2/32 dev lo"));
        b.run(|| shell("ip route add 10.8.0.0/24 via 10.0.1.5"));
        let bind = |namespace: &Namespace, address: &str| {
            let socket = namespace.run(|| UdpSocket::bind(address).unwrap());
            socket
                .set_read_timeout(Some(crate::support::ANSWER_TIMEOUT))
                .unwrap();
            socket
        };
        let server = bind(&b, "0.0.0.0:80");
        for (address, ttl) in [("10.8.0.2:0", 64), ("10.0.1.5:0", 1)] {
            let (balanced, direct) = (bind(&c, address), bind(&c, address));
            balanced.send_to(b"?", "10.0.1.2:80").unwrap();
            server.recv(&mut [0]).expect(address);
            direct.set_ttl(ttl).unwrap();
            direct.send_to(b"?", "10.0.1.4:80").unwrap();
            let (_, client) = server.recv_from(&mut [0]).expect(address);
            server.send_to(b"!", client).unwrap();
            direct.recv(&mut [0]).expect(address);
        }
    });
}

#[test]
fn subnets_on_different_links_reach_each_other_s_tasks_and_services() {
    on_host(|dir| {
        let mut swarm = Swarm::new(dir, 2);
        let mut spec = overlay("n1", "10.0.1.0/24", 4097);
        spec.subnets
            .extend(overlay("n1", "10.0.2.0/24", 4098).subnets);
        swarm.ensure(&spec);
        let places = [(0, 1), (0, 2), (1, 1), (1, 2)];
        let tasks = places.map(|(node, link)| {
            let (id, ip) = (format!("t{node}{link}"), format!("10.0.{link}.1{node}"));
            let vip = format!("10.0.{}.2{link}", node + 1);
            swarm.service("n1", &id, &[&vip]);
            swarm.task("n1", &id, &id, node, &[&ip]);
            let task = swarm.container(node, &id, &[("n1", &[&format!("{ip}/24")])]);
            (task, ip, vip)
        });
        swarm.apply();
        for (task, ip, vip) in &tasks {
            let _server = Server::tcp(task, "0.0.0.0:80", ip);
            for (client, from, _) in tasks.iter().filter(|it| it.1 != *ip) {
                for to in [ip, vip] {
                    assert_eq!(
                        ask(client, &format!("{to}:80")),
                        format!("{ip} {from}"),
                        "{to}"
                    );
                }
            }
        }
    });
}
