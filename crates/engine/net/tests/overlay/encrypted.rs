//! Encrypted networks: nobody between the hosts reads them, whatever happens to keys and tunnels.

use super::*;

/// Two containers on an encrypted network, on two nodes.
fn encrypted(dir: &std::path::Path) -> (Swarm, [Namespace; 2]) {
    let mut swarm = Swarm::new(dir, 2);
    let mut spec = overlay("n1", "10.0.1.0/24", 4097);
    spec.encrypted = true;
    swarm.ensure(&spec);
    swarm.task("n1", "", "a", 0, &["10.0.1.3"]);
    swarm.task("n1", "", "b", 1, &["10.0.1.4"]);
    let a = swarm.container(0, "a", &[("n1", &["10.0.1.3/24"])]);
    let b = swarm.container(1, "b", &[("n1", &["10.0.1.4/24"])]);
    (swarm, [a, b])
}

/// What passes the switch while `f` runs, as one heap of bytes.
fn captured(f: impl FnOnce()) -> Vec<u8> {
    use rustix::net::{AddressFamily, RecvFlags, SocketFlags, SocketType, eth, recv, socket_with};
    let (family, flags) = (AddressFamily::PACKET, SocketFlags::NONBLOCK);
    let socket = socket_with(family, SocketType::RAW, flags, Some(eth::ALL)).unwrap();
    f();
    let (mut out, mut buf) = (Vec::new(), vec![0; 65536]);
    while let Ok((n, _)) = recv(&socket, &mut buf[..], RecvFlags::empty()) {
        out.extend_from_slice(&buf[..n]);
    }
    out
}

fn shows(heap: &[u8], text: &str) -> bool {
    heap.windows(text.len()).any(|w| w == text.as_bytes())
}

#[test]
fn the_routes_of_the_tunnel_are_restored() {
    on_host(|dir| {
        let (mut swarm, [a, b]) = encrypted(dir);
        swarm.node_keys("n1");
        swarm.apply();
        let _server = Server::tcp(&b, "0.0.0.0:80", "b");
        let net = &swarm.nodes[0].net;
        Namespace::at(&net.netns_path("tunnel")).run(|| shell("ip -6 route flush proto static"));
        let is_named = || format!("{:?}", net.warnings()).contains("in the tunnel");
        assert!(crate::support::after_a_check(&true, is_named));
        assert_eq!(ask(&a, "10.0.1.4:80"), "b 10.0.1.3");
    });
}

#[test]
fn an_encrypted_network_is_unreadable_between_hosts() {
    on_host(|dir| {
        let (mut swarm, [a, b]) = encrypted(dir);
        swarm.node_keys("n1");
        swarm.apply();
        let _tcp = Server::tcp(&b, "0.0.0.0:80", "a-secret");
        let heap = captured(|| assert_eq!(ask(&a, "10.0.1.4:80"), "a-secret 10.0.1.3"));
        assert!(!heap.is_empty() && !shows(&heap, "a-secret"));
        assert!(a.run(|| shell("ip addr show eth0")).contains("mtu 1370"));
        assert_eq!(swarm.nodes[0].net.warnings(), [].into());
        // More than one packet, the largest among them.
        let big = Server::tcp(&b, "0.0.0.0:81", &"x".repeat(200_000));
        assert_eq!(ask(&a, "10.0.1.4:81").len(), 200_009);
        drop(big);
        // The last container takes the tunnel along.
        let host = &swarm.nodes[0].host;
        swarm.nodes[0].net.remove_netns("a").unwrap();
        // The kernel takes a namespace apart in its own time.
        let removed = std::time::Instant::now();
        while host.run(|| shell("ip -o link")).lines().count() > 2 {
            let timeout = std::time::Duration::from_secs(10);
            assert!(
                removed.elapsed() < timeout,
                "{}",
                host.run(|| shell("ip -o link"))
            );
        }
        assert!(!host.run(|| shell("nft list ruleset")).contains("wg"));
    });
}

#[test]
fn a_node_behind_nat_is_reached_without_forwarded_ports() {
    on_host(|dir| {
        let (mut swarm, [a, b]) = encrypted(dir);
        // The second node sends from another address and port, and gets nothing but replies.
        swarm.nodes[1].host.run(|| {
            shell("ip address add 192.0.2.50/24 dev eth0");
            shell("nft add table ip router");
            shell("nft add chain ip router outgoing { type nat hook postrouting priority 100 ; }");
            shell("nft add rule ip router outgoing udp dport 4790 snat to 192.0.2.50:40000");
            shell(
                "nft add chain ip router incoming { type filter hook prerouting priority raw ; }",
            );
            shell("nft add rule ip router incoming ip daddr 192.0.2.2 drop");
        });
        swarm.node_keys("n1");
        swarm.apply();
        let _udp = Server::udp(&b, "0.0.0.0:80", "b");
        assert_eq!(ask_udp(&a, "10.0.1.4:80"), "b 10.0.1.3");
    });
}

#[test]
fn the_tunnel_serves_while_the_daemon_restarts() {
    on_host(|dir| {
        let (mut swarm, [a, b]) = encrypted(dir);
        swarm.node_keys("n1");
        swarm.apply();
        let _udp = Server::udp(&b, "0.0.0.0:80", "b");
        assert_eq!(ask_udp(&a, "10.0.1.4:80"), "b 10.0.1.3");
        swarm.nodes[1].net = open_in(&Namespace::new(), dir, "none");
        assert_eq!(ask_udp(&a, "10.0.1.4:80"), "b 10.0.1.3");
        swarm.restart(1, dir);
        let mut spec = overlay("n1", "10.0.1.0/24", 4097);
        spec.encrypted = true;
        swarm.ensure(&spec);
        swarm.container(1, "b", &[("n1", &["10.0.1.4/24"])]);
        swarm.apply();
        assert_eq!(ask_udp(&a, "10.0.1.4:80"), "b 10.0.1.3");
    });
}

#[test]
fn a_change_of_keys_loses_nothing() {
    on_host(|dir| {
        let (mut swarm, [a, b]) = encrypted(dir);
        swarm.node_keys("n1");
        swarm.apply();
        let _servers = [
            Server::udp(&a, "0.0.0.0:80", "a"),
            Server::udp(&b, "0.0.0.0:80", "b"),
        ];
        let both = || {
            assert_eq!(ask_udp(&a, "10.0.1.4:80"), "b 10.0.1.3");
            assert_eq!(ask_udp(&b, "10.0.1.3:80"), "a 10.0.1.4");
        };
        both();
        for node in &swarm.nodes {
            let before = node.net.wireguard_public_key();
            node.net.rotate_wireguard_key().unwrap();
            assert_ne!(node.net.wireguard_public_key(), before);
        }
        // Nobody has heard of it.
        both();
        swarm.node_keys("n1");
        swarm.apply();
        // An unanswered packet is not sent again: each of these must arrive.
        (0..50).for_each(|_| both());
        let switched = std::time::Instant::now();
        while switched.elapsed() < std::time::Duration::from_millis(800) {
            both();
        }
        for node in &swarm.nodes {
            node.net.retire_wireguard_keys().unwrap();
        }
        (0..20).for_each(|_| both());
    });
}

#[test]
fn without_keys_an_encrypted_network_does_not_leave_the_host() {
    on_host(|dir| {
        let (swarm, [a, b]) = encrypted(dir);
        swarm.apply();
        let _udp = Server::udp(&b, "0.0.0.0:80", "b");
        ask_udp_in_vain(&a, "10.0.1.4:80");
        let warnings = swarm.nodes[0].net.warnings();
        assert!(matches!(
            warnings.first(),
            Some(Warning::EncryptionUnavailable { network_id, .. }) if network_id == "n1"
        ));
    });
}

#[test]
fn a_tunnel_that_is_gone_is_replaced_and_nothing_falls_back() {
    on_host(|dir| {
        let (mut swarm, [a, b]) = encrypted(dir);
        swarm.node_keys("n1");
        swarm.apply();
        let _udp = Server::udp(&b, "0.0.0.0:80", "b");
        assert_eq!(ask_udp(&a, "10.0.1.4:80"), "b 10.0.1.3");
        let host = &swarm.nodes[0].host;
        let tunnel = Namespace::at(&swarm.nodes[0].net.netns_path("tunnel"));
        tunnel.run(|| shell("ip link del wg-h1"));
        host.run(|| {
            // Every destination has a route now, the tunnel addresses too.
            shell("ip -6 addr add fd99::1/64 dev eth0 nodad");
            shell("ip -6 route add default dev eth0");
        });
        let heap = captured(|| {
            let packet = UdpSocket::bind("127.0.0.1:0");
            drop(packet);
            a.run(|| {
                let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
                for _ in 0..10 {
                    socket.send_to(b"a-secret", "10.0.1.4:80").unwrap();
                }
            });
            let client = a.run(|| UdpSocket::bind("0.0.0.0:0").unwrap());
            client
                .set_read_timeout(Some(std::time::Duration::from_millis(20)))
                .unwrap();
            let is_answered = || {
                client.send_to(b"a-secret", "10.0.1.4:80").unwrap();
                client.recv(&mut [0; 64]).is_ok()
            };
            assert!(crate::support::soon(&true, is_answered));
        });
        assert!(!shows(&heap, "a-secret"));
    });
}

#[test]
fn a_dockerd_on_an_encrypted_network_is_reached_by_ipsec_or_named() {
    on_host(|dir| {
        let (mut swarm, _containers) = encrypted(dir);
        swarm.node_keys("n1");
        let task = swarm.task("n1", "", "b", 1, &["10.0.1.4"]);
        (task.is_dockerd, task.in_rotation, task.ipsec_only) = (true, false, true);
        let table = swarm.tables.get_mut("n1").unwrap();
        table.set_nodes.truncate(1);
        swarm.apply();
        // The managers have given out no keys: nothing is connected, whatever the kernel can do.
        let warnings = swarm.nodes[0].net.warnings();
        let is_named = |warning: &Warning| matches!(warning, Warning::IpsecUnavailable { network_id, .. } if network_id == "n1");
        assert!(
            warnings.iter().all(is_named) && !warnings.is_empty(),
            "{warnings:?}"
        );
        let rules = swarm.nodes[0].host.run(|| shell("nft list ruleset"));
        assert!(!rules.contains("ipsec"), "{rules}");
    });
}
