//! The same port of a client may reach several nodes, one after the other or at once.

use super::*;

#[test]
fn one_client_port_may_come_by_one_node_after_another() {
    on_host(|dir| {
        let m = mesh(dir);
        let socket = m.client.run(|| UdpSocket::bind("0.0.0.0:40000").unwrap());
        socket.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
        for round in 0..12 {
            let node = format!("192.0.2.{}:8080", round % 3 + 1);
            socket.send_to(b"?", &node).unwrap();
            let mut buf = [0; 64];
            let (n, peer) = socket.recv_from(&mut buf).unwrap();
            assert!(buf[..n].ends_with(b" 192.0.2.50"));
            assert_eq!(peer.to_string(), node);
        }
    });
}

/// A connection from this port of the client.
fn connect_from(port: u16, to: &str) -> TcpStream {
    let to: SocketAddr = to.parse().unwrap();
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_reuse_address(true).unwrap();
    let own: SocketAddr = ([0, 0, 0, 0], port).into();
    socket.bind(&own.into()).unwrap();
    socket.connect_timeout(&to.into(), ANSWER_TIMEOUT).unwrap();
    socket.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
    socket.into()
}

/// How many retransmission timeouts TCP has had in this thread's network namespace.
fn tcp_timeouts() -> u64 {
    let counters = std::fs::read_to_string("/proc/thread-self/net/netstat").unwrap();
    let mut lines = counters.lines().map(|line| line.split(' '));
    let mut pairs = lines.next().unwrap().zip(lines.next().unwrap());
    pairs
        .find(|it| it.0 == "TCPTimeouts")
        .unwrap()
        .1
        .parse()
        .unwrap()
}

fn say(stream: &mut TcpStream, word: &str) -> String {
    stream.write_all(word.as_bytes()).unwrap();
    let mut buf = [0; 64];
    let n = stream.read(&mut buf).unwrap();
    String::from_utf8_lossy(&buf[..n]).into_owned()
}

#[test]
fn one_client_port_may_be_connected_by_several_nodes_at_once() {
    on_host(|dir| {
        let mut m = mesh(dir);
        m.swarm.remove_task("ing", "t1");
        m.swarm.apply();
        drop(m.servers);
        m.swarm.service("ing", "web", &["10.0.0.5"]).ports = vec![port(Protocol::Tcp, 8080, 81)];
        m.swarm.apply();
        let listener = m.tasks[0].run(|| TcpListener::bind("0.0.0.0:81"));
        let listener = listener.unwrap();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                std::thread::spawn(move || {
                    let client = stream.peer_addr().unwrap().ip();
                    let mut buf = [0; 64];
                    while let Ok(n @ 1..) = stream.read(&mut buf) {
                        let word = String::from_utf8_lossy(&buf[..n]).into_owned();
                        let _ = stream.write_all(format!("{word} {client}").as_bytes());
                    }
                });
            }
        });
        m.client.run(|| {
            let node = |n: usize| format!("192.0.2.{}:8080", n + 1);
            let mut open: Vec<_> = (0..3).map(|n| connect_from(40001, &node(n))).collect();
            for word in ["one", "two"] {
                for stream in &mut open {
                    assert_eq!(say(stream, word), format!("{word} 192.0.2.50"));
                }
            }
        });
    });
}

#[test]
fn a_client_port_is_not_slow_to_come_by_another_node() {
    on_host(|dir| {
        let mut m = mesh(dir);
        m.swarm.remove_task("ing", "t1");
        m.swarm.apply();
        m.client.run(|| {
            // The task ends each connection first, and remembers it for a minute.
            for n in [1, 2, 3, 2, 1] {
                let mut stream = connect_from(40002, &format!("192.0.2.{n}:8080"));
                let mut text = String::new();
                stream.read_to_string(&mut text).unwrap();
                assert_eq!(text, "t0 192.0.2.50");
                // A first packet that is misunderstood is sent again after a second.
                assert_eq!(tcp_timeouts(), 0, "through node {n}");
            }
        });
    });
}
