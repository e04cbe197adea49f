//! Nodes whose data path has a small MTU, or another one than that of other nodes.

use super::*;

const BYTES: usize = 500_000;

/// Two nodes with these MTUs, on the ingress network and on `n1`. Both networks have IPv6 too.
fn site(dir: &Path, mtus: [u32; 2]) -> Swarm {
    let mut swarm = Swarm::new(dir, 2);
    let mut networks = [ingress_network(), overlay("n1", "10.0.1.0/24", 4097)];
    for (spec, subnet) in networks.iter_mut().zip(["fd00:1::/64", "fd00:2::/64"]) {
        spec.subnets
            .extend(overlay("", subnet, spec.subnets[0].vni).subnets);
        swarm.ensure(spec);
    }
    for (n, node) in swarm.nodes.iter().enumerate() {
        node.host.run(|| {
            shell(&format!("ip link set eth0 mtu {}", mtus[n]));
            crate::support::address("eth0", &[&format!("fd99::{}/64", n + 1)]);
        });
        let place = SwarmSpec {
            node_id: node.id.clone(),
            data_path_addr: node.addr.parse().unwrap(),
            data_path_port: 4789,
        };
        node.net.set_swarm(Some(place)).unwrap();
        let own = [
            format!("10.0.0.{}/24", n + 2),
            format!("fd00:1::{}/64", n + 2),
        ];
        let spec = IngressSpec {
            network_id: "ing".into(),
            node_addresses: own.map(|it| it.parse().unwrap()).to_vec(),
        };
        node.net.ensure_ingress(&spec).unwrap();
    }
    swarm.node_addresses("ing", TASK_PREFIX);
    swarm.service("ing", "web", &["10.0.0.5"]).ports = vec![port(Protocol::Tcp, 8080, 80)];
    swarm.task("ing", "web", "t0", 0, &["10.0.0.11", "fd00:1::11"]);
    swarm.task("n1", "", "t0", 0, &["10.0.1.3", "fd00:2::3"]);
    swarm.task("n1", "", "t1", 1, &["10.0.1.4", "fd00:2::4"]);
    swarm
}

fn containers(swarm: &Swarm) -> [Namespace; 2] {
    let networks: [(&str, &[&str]); 2] = [
        ("ing", &["10.0.0.11/24", "fd00:1::11/64"]),
        ("n1", &["10.0.1.3/24", "fd00:2::3/64"]),
    ];
    let task = swarm.container(0, "t0", &networks);
    // In place of the route over docker_gwbridge.
    task.run(|| shell("ip route add default dev lo"));
    let other = swarm.container(1, "t1", &[("n1", &["10.0.1.4/24", "fd00:2::4/64"])]);
    swarm.apply();
    [task, other]
}

/// Sends a large body in each direction.
fn exchange(client: &Namespace, to: &str, listener: &TcpListener) {
    let address = to.parse().unwrap();
    let near = client.run(|| TcpStream::connect_timeout(&address, ANSWER_TIMEOUT));
    let (near, far) = (near.expect(to), listener.accept().unwrap().0);
    for (mut sender, mut receiver) in [(&near, &far), (&far, &near)] {
        sender.set_write_timeout(Some(ANSWER_TIMEOUT)).unwrap();
        receiver.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
        std::thread::scope(|scope| {
            scope.spawn(move || sender.write_all(&vec![1; BYTES]).expect(to));
            receiver.read_exact(&mut vec![0; BYTES]).expect(to);
        });
    }
}

/// A veth pair lets unsegmented packets of any size through.
fn segment_packets(swarm: &Swarm) {
    for node in &swarm.nodes {
        node.host.run(|| shell("ip link set eth0 gso_max_segs 1"));
    }
    shell("ip link set portc gso_max_segs 1");
}

#[test]
fn large_bodies_pass_whatever_the_mtus_are() {
    for mtus in [[1280, 1280], [1500, 1400], [1400, 1500]] {
        on_host(|dir| {
            let swarm = site(dir, mtus);
            let [task, other] = containers(&swarm);
            let client = swarm.client("192.0.2.50/24");
            client.run(|| crate::support::address("eth0", &["fd99::50/64"]));
            segment_packets(&swarm);
            let listener = task.run(|| TcpListener::bind("[::]:80").unwrap());
            for node in ["192.0.2.1", "192.0.2.2", "[fd99::1]", "[fd99::2]"] {
                exchange(&client, &format!("{node}:8080"), &listener);
            }
            for to in ["10.0.1.3:80", "[fd00:2::3]:80"] {
                exchange(&other, to, &listener);
            }
        });
    }
}

#[test]
fn the_first_large_datagram_arrives_through_a_router_that_fragments() {
    on_host(|dir| {
        let swarm = site(dir, [1500, 1400]);
        let [wide, narrow] = containers(&swarm);
        std::fs::write("/proc/sys/net/ipv4/ip_forward", "1").unwrap();
        shell("ip route add 192.0.2.2/32 dev sw0 mtu 1400");
        swarm.nodes[0]
            .host
            .run(|| shell("ip route add 192.0.2.2/32 via 192.0.2.100"));
        for (from, to, address) in [
            (&wide, &narrow, "10.0.1.4:7"),
            (&narrow, &wide, "10.0.1.3:7"),
        ] {
            let receiver = to.run(|| UdpSocket::bind("0.0.0.0:7").unwrap());
            receiver.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
            let sender = from.run(|| UdpSocket::bind("0.0.0.0:0").unwrap());
            sender.send_to(&[0; 1400], address).unwrap();
            assert_eq!(receiver.recv(&mut [0; 2000]).expect(address), 1400);
        }
    });
}
