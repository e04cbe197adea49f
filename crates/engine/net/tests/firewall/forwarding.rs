//! A host that was no router is none for others while it forwards for containers, nor afterwards.

use skep_net::{IngressSpec, OverlaySpec, OverlaySubnet, SwarmSpec};

use super::*;

#[test]
fn a_host_that_forwards_for_containers_is_no_router_for_others() {
    on_host(|dir| {
        let Neighbours { client, other } = neighbours();
        shell("sysctl -qw net.ipv4.ip_forward=0");
        let _server = Server::tcp(&other, "0.0.0.0:80", "other");
        let net = open(dir, "fw");
        net.ensure_bridge(&bridge("n1", "docker0", "172.17.0.1/16"))
            .unwrap();
        let a = container(&net, "a", 2);
        let _page = Server::tcp(&a, "0.0.0.0:80", "a");
        publish(&net, "a", 2);
        assert_eq!(ask(&a, "198.51.100.9:80"), "other 198.51.100.1");
        assert_eq!(ask(&client, PUBLISHED), "a 192.0.2.9");
        ask_in_vain(&client, "198.51.100.9:80");
        // Nor after a flush, which takes the administrator's rules too, nor with the next daemon.
        shell("nft flush ruleset");
        assert_eq!(
            soon(&"a 192.0.2.9".to_owned(), || ask(&client, PUBLISHED)),
            "a 192.0.2.9"
        );
        ask_in_vain(&client, "198.51.100.9:80");
        drop(net);
        let net = open(dir, "fw");
        net.ensure_bridge(&bridge("n1", "docker0", "172.17.0.1/16"))
            .unwrap();
        ask_in_vain(&client, "198.51.100.9:80");
        // Who wants a router says so, in the firewall or to the daemon.
        shell("iptables -I DOCKER-USER -s 192.0.2.9 -j ACCEPT");
        shell("iptables -I DOCKER-USER -d 192.0.2.9 -j ACCEPT");
        assert_eq!(ask(&client, "198.51.100.9:80"), "other 192.0.2.9");
        shell("iptables -F DOCKER-USER");
        ask_in_vain(&client, "198.51.100.9:80");
        drop(net);
        let mut config = NetConfig::new(dir.join("fw"), "fw");
        config.forward_drop = false;
        let net = Net::open(config).unwrap();
        assert_eq!(ask(&client, "198.51.100.9:80"), "other 192.0.2.9");
        drop(net);
    });
}

#[test]
fn the_mesh_makes_no_router_of_a_host_and_leaves_it_its_own() {
    on_host(|dir| {
        let (client, other) = (Namespace::new(), Namespace::new());
        client.cable("lan0", &["fd51::1/64"], &["fd51::9/64"]);
        other.cable("lan1", &["fd71::1/64"], &["fd71::9/64"]);
        client.run(|| shell("ip -6 route add default via fd51::1"));
        other.run(|| shell("ip -6 route add default via fd71::1"));
        shell("sysctl -qw net.ipv6.conf.lan0.accept_ra=1");
        shell("sysctl -qw net.ipv6.conf.lan1.accept_ra=0");
        let _server = Server::tcp(&other, "[::]:80", "other");
        let net = open(dir, "fw");
        net.set_swarm(Some(SwarmSpec {
            node_id: "node1".into(),
            data_path_addr: "fd51::1".parse().unwrap(),
            data_path_port: 4789,
        }))
        .unwrap();
        let subnet = |subnet: &str| OverlaySubnet {
            subnet: subnet.parse().unwrap(),
            vni: 4096,
        };
        net.ensure_overlay(&OverlaySpec {
            network_id: "ing".into(),
            name: "ingress".into(),
            subnets: vec![subnet("10.0.0.0/24"), subnet("fd10::/64")],
            underlay_mtu: 0,
            encrypted: false,
            ingress: true,
            internal: false,
        })
        .unwrap();
        net.ensure_ingress(&IngressSpec {
            network_id: "ing".into(),
            node_addresses: ["10.0.0.2/24", "fd10::2/64"]
                .map(|address| address.parse().unwrap())
                .to_vec(),
        })
        .unwrap();
        let setting = |name: &str| shell(&format!("sysctl -n net.ipv6.conf.{name}"));
        assert_eq!(setting("all.forwarding"), "1\n");
        ask_in_vain(&client, "[fd71::9]:80");
        assert_eq!(
            [setting("lan0.accept_ra"), setting("lan1.accept_ra")],
            ["2\n", "0\n"]
        );
        shell("ip6tables -I DOCKER-USER -j ACCEPT");
        assert_eq!(ask(&client, "[fd71::9]:80"), "other fd51::9");
    });
}

/// What is left of forwarding in IPv4 when skep leaves a host that `setup` prepared.
#[track_caller]
fn check_leaving(setup: &[&str], switch: &str, policy: &str) {
    on_host(|dir| {
        for line in setup {
            shell(line);
        }
        let net = open(dir, "fw");
        net.ensure_bridge(&bridge("n1", "docker0", "172.17.0.1/16"))
            .unwrap();
        assert_eq!(shell("sysctl -n net.ipv4.ip_forward"), "1\n");
        drop(net);
        // Another daemon than the one that turned it on.
        open(dir, "fw").destroy().unwrap();
        assert_eq!(shell("sysctl -n net.ipv4.ip_forward").trim(), switch);
        let rules = shell("iptables -S FORWARD");
        assert_eq!(rules.trim(), format!("-P FORWARD {policy}"), "{setup:?}");
    });
}

#[test]
fn forwarding_is_left_as_it_was_found() {
    const OFF: &str = "sysctl -qw net.ipv4.ip_forward=0";
    check_leaving(&[OFF], "0", "ACCEPT");
    check_leaving(&[OFF, "iptables -P FORWARD DROP"], "0", "DROP");
    check_leaving(&["sysctl -qw net.ipv4.ip_forward=1"], "1", "ACCEPT");
    // Another engine's network, whose containers may have found forwarding on.
    check_leaving(&[OFF, "ip link add virbr0 type bridge"], "1", "DROP");
}

#[test]
fn a_host_that_was_a_router_stays_one() {
    on_host(|dir| {
        let Neighbours { client, other } = neighbours();
        shell("sysctl -qw net.ipv4.ip_forward=1");
        let _server = Server::tcp(&other, "0.0.0.0:80", "other");
        let net = open(dir, "fw");
        net.ensure_bridge(&bridge("n1", "docker0", "172.17.0.1/16"))
            .unwrap();
        assert_eq!(ask(&client, "198.51.100.9:80"), "other 192.0.2.9");
    });
}
