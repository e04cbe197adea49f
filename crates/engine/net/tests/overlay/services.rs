//! Service addresses: which task gets a connection.

use super::*;

#[test]
fn a_service_address_is_balanced_over_all_tasks() {
    on_host(|dir| {
        let (_swarm, [a, b, c]) = web(dir);
        let _servers = [
            Server::tcp(&a, "0.0.0.0:80", "a"),
            Server::tcp(&b, "0.0.0.0:80", "b"),
            Server::udp(&a, "0.0.0.0:80", "a"),
            Server::udp(&b, "0.0.0.0:80", "b"),
        ];
        let even: BTreeMap<String, usize> =
            [("a 10.0.1.5".to_owned(), 10), ("b 10.0.1.5".to_owned(), 10)].into();
        assert_eq!(tally(20, || ask(&c, "10.0.1.2:80")), even);
        // The result must not depend on the source ports that the kernel would pick.
        let ephemeral_ports = "/proc/sys/net/ipv4/ip_local_port_range";
        c.run(|| std::fs::write(ephemeral_ports, "40000 40000").unwrap());
        assert_eq!(tally(20, || ask_udp(&c, "10.0.1.2:80")), even);
        // A task that is its own backend half the time.
        let hairpin = tally(20, || ask(&a, "10.0.1.2:80"));
        assert_eq!(hairpin["b 10.0.1.3"], 10, "{hairpin:?}");
        assert_eq!(hairpin.values().sum::<usize>(), 20);
        assert!(
            hairpin
                .keys()
                .all(|k| k.starts_with("a ") || k.starts_with("b ")),
            "{hairpin:?}"
        );
    });
}

#[test]
fn a_task_out_of_rotation_takes_no_new_traffic() {
    on_host(|dir| {
        let (mut swarm, [a, b, c]) = web(dir);
        let _a = Server::tcp(&a, "0.0.0.0:80", "a");
        let _b = Server::tcp(&b, "0.0.0.0:80", "b");
        swarm.set_rotation("n1", "b", false);
        swarm.apply();
        assert_eq!(tally(10, || ask(&c, "10.0.1.2:80")).len(), 1);
        // It is still reached by its own address.
        assert_eq!(ask(&c, "10.0.1.4:80"), "b 10.0.1.5");
        swarm.set_rotation("n1", "a", false);
        swarm.apply();
        ask_in_vain(&c, "10.0.1.2:80");
        swarm.set_rotation("n1", "b", true);
        swarm.apply();
        assert_eq!(ask(&c, "10.0.1.2:80"), "b 10.0.1.5");
    });
}

#[test]
fn an_active_udp_flow_leaves_a_removed_backend_at_once() {
    on_host(|dir| {
        let (mut swarm, [a, b, c]) = web(dir);
        let _a = Server::udp(&a, "0.0.0.0:80", "a");
        let _b = Server::udp(&b, "0.0.0.0:80", "b");
        let socket = c.run(|| UdpSocket::bind("0.0.0.0:0").unwrap());
        socket
            .set_read_timeout(Some(crate::support::ANSWER_TIMEOUT))
            .unwrap();
        let ask = || {
            let mut buf = [0; 64];
            socket.send_to(b"?", "10.0.1.2:80").unwrap();
            let (n, _) = socket.recv_from(&mut buf).unwrap();
            String::from_utf8_lossy(&buf[..n]).into_owned()
        };
        let first = ask();
        assert_eq!(tally(5, ask).len(), 1);
        let (gone, other) = if first.starts_with('a') {
            ("a", "b")
        } else {
            ("b", "a")
        };
        swarm.remove_task("n1", gone);
        swarm.apply();
        assert_eq!(
            tally(5, ask).into_keys().next().unwrap(),
            format!("{other} 10.0.1.5")
        );
    });
}

#[test]
fn udp_to_a_service_without_tasks_is_refused_and_finds_the_next_one() {
    on_host(|dir| {
        let (mut swarm, [a, _b, c]) = web(dir);
        let _a = Server::udp(&a, "0.0.0.0:80", "a");
        for task in ["a", "b"] {
            swarm.set_rotation("n1", task, false);
        }
        swarm.apply();
        let socket = c.run(|| UdpSocket::bind("0.0.0.0:0").unwrap());
        socket
            .set_read_timeout(Some(crate::support::ANSWER_TIMEOUT))
            .unwrap();
        socket.connect("10.0.1.2:80").unwrap();
        refused_udp(&socket);
        refused_udp(&socket);
        swarm.set_rotation("n1", "a", true);
        swarm.apply();
        let mut buf = [0; 64];
        socket.send(b"?").unwrap();
        let n = socket.recv(&mut buf).unwrap();
        assert_eq!(&buf[..n], b"a 10.0.1.5");
    });
}

#[test]
fn word_of_one_task_changes_it_alone() {
    on_host(|dir| {
        let (mut swarm, [a, b, c]) = web(dir);
        let _a = Server::tcp(&a, "0.0.0.0:80", "a");
        let _b = Server::tcp(&b, "0.0.0.0:80", "b");
        assert_eq!(tally(4, || ask(&c, "10.0.1.2:80")).len(), 2);
        swarm.set_rotation("n1", "b", false);
        swarm.tell_task("n1", "b");
        assert_eq!(tally(4, || ask(&c, "10.0.1.2:80")).len(), 1);
        swarm.set_rotation("n1", "b", true);
        swarm.tell_task("n1", "b");
        assert_eq!(tally(4, || ask(&c, "10.0.1.2:80")).len(), 2);
        for task in ["a", "b"] {
            swarm.remove_task("n1", task);
            swarm.tell_task("n1", task);
        }
        // Nobody left: refused, not waited for.
        ask_refused(&c, "10.0.1.2:80");
    });
}

/// The first services of a size have a counter each, the others are shared out by chance: either
/// way all tasks of each are found, whatever order services are asked in.
#[test]
fn many_services_of_one_size_do_not_spoil_each_other_s_turns() {
    on_host(|dir| {
        let mut swarm = Swarm::new(dir, 1);
        swarm.ensure(&overlay("n1", "10.0.1.0/24", 4097));
        let tasks: Vec<(Namespace, [Server; 1])> = (0..2)
            .map(|n| {
                let (id, ip) = (format!("t{n}"), format!("10.0.1.{}/24", 101 + n));
                let namespace = swarm.container(0, &id, &[("n1", &[&ip])]);
                let server = Server::tcp(&namespace, "0.0.0.0:80", &id);
                (namespace, [server])
            })
            .collect();
        let client = swarm.container(0, "c", &[("n1", &["10.0.1.100/24"])]);
        for n in 0..20 {
            let id = format!("s{n:02}");
            swarm.service("n1", &id, &[&format!("10.0.1.{}", n + 2)]);
            for task in 0..2 {
                let ip = format!("10.0.1.{}", 101 + task);
                swarm.task("n1", &id, &format!("{id}-{task}"), 0, &[&ip]);
            }
        }
        swarm.apply();
        for (one, other) in [
            ("10.0.1.2:80", "10.0.1.3:80"),
            ("10.0.1.20:80", "10.0.1.21:80"),
        ] {
            let (mut of_one, mut of_other) = (Vec::new(), Vec::new());
            for _ in 0..40 {
                of_one.push(ask(&client, one));
                of_other.push(ask(&client, other));
            }
            for seen in [of_one, of_other] {
                let mut seen = seen.into_iter();
                let seen = tally(40, || seen.next().unwrap());
                assert_eq!(seen["t0 10.0.1.100"], 20, "{seen:?}");
            }
        }
        drop(tasks);
    });
}
