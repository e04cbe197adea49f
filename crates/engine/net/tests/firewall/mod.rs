//! What administrators say in the host's own firewall counts, and what the host was no router for it is
//! none for afterwards, on a host that is a namespace.

mod forwarding;
mod ufw;

use std::path::Path;

use crate::support::{Namespace, Server, ask, ask_in_vain, on_host, open, shell, soon};
use skep_net::{
    BridgeSpec, BridgeSubnet, EndpointSpec, Net, NetConfig, OpenPort, PortMapping, Protocol, Reach,
    Warning, outer_subnets,
};

/// Two others' hosts, one on each of two networks that the host is on.
struct Neighbours {
    client: Namespace,
    other: Namespace,
}

fn neighbours() -> Neighbours {
    let (client, other) = (Namespace::new(), Namespace::new());
    client.cable("lan0", &["192.0.2.1/24"], &["192.0.2.9/24"]);
    other.cable("lan1", &["198.51.100.1/24"], &["198.51.100.9/24"]);
    client.run(|| shell("ip route add default via 192.0.2.1"));
    other.run(|| shell("ip route add default via 198.51.100.1"));
    Neighbours { client, other }
}

fn bridge(id: &str, name: &str, gateway: &str) -> BridgeSpec {
    BridgeSpec {
        subnets: vec![BridgeSubnet {
            gateway: gateway.parse().unwrap(),
        }],
        ..BridgeSpec::new(id, name)
    }
}

/// A container on the network `n1`, whose port 80 is the host's port 8080.
fn container(net: &Net, id: &str, last: u8) -> Namespace {
    let path = net.create_netns(id).unwrap();
    net.attach(&EndpointSpec {
        addresses: vec![format!("172.17.0.{last}/16").parse().unwrap()],
        default_gateways: vec!["172.17.0.1".parse().unwrap()],
        ..EndpointSpec::new(format!("ep-{id}"), "n1", id)
    })
    .unwrap();
    Namespace::at(&path)
}

fn publish(net: &Net, id: &str, last: u8) {
    let mapping = PortMapping {
        protocol: Protocol::Tcp,
        host_ip: None,
        host_port: 8080,
        host_port_end: 0,
        container_ips: vec![[172, 17, 0, last].into()],
        container_port: 80,
        relay: true,
    };
    net.publish(id, &[mapping]).unwrap();
}

const PUBLISHED: &str = "192.0.2.1:8080";

#[test]
fn what_docker_user_drops_is_dropped() {
    on_host(|dir| {
        let Neighbours { client, other } = neighbours();
        let net = open(dir, "fw");
        net.ensure_bridge(&bridge("n1", "docker0", "172.17.0.1/16"))
            .unwrap();
        let (a, b) = (container(&net, "a", 2), container(&net, "b", 3));
        let _page = Server::tcp(&a, "0.0.0.0:80", "a");
        publish(&net, "a", 2);
        let answer = "a 192.0.2.9".to_owned();
        assert_eq!(ask(&client, PUBLISHED), answer);
        shell("iptables -I DOCKER-USER -s 192.0.2.9 -j DROP");
        ask_in_vain(&client, PUBLISHED);
        assert_eq!(ask(&other, "198.51.100.1:8080"), "a 198.51.100.9");
        assert_eq!(ask(&b, "172.17.0.2:80"), "a 172.17.0.3");
        shell("iptables -I DOCKER-USER -s 172.17.0.3 -j DROP");
        ask_in_vain(&b, "172.17.0.2:80");
        // The next daemon leaves them as they are.
        let rules = shell("iptables -S DOCKER-USER");
        drop(net);
        let net = open(dir, "fw");
        net.ensure_bridge(&bridge("n1", "docker0", "172.17.0.1/16"))
            .unwrap();
        assert_eq!(shell("iptables -S DOCKER-USER"), rules);
        ask_in_vain(&client, PUBLISHED);
        // A program that rewrites the firewall finds the chain again.
        shell("iptables -F");
        shell("iptables -X");
        publish(&net, "a", 2);
        let chain = "-N DOCKER-USER\n".to_owned();
        let rules = || {
            shell("iptables -S")
                .lines()
                .filter(|l| l.contains("-N DOCKER-USER"))
                .map(|l| format!("{l}\n"))
                .collect::<String>()
        };
        assert_eq!(soon(&chain, rules), chain);
        assert_eq!(ask(&client, PUBLISHED), answer);
        shell("iptables -I DOCKER-USER -s 192.0.2.9 -j DROP");
        ask_in_vain(&client, PUBLISHED);
    });
}

#[test]
fn chains_that_cut_containers_off_are_named() {
    on_host(|dir| {
        let net = open(dir, "fw");
        net.ensure_bridge(&bridge("n1", "docker0", "172.17.0.1/16"))
            .unwrap();
        shell("nft add table inet fw");
        shell("nft add chain inet fw passing { type filter hook forward priority 0 ; }");
        shell("nft add rule inet fw passing ct state established,related accept");
        shell("nft add rule inet fw passing counter reject");
        let chain = "fw/passing".to_owned();
        let warned = [Warning::ForwardDropped { chain }].into();
        assert_eq!(soon(&warned, || net.warnings()), warned);
        shell("nft insert rule inet fw passing oifname docker0 accept");
        shell("nft insert rule inet fw passing iifname { docker0, br1 } accept");
        assert!(soon(&[].into(), || net.warnings()).is_empty());
        // As distributions with iptables' own service have it.
        shell("iptables -A FORWARD -j REJECT --reject-with icmp-host-prohibited");
        let passes = || shell("iptables -S FORWARD").contains("-A FORWARD -i docker0");
        assert!(soon(&true, passes), "{}", shell("iptables -S FORWARD"));
        assert!(net.warnings().is_empty());
    });
}

#[test]
fn a_daemon_without_rules_writes_none_and_relays() {
    on_host(|dir| {
        let Neighbours { client, .. } = neighbours();
        let before = open(dir, "fw");
        before
            .ensure_bridge(&bridge("n0", "br0", "172.18.0.1/16"))
            .unwrap();
        before.destroy().unwrap();
        drop(before);
        let rules = shell("nft list ruleset");
        let mut config = NetConfig::new(dir.join("fw"), "fw");
        config.rules = [false; 2];
        let net = Net::open(config).unwrap();
        net.ensure_bridge(&bridge("n1", "docker0", "172.17.0.1/16"))
            .unwrap();
        let a = container(&net, "a", 2);
        let _page = Server::tcp(&a, "0.0.0.0:80", "a");
        publish(&net, "a", 2);
        assert_eq!(ask(&client, PUBLISHED), "a 172.17.0.1");
        assert_eq!(shell("nft list ruleset"), rules);
        net.unpublish("a").unwrap();
        ask_in_vain(&client, PUBLISHED);
        net.sweep().unwrap();
    });
}

fn closed_network(dir: &Path) -> Net {
    let net = open(dir, "fw");
    let spec = BridgeSpec {
        icc: false,
        trusted_interfaces: vec!["lan0".to_owned()],
        sources: vec!["192.0.2.7".parse().unwrap()],
        ..bridge("n1", "docker0", "172.17.0.1/16")
    };
    net.ensure_bridge(&spec).unwrap();
    net
}

#[test]
fn ports_are_open_to_linked_containers_and_trusted_interfaces() {
    on_host(|dir| {
        let Neighbours { client, other } = neighbours();
        crate::support::address("lan0", &["192.0.2.7/24"]);
        let net = closed_network(dir);
        let (a, b) = (container(&net, "a", 2), container(&net, "b", 3));
        let _pages = [
            Server::tcp(&a, "0.0.0.0:80", "a"),
            Server::tcp(&a, "0.0.0.0:81", "a"),
        ];
        let port = |to| OpenPort {
            protocol: Protocol::Tcp,
            container_ip: [172, 17, 0, 2].into(),
            container_port: 80,
            to,
        };
        ask_in_vain(&b, "172.17.0.2:80");
        net.open_ports("b/links", &[port(Reach::Linked([172, 17, 0, 3].into()))])
            .unwrap();
        assert_eq!(ask(&b, "172.17.0.2:80"), "a 172.17.0.3");
        ask_in_vain(&b, "172.17.0.2:81");
        // Whoever has the address next is not linked.
        net.remove_netns("b").unwrap();
        let b = container(&net, "c", 3);
        ask_in_vain(&b, "172.17.0.2:80");
        ask_in_vain(&client, "172.17.0.2:80");
        net.open_ports("a", &[port(Reach::Trusted)]).unwrap();
        assert_eq!(ask(&client, "172.17.0.2:80"), "a 192.0.2.9");
        ask_in_vain(&client, "172.17.0.2:81");
        ask_in_vain(&other, "172.17.0.2:80");
        // What leaves shows the address that was chosen for it.
        let _outside = Server::tcp(&client, "0.0.0.0:82", "client");
        assert_eq!(ask(&a, "192.0.2.9:82"), "client 192.0.2.7");
    });
}

#[test]
fn subnets_of_the_host_are_known_whatever_its_routes_say() {
    on_host(|dir| {
        let net = open(dir, "fw");
        shell("ip link add lan0 type bridge");
        shell("ip addr add 172.18.5.5/16 dev lan0 noprefixroute");
        shell("ip link set lan0 up");
        shell("ip route add 10.8.0.0/16 dev lan0 table 77");
        shell("ip route add 172.18.0.1 dev lan0");
        shell("ip route add 10.0.0.0/8 via 172.18.0.1");
        let used = net.used_subnets().unwrap();
        let near = |text: &str| used.near.contains(&text.parse().unwrap());
        assert!(near("172.18.0.0/16") && near("10.8.0.0/16"), "{used:?}");
        assert_eq!(used.far, ["10.0.0.0/8".parse().unwrap()]);
        // Those of containers are no affair of other hosts.
        net.ensure_bridge(&bridge("n1", "docker0", "172.30.0.1/16"))
            .unwrap();
        let outer = outer_subnets().unwrap().to_string();
        assert_eq!(
            outer,
            "10.8.0.0/16,172.18.0.0/16,172.18.0.1/32 via 10.0.0.0/8"
        );
    });
}
