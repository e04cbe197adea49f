//! The routing mesh, on hosts that are namespaces.

mod added_subnet;
mod client_ports;
mod dockerd;
mod late_answers;
mod lost_routing;
mod mtu;
mod node;
mod shared_subnet;
mod task_rules;

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::time::Duration;

use crate::support::{
    ANSWER_TIMEOUT, Namespace, Server, ask, ask_in_vain, ask_refused, ask_udp, ask_udp_in_vain,
    on_host, open_in, refused_udp, ruleset, shell, soon,
};
use crate::swarm::{Swarm, overlay};
use skep_net::{
    BridgeSpec, BridgeSubnet, EndpointSpec, IngressSpec, OverlaySpec, SwarmSpec, Warning,
};
use skep_objects::swarmkit::PortConfig;
use skep_objects::swarmkit::port_config::{Protocol, PublishMode};
use socket2::{Domain, Socket, Type};

const TASK_PREFIX: &str = "10.0.0.";

fn ingress_network() -> OverlaySpec {
    OverlaySpec {
        ingress: true,
        ..overlay("ing", "10.0.0.0/24", 4096)
    }
}

fn port(protocol: Protocol, published: u32, target: u32) -> PortConfig {
    PortConfig {
        protocol: protocol as i32,
        published_port: published,
        target_port: target,
        publish_mode: PublishMode::Ingress as i32,
        ..PortConfig::default()
    }
}

fn join_ingress(swarm: &Swarm, n: usize) {
    let node_addresses = vec![format!("10.0.0.{}/24", n + 2).parse().unwrap()];
    let spec = IngressSpec {
        network_id: "ing".into(),
        node_addresses,
    };
    swarm.nodes[n].net.ensure_ingress(&spec).unwrap();
    let gateway = BridgeSubnet {
        gateway: "172.18.0.1/16".parse().unwrap(),
    };
    let bridge = BridgeSpec {
        subnets: vec![gateway],
        icc: false,
        ..BridgeSpec::new("gw", "docker_gwbridge")
    };
    swarm.nodes[n].net.ensure_bridge(&bridge).unwrap();
}

/// A task with its ingress address and the way out over docker_gwbridge.
fn task(swarm: &Swarm, n: usize, id: &str, last: u8) -> Namespace {
    let namespace = swarm.container(n, id, &[("ing", &[&format!("{TASK_PREFIX}{last}/24")])]);
    let spec = EndpointSpec {
        addresses: vec![format!("172.18.0.{last}/16").parse().unwrap()],
        default_gateways: vec!["172.18.0.1".parse().unwrap()],
        ..EndpointSpec::new(format!("{id}-gw"), "gw", id)
    };
    swarm.nodes[n].net.attach(&spec).unwrap();
    namespace
}

struct Mesh {
    swarm: Swarm,
    tasks: Vec<Namespace>,
    servers: Vec<Server>,
    client: Namespace,
}

/// `web`, published as 8080, with a task on each of the first two of three nodes.
fn mesh(dir: &Path) -> Mesh {
    let mut swarm = Swarm::new(dir, 3);
    swarm.ensure(&ingress_network());
    (0..3).for_each(|n| join_ingress(&swarm, n));
    let ports = vec![port(Protocol::Tcp, 8080, 80), port(Protocol::Udp, 8080, 80)];
    swarm.service("ing", "web", &["10.0.0.5"]).ports = ports;
    swarm.node_addresses("ing", TASK_PREFIX);
    let (mut tasks, mut servers) = (Vec::new(), Vec::new());
    for n in 0..2_u8 {
        let (id, last) = (format!("t{n}"), 11 + n);
        let node = usize::from(n);
        swarm.task("ing", "web", &id, node, &[&format!("{TASK_PREFIX}{last}")]);
        let namespace = task(&swarm, node, &id, last);
        servers.push(Server::tcp(&namespace, "0.0.0.0:80", &id));
        servers.push(Server::udp(&namespace, "0.0.0.0:80", &id));
        tasks.push(namespace);
    }
    swarm.apply();
    let client = swarm.client("192.0.2.50/24");
    Mesh {
        swarm,
        tasks,
        servers,
        client,
    }
}

fn some(times: usize, mut ask: impl FnMut() -> String) -> BTreeSet<String> {
    (0..times).map(|_| ask()).collect()
}

fn from(client: &str) -> BTreeSet<String> {
    ["t0", "t1"].map(|t| format!("{t} {client}")).into()
}

/// Loads the host's saved ruleset as a boot does, and as a reload does.
fn save_and_load(host: &Namespace, dir: &Path) {
    let (file, rules) = (
        dir.join("nftables.conf"),
        host.run(|| shell("nft list ruleset")),
    );
    std::fs::write(&file, format!("flush ruleset\n{rules}")).unwrap();
    let booted = Namespace::new();
    for _ in 0..2 {
        booted.run(|| shell(&format!("nft -f {}", file.display())));
    }
}

#[test]
fn every_node_answers_and_the_service_sees_the_client() {
    on_host(|dir| {
        let m = mesh(dir);
        for node in ["192.0.2.1:8080", "192.0.2.2:8080", "192.0.2.3:8080"] {
            assert_eq!(
                some(8, || ask(&m.client, node)),
                from("192.0.2.50"),
                "{node}"
            );
            assert_eq!(
                some(8, || ask_udp(&m.client, node)),
                from("192.0.2.50"),
                "udp {node}"
            );
        }
        drop(m.servers);
    });
}

#[test]
fn udp_without_a_task_is_refused_and_finds_the_next_one() {
    on_host(|dir| {
        let mut m = mesh(dir);
        for task in ["t0", "t1"] {
            m.swarm.set_rotation("ing", task, false);
        }
        m.swarm.apply();
        let host = &m.swarm.nodes[2].host;
        let socket = |namespace: &Namespace| {
            let socket = namespace.run(|| UdpSocket::bind("0.0.0.0:0").unwrap());
            socket.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
            socket.connect("192.0.2.3:8080").unwrap();
            socket
        };
        let sockets = [socket(&m.client), socket(host)];
        sockets.iter().for_each(refused_udp);
        m.swarm.set_rotation("ing", "t1", true);
        m.swarm.apply();
        for (socket, seen) in sockets.iter().zip(["192.0.2.50", "10.0.0.4"]) {
            let mut buf = [0; 64];
            socket.send(b"?").unwrap();
            let n = socket.recv(&mut buf).unwrap();
            assert_eq!(String::from_utf8_lossy(&buf[..n]), format!("t1 {seen}"));
        }
    });
}

#[test]
fn containers_reach_published_ports_of_any_node() {
    on_host(|dir| {
        let m = mesh(dir);
        // By the node's own ingress address, since the container's would not be answered.
        assert_eq!(
            some(6, || ask(&m.tasks[0], "172.18.0.1:8080")),
            from("10.0.0.2")
        );
        assert_eq!(
            some(6, || ask(&m.tasks[0], "192.0.2.1:8080")),
            from("10.0.0.2")
        );
        assert_eq!(
            some(6, || ask(&m.tasks[0], "192.0.2.3:8080")),
            from("192.0.2.1")
        );
        // The way out.
        let _outside = Server::tcp(&m.client, "0.0.0.0:80", "client");
        assert_eq!(ask(&m.tasks[1], "192.0.2.50:80"), "client 192.0.2.2");
    });
}

#[test]
fn only_published_ports_are_reached_over_the_mesh() {
    on_host(|dir| {
        let mut m = mesh(dir);
        let _secret = Server::tcp(&m.tasks[0], "0.0.0.0:81", "secret");
        let _host = Server::tcp(&m.swarm.nodes[1].host, "0.0.0.0:82", "host");
        ask_in_vain(&m.tasks[1], "10.0.0.11:81");
        ask_in_vain(&m.tasks[1], "10.0.0.3:82");
        m.client
            .run(|| shell("ip route add 10.0.0.0/24 via 192.0.2.1"));
        ask_in_vain(&m.client, "10.0.0.11:81");
        ask_in_vain(&m.client, "10.0.0.11:80");
        // A port that is published later is.
        let web = m.swarm.service("ing", "web", &["10.0.0.5"]);
        web.ports = vec![port(Protocol::Tcp, 8081, 81), port(Protocol::Tcp, 8080, 80)];
        m.swarm.remove_task("ing", "t1");
        m.swarm.apply();
        assert_eq!(ask(&m.client, "192.0.2.3:8081"), "secret 192.0.2.50");
        ask_udp_in_vain(&m.client, "192.0.2.3:8080");
    });
}

#[test]
fn a_task_out_of_rotation_takes_no_traffic_of_the_mesh() {
    on_host(|dir| {
        let mut m = mesh(dir);
        let socket = m.client.run(|| UdpSocket::bind("0.0.0.0:0").unwrap());
        socket.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
        let flow = || {
            let mut buf = [0; 64];
            socket.send_to(b"?", "192.0.2.3:8080").unwrap();
            let (n, _) = socket.recv_from(&mut buf).unwrap();
            String::from_utf8_lossy(&buf[..n]).into_owned()
        };
        let first = flow();
        let gone = first.split(' ').next().unwrap().to_owned();
        m.swarm.set_rotation("ing", &gone, false);
        m.swarm.apply();
        assert_ne!(flow(), first);
        assert_eq!(some(6, || ask(&m.client, "192.0.2.3:8080")).len(), 1);
    });
}

#[test]
fn ipv6_clients_are_seen_too() {
    on_host(|dir| {
        let mut swarm = Swarm::new(dir, 2);
        let mut spec = ingress_network();
        spec.subnets
            .extend(overlay("ing", "fd00:1::/64", 4096).subnets);
        swarm.ensure(&spec);
        for (n, node) in swarm.nodes.iter().enumerate() {
            let address = format!("fd99::{}/64", n + 1);
            node.host
                .run(|| crate::support::address("eth0", &[&address]));
            let node_addresses = [
                format!("10.0.0.{}/24", n + 2),
                format!("fd00:1::{}/64", n + 2),
            ];
            let node_addresses = node_addresses.map(|a| a.parse().unwrap()).to_vec();
            let spec = IngressSpec {
                network_id: "ing".into(),
                node_addresses,
            };
            node.net.ensure_ingress(&spec).unwrap();
        }
        let ports = vec![port(Protocol::Tcp, 8080, 80), port(Protocol::Udp, 8080, 80)];
        swarm.service("ing", "web", &["10.0.0.5"]).ports = ports;
        swarm.node_addresses("ing", TASK_PREFIX);
        swarm.task("ing", "web", "t0", 0, &["10.0.0.11", "fd00:1::11"]);
        let namespace = swarm.container(0, "t0", &[("ing", &["10.0.0.11/24", "fd00:1::11/64"])]);
        swarm.apply();
        let _tcp = Server::tcp(&namespace, "[::]:80", "t0");
        let _udp = Server::udp(&namespace, "[::]:80", "t0");
        let client = swarm.client("fd99::50/64");
        for node in ["[fd99::1]:8080", "[fd99::2]:8080"] {
            assert_eq!(ask(&client, node), "t0 fd99::50");
            assert_eq!(ask_udp(&client, node), "t0 fd99::50");
        }
        // The hosts themselves, with a task here and elsewhere.
        for (n, own) in [(0, "fd00:1::2"), (1, "fd00:1::3")] {
            let host = &swarm.nodes[n].host;
            for node in ["[::1]:8080", &format!("[fd99::{}]:8080", n + 1)] {
                assert_eq!(ask(host, node), format!("t0 {own}"), "{node}");
            }
        }
        save_and_load(&swarm.nodes[0].host, dir);
        // The route for answers leads nowhere else.
        ask_refused(&namespace, "[2001:db8::200]:99");
        let busy = swarm.nodes[0].host.run(|| UdpSocket::bind("[::]:8080"));
        assert!(busy.is_err());
        swarm.set_rotation("ing", "t0", false);
        swarm.apply();
        ask_refused(&client, "[fd99::1]:8080");
        let host = &swarm.nodes[0].host;
        let socket = |namespace: &Namespace, to: &str| {
            let socket = namespace.run(|| UdpSocket::bind("[::]:0").unwrap());
            socket.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
            socket.connect(to).unwrap();
            socket
        };
        let sockets = [
            socket(&client, "[fd99::1]:8080"),
            socket(host, "[fd99::1]:8080"),
            socket(host, "[::1]:8080"),
        ];
        sockets.iter().for_each(refused_udp);
        swarm.set_rotation("ing", "t0", true);
        swarm.apply();
        for socket in &sockets {
            let mut buf = [0; 64];
            socket.send(b"?").unwrap();
            let n = socket.recv(&mut buf).unwrap();
            assert!(buf[..n].starts_with(b"t0 fd"), "{:?}", &buf[..n]);
        }
    });
}
