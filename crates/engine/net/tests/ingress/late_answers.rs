//! Answers that come after the kernel's default timeouts of connection tracking, which are shortened here, or after
//! their service was removed.

use std::net::Shutdown;

use super::*;

const TIMEOUTS: [&str; 3] = [
    "udp_timeout",
    "udp_timeout_stream",
    "tcp_timeout_close_wait",
];
const LATER: Duration = Duration::from_millis(1500);

fn shorten_timeouts(namespace: &Namespace) {
    for name in TIMEOUTS {
        let path = format!("/proc/sys/net/netfilter/nf_conntrack_{name}");
        namespace.run(|| std::fs::write(path, "1").unwrap());
    }
}

/// `remove` removes the service.
fn check(client: &Namespace, to: &str, task: &Namespace, remove: impl Fn()) {
    let listener = task.run(|| TcpListener::bind("0.0.0.0:80").unwrap());
    let server = task.run(|| UdpSocket::bind("0.0.0.0:80").unwrap());
    server.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
    let socket = client.run(|| UdpSocket::bind("0.0.0.0:0").unwrap());
    socket.connect(to).unwrap();
    socket.send(b"?").unwrap();
    let (_, peer) = server.recv_from(&mut [0; 8]).unwrap();
    let mut stream = client.run(|| TcpStream::connect(to).unwrap());
    stream.shutdown(Shutdown::Write).unwrap();
    let (mut accepted, _) = listener.accept().unwrap();

    // The end of a timeout has no event.
    std::thread::sleep(LATER);
    server.send_to(b"late", peer).unwrap();
    accepted.write_all(b"late").unwrap();
    socket.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
    assert_eq!(socket.recv(&mut [0; 8]).unwrap(), 4, "{to}");
    stream.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
    stream.read_exact(&mut [0; 4]).unwrap();

    let mut stream = client.run(|| TcpStream::connect(to).unwrap());
    let (mut accepted, _) = listener.accept().unwrap();
    remove();
    stream.write_all(b"last").unwrap();
    accepted.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
    accepted.read_exact(&mut [0; 4]).expect(to);
    accepted.write_all(b"last").unwrap();
    stream.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
    stream.read_exact(&mut [0; 4]).expect(to);
}

#[test]
fn late_answers_arrive_through_the_mesh_and_a_service_address() {
    on_host(|dir| {
        let mut swarm = Swarm::new(dir, 2);
        swarm.ensure(&ingress_network());
        swarm.ensure(&overlay("n1", "10.0.1.0/24", 4097));
        (0..2).for_each(|n| join_ingress(&swarm, n));
        let ports = vec![port(Protocol::Tcp, 8080, 80), port(Protocol::Udp, 8080, 80)];
        swarm.service("ing", "web", &["10.0.0.5"]).ports = ports;
        swarm.node_addresses("ing", TASK_PREFIX);
        swarm.task("ing", "web", "t0", 0, &["10.0.0.11"]);
        swarm.service("n1", "db", &["10.0.1.2"]);
        swarm.task("n1", "db", "db", 0, &["10.0.1.3"]);
        swarm.task("n1", "", "app", 1, &["10.0.1.4"]);
        let web = task(&swarm, 0, "t0", 11);
        let db = swarm.container(0, "db", &[("n1", &["10.0.1.3/24"])]);
        let app = swarm.container(1, "app", &[("n1", &["10.0.1.4/24"])]);
        swarm.apply();
        [&web, &db, &app, &swarm.nodes[1].host]
            .into_iter()
            .for_each(shorten_timeouts);
        check(
            &swarm.client("192.0.2.50/24"),
            "192.0.2.2:8080",
            &web,
            || swarm.remove_service("ing", "web"),
        );
        check(&app, "10.0.1.2:80", &db, || {
            swarm.remove_service("n1", "db")
        });
        let marked = |swarm: &Swarm| {
            swarm.nodes[1]
                .host
                .run(|| shell("nft list set ip skep-h2-ingress published"))
        };
        assert!(marked(&swarm).contains("8080"));
        swarm.remove_task("ing", "t0");
        swarm.tell_task("ing", "t0");
        assert!(!marked(&swarm).contains("8080"));
    });
}
