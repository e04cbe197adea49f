//! The ingress subnet is also in use behind the hosts' default route.

use rustix::thread::{Uid, set_thread_res_uid};
use skep_net::PROXY_UID;

use super::*;

/// Makes the client the hosts' router, with these addresses of the ingress subnet.
fn route_by_client(m: &Mesh, addresses: &[&str]) {
    m.client.run(|| crate::support::address("lo", addresses));
    for node in &m.swarm.nodes {
        node.host
            .run(|| shell("ip route add default via 192.0.2.50"));
    }
}

/// A connection from a socket of this user.
fn connect_as(host: &Namespace, uid: u32, to: &str) -> TcpStream {
    host.run(|| {
        let uid = Uid::from_raw(uid);
        set_thread_res_uid(uid, uid, uid).unwrap();
        TcpStream::connect_timeout(&to.parse().unwrap(), ANSWER_TIMEOUT).unwrap()
    })
}

fn answer(mut stream: TcpStream) -> String {
    stream.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    text
}

fn set_reverse_path_filter(m: &Mesh, mode: &str) {
    for node in &m.swarm.nodes {
        let file = "/proc/sys/net/ipv4/conf/all/rp_filter";
        node.host.run(|| std::fs::write(file, mode).unwrap());
    }
}

#[test]
fn hosts_and_other_machines_in_the_ingress_subnet_reach_each_other() {
    on_host(|dir| {
        let m = mesh(dir);
        set_reverse_path_filter(&m, "1");
        // A free address, the first node's, and a task's.
        let others = ["10.0.0.50", "10.0.0.2", "10.0.0.11"];
        route_by_client(&m, &["10.0.0.50/32", "10.0.0.2/32", "10.0.0.11/32"]);
        let host = &m.swarm.nodes[0].host;
        let shown = host.run(|| shell("ip -4 address") + &shell("ip route"));
        assert!(!shown.contains("10.0.0."), "{shown}");
        let _outside = Server::tcp(&m.client, "0.0.0.0:8080", "outside");
        let _ssh = Server::tcp(host, "0.0.0.0:22", "ssh");
        for other in others {
            assert_eq!(ask(host, &format!("{other}:8080")), "outside 192.0.2.1");
            let source = format!("ip route replace 192.0.2.1 dev eth0 src {other}");
            m.client.run(|| shell(&source));
            assert_eq!(ask(&m.client, "192.0.2.1:22"), format!("ssh {other}"));
        }
        m.client
            .run(|| shell("ip route replace 192.0.2.1 dev eth0 src 10.0.0.50"));
        assert_eq!(
            some(6, || ask(&m.client, "192.0.2.1:8080")),
            from("10.0.0.50")
        );
        assert_eq!(some(6, || ask(host, "127.0.0.1:8080")), from("10.0.0.2"));
        assert_eq!(
            answer(connect_as(host, PROXY_UID, "10.0.0.11:80")),
            "t0 10.0.0.2"
        );
    });
}

#[test]
fn the_mesh_needs_no_default_route_with_any_reverse_path_filter() {
    on_host(|dir| {
        let m = mesh(dir);
        let host = &m.swarm.nodes[0].host;
        for mode in ["0", "1", "2"] {
            set_reverse_path_filter(&m, mode);
            assert_eq!(
                some(4, || ask(&m.client, "192.0.2.1:8080")),
                from("192.0.2.50")
            );
            assert_eq!(some(4, || ask(host, "127.0.0.1:8080")), from("10.0.0.2"));
            assert_eq!(
                answer(connect_as(host, PROXY_UID, "10.0.0.12:80")),
                "t1 10.0.0.2"
            );
        }
    });
}
