//! Local bridge networks and published ports, on a host that is a namespace.

mod restart;
mod translation;

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use crate::support::{
    Namespace, Server, ask, ask_in_vain, ask_refused, ask_udp, on_host, open, shell,
};
use skep_net::{
    BridgeSpec, BridgeSubnet, EndpointSpec, Net, NetError, PortMapping, Protocol, PublishedPort,
};

fn bridge(id: &str, name: &str, gateways: &[&str]) -> BridgeSpec {
    let subnet = |g: &&str| BridgeSubnet {
        gateway: g.parse().unwrap(),
    };
    BridgeSpec {
        subnets: gateways.iter().map(subnet).collect(),
        ..BridgeSpec::new(id, name)
    }
}

fn endpoint(id: &str, network: &str, addresses: &[&str], gateways: &[&str]) -> EndpointSpec {
    EndpointSpec {
        addresses: addresses.iter().map(|a| a.parse().unwrap()).collect(),
        default_gateways: gateways.iter().map(|a| a.parse().unwrap()).collect(),
        ..EndpointSpec::new(format!("ep-{id}"), network, id)
    }
}

/// A container on a network with one address.
fn container(net: &Net, id: &str, network: &str, address: &str, gateway: &str) -> Namespace {
    let path = net.create_netns(id).unwrap();
    net.attach(&endpoint(id, network, &[address], &[gateway]))
        .unwrap();
    Namespace::at(&path)
}

fn publish(
    net: &Net,
    owner: &str,
    host: &str,
    port: u16,
    protocol: Protocol,
    to: &[&str],
) -> Vec<PublishedPort> {
    try_publish(net, owner, host, port, protocol, to).unwrap()
}

fn try_publish(
    net: &Net,
    owner: &str,
    host: &str,
    port: u16,
    protocol: Protocol,
    to: &[&str],
) -> Result<Vec<PublishedPort>, NetError> {
    let mapping = PortMapping {
        protocol,
        host_ip: host.parse().ok(),
        host_port: port,
        host_port_end: 0,
        container_ips: to.iter().map(|a| a.parse().unwrap()).collect(),
        container_port: 80,
        relay: true,
    };
    net.publish(owner, &[mapping])
}

#[test]
fn containers_on_a_bridge_reach_each_other_and_the_host() {
    on_host(|dir| {
        let net = open(dir, "t1");
        net.ensure_bridge(&bridge("n1", "docker0", &["172.17.0.1/16"]))
            .unwrap();
        let a = container(&net, "a", "n1", "172.17.0.2/16", "172.17.0.1");
        let b = container(&net, "b", "n1", "172.17.0.3/16", "172.17.0.1");
        let _server = Server::tcp(&b, "0.0.0.0:80", "b");
        assert_eq!(ask(&a, "172.17.0.3:80"), "b 172.17.0.2");
        assert_eq!(ask(&Namespace::current(), "172.17.0.3:80"), "b 172.17.0.1");
        let seen = a.run(|| shell("ip addr show eth0"));
        assert!(
            seen.contains("02:42:ac:11:00:02") && seen.contains("mtu 1500"),
            "{seen}"
        );
        assert!(
            a.run(|| shell("ip route"))
                .contains("default via 172.17.0.1 dev eth0")
        );
        assert!(net.statistics("a").unwrap()["eth0"].rx_bytes > 0);
    });
}

#[test]
fn a_published_port_answers_from_outside_the_host_its_loopback_and_containers() {
    on_host(|dir| {
        let client = Namespace::new();
        client.cable("eth0", &["192.0.2.1/24"], &["192.0.2.9/24"]);
        let net = open(dir, "t2");
        net.ensure_bridge(&bridge("n1", "docker0", &["172.17.0.1/16"]))
            .unwrap();
        let a = container(&net, "a", "n1", "172.17.0.2/16", "172.17.0.1");
        let b = container(&net, "b", "n1", "172.17.0.3/16", "172.17.0.1");
        let _tcp = Server::tcp(&a, "0.0.0.0:80", "a");
        let _udp = Server::udp(&a, "0.0.0.0:80", "a");
        publish(&net, "a", "", 8080, Protocol::Tcp, &["172.17.0.2"]);
        publish(&net, "a-udp", "", 8080, Protocol::Udp, &["172.17.0.2"]);
        let host = Namespace::current();
        assert_eq!(ask(&client, "192.0.2.1:8080"), "a 192.0.2.9");
        assert_eq!(ask_udp(&client, "192.0.2.1:8080"), "a 192.0.2.9");
        assert_eq!(ask(&host, "127.0.0.1:8080"), "a 172.17.0.1");
        assert_eq!(ask_udp(&host, "127.0.0.1:8080"), "a 172.17.0.1");
        assert_eq!(ask(&host, "192.0.2.1:8080"), "a 192.0.2.1");
        assert_eq!(ask(&b, "192.0.2.1:8080"), "a 172.17.0.1");
        assert_eq!(ask(&a, "192.0.2.1:8080"), "a 172.17.0.1");
        net.unpublish("a").unwrap();
        ask_in_vain(&client, "192.0.2.1:8080");
        assert_eq!(ask_udp(&client, "192.0.2.1:8080"), "a 192.0.2.9");
    });
}

#[test]
fn a_port_published_on_one_address_answers_there_only() {
    on_host(|dir| {
        let client = Namespace::new();
        client.cable("eth0", &["192.0.2.1/24", "192.0.2.2/24"], &["192.0.2.9/24"]);
        let net = open(dir, "t3");
        net.ensure_bridge(&bridge("n1", "docker0", &["172.17.0.1/16"]))
            .unwrap();
        let a = container(&net, "a", "n1", "172.17.0.2/16", "172.17.0.1");
        let _server = Server::tcp(&a, "0.0.0.0:80", "a");
        publish(&net, "a", "192.0.2.2", 8080, Protocol::Tcp, &["172.17.0.2"]);
        assert_eq!(ask(&client, "192.0.2.2:8080"), "a 192.0.2.9");
        ask_in_vain(&client, "192.0.2.1:8080");
        publish(&net, "a", "127.0.0.1", 8080, Protocol::Tcp, &["172.17.0.2"]);
        assert_eq!(ask(&Namespace::current(), "127.0.0.1:8080"), "a 172.17.0.1");
        ask_in_vain(&client, "192.0.2.2:8080");
    });
}

#[test]
fn nobody_outside_reaches_unpublished_ports_or_the_host_s_loopback() {
    on_host(|dir| {
        let client = Namespace::new();
        client.cable("eth0", &["192.0.2.1/24"], &["192.0.2.9/24"]);
        client.run(|| shell("ip route add default via 192.0.2.1"));
        let net = open(dir, "t4");
        net.ensure_bridge(&bridge("n1", "docker0", &["172.17.0.1/16"]))
            .unwrap();
        let a = container(&net, "a", "n1", "172.17.0.2/16", "172.17.0.1");
        let _server = Server::tcp(&a, "0.0.0.0:81", "a");
        ask_in_vain(&client, "172.17.0.2:81");
        let _host = Server::tcp(&Namespace::current(), "127.0.0.1:82", "host");
        client.run(|| {
            shell("ip addr del 127.0.0.1/8 dev lo");
            shell("ip route add 127.0.0.0/8 via 192.0.2.1 src 192.0.2.9");
            shell("sysctl -q -w net.ipv4.conf.eth0.route_localnet=1");
        });
        ask_in_vain(&client, "127.0.0.1:82");
    });
}

#[test]
fn bridges_are_isolated_but_for_published_ports() {
    on_host(|dir| {
        let client = Namespace::new();
        client.cable("eth0", &["192.0.2.1/24"], &["192.0.2.9/24"]);
        let net = open(dir, "t5");
        net.ensure_bridge(&bridge("n1", "br-one", &["172.18.0.1/16"]))
            .unwrap();
        net.ensure_bridge(&bridge("n2", "br-two", &["172.19.0.1/16"]))
            .unwrap();
        let a = container(&net, "a", "n1", "172.18.0.2/16", "172.18.0.1");
        let b = container(&net, "b", "n2", "172.19.0.2/16", "172.19.0.1");
        let _server = Server::tcp(&b, "0.0.0.0:80", "b");
        ask_in_vain(&a, "172.19.0.2:80");
        publish(&net, "b", "", 8080, Protocol::Tcp, &["172.19.0.2"]);
        assert_eq!(ask(&a, "192.0.2.1:8080"), "b 172.19.0.1");
        // The outside is reached as the host.
        let _outside = Server::tcp(&client, "0.0.0.0:80", "client");
        assert_eq!(ask(&a, "192.0.2.9:80"), "client 192.0.2.1");
    });
}

#[test]
fn icc_off_leaves_published_ports_only() {
    check_icc_off("0");
}

#[test]
fn icc_off_leaves_published_ports_only_where_bridged_frames_are_filtered() {
    check_icc_off("1");
}

fn check_icc_off(filtered: &str) {
    on_host(|dir| {
        for kind in ["iptables", "ip6tables"] {
            // A kernel without br_netfilter filters no frames, and has nothing to set.
            let path = format!("/proc/sys/net/bridge/bridge-nf-call-{kind}");
            let _ = std::fs::write(path, filtered);
        }
        let net = open(dir, "t6");
        net.ensure_bridge(&BridgeSpec {
            icc: false,
            ..bridge("n1", "br-one", &["172.18.0.1/16"])
        })
        .unwrap();
        let a = container(&net, "a", "n1", "172.18.0.2/16", "172.18.0.1");
        let b = container(&net, "b", "n1", "172.18.0.3/16", "172.18.0.1");
        let _server = Server::tcp(&b, "0.0.0.0:80", "b");
        ask_in_vain(&a, "172.18.0.3:80");
        // Nor by way of the gateway.
        a.run(|| shell("ip route add 172.18.0.3/32 via 172.18.0.1"));
        ask_in_vain(&a, "172.18.0.3:80");
        publish(&net, "b", "", 8080, Protocol::Tcp, &["172.18.0.3"]);
        assert_eq!(ask(&a, "172.18.0.1:8080"), "b 172.18.0.1");
    });
}

#[test]
fn an_internal_network_has_no_way_out() {
    on_host(|dir| {
        let client = Namespace::new();
        client.cable("eth0", &["192.0.2.1/24"], &["192.0.2.9/24"]);
        client.run(|| shell("ip route add default via 192.0.2.1"));
        let net = open(dir, "t7");
        let spec = BridgeSpec {
            internal: true,
            ..bridge("n1", "br-one", &["172.18.0.1/16"])
        };
        net.ensure_bridge(&spec).unwrap();
        let a = container(&net, "a", "n1", "172.18.0.2/16", "172.18.0.1");
        let b = container(&net, "b", "n1", "172.18.0.3/16", "172.18.0.1");
        let _out = Server::tcp(&client, "0.0.0.0:80", "client");
        let _in = Server::tcp(&b, "0.0.0.0:80", "b");
        ask_in_vain(&a, "192.0.2.9:80");
        ask_in_vain(&client, "172.18.0.3:80");
        assert_eq!(ask(&a, "172.18.0.3:80"), "b 172.18.0.2");
    });
}
