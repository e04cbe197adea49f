//! What a daemon finds when it starts, and what it leaves when it goes.

use super::*;

#[test]
fn a_restarted_daemon_adopts_what_is_there_and_sweeps_the_rest() {
    on_host(|dir| {
        let client = Namespace::new();
        client.cable("eth0", &["192.0.2.1/24"], &["192.0.2.9/24"]);
        let spec = bridge("n1", "docker0", &["172.17.0.1/16"]);
        let first = open(dir, "ta");
        first.ensure_bridge(&spec).unwrap();
        first
            .ensure_bridge(&bridge("n2", "br-gone", &["172.18.0.1/16"]))
            .unwrap();
        let a = container(&first, "a", "n1", "172.17.0.2/16", "172.17.0.1");
        container(&first, "gone", "n1", "172.17.0.3/16", "172.17.0.1");
        let _server = Server::tcp(&a, "0.0.0.0:80", "a");
        publish(&first, "a", "", 8080, Protocol::Tcp, &["172.17.0.2"]);
        publish(&first, "gone", "", 8081, Protocol::Tcp, &["172.17.0.3"]);
        drop(first);
        // As one that was killed before it had marked its bridge.
        shell("ip link add new-ta type bridge");

        let second = open(dir, "ta");
        assert_eq!(ask(&client, "192.0.2.1:8080"), "a 192.0.2.9");
        second.ensure_bridge(&spec).unwrap();
        assert_eq!(ask(&client, "192.0.2.1:8080"), "a 192.0.2.9");
        let index = a.run(|| shell("ip -o link show eth0"));
        container(&second, "a", "n1", "172.17.0.2/16", "172.17.0.1");
        publish(&second, "a", "", 8080, Protocol::Tcp, &["172.17.0.2"]);
        second.sweep().unwrap();
        assert_eq!(index, a.run(|| shell("ip -o link show eth0")));
        assert_eq!(ask(&client, "192.0.2.1:8080"), "a 192.0.2.9");
        assert!(!second.netns_path("gone").exists());
        let links = shell("ip link");
        assert!(
            !links.contains("br-gone")
                && !links.contains("new-ta")
                && links.matches("veth").count() == 1,
            "{links}"
        );
        let rules = shell("nft list ruleset");
        assert!(
            !rules.contains("8081") && !rules.contains("br-gone"),
            "{rules}"
        );
    });
}

#[test]
fn a_port_of_an_earlier_run_does_not_lead_to_the_next_container_with_its_address() {
    on_host(|dir| {
        let client = Namespace::new();
        client.cable("eth0", &["192.0.2.1/24"], &["192.0.2.9/24"]);
        let spec = bridge("n1", "docker0", &["172.17.0.1/16"]);
        let first = open(dir, "tn");
        first.ensure_bridge(&spec).unwrap();
        let a = container(&first, "a", "n1", "172.17.0.2/16", "172.17.0.1");
        publish(&first, "a", "", 8080, Protocol::Tcp, &["172.17.0.2"]);
        publish(&first, "gone", "", 8081, Protocol::Tcp, &["172.17.0.3"]);
        drop(first);

        let second = open(dir, "tn");
        second.ensure_bridge(&spec).unwrap();
        container(&second, "a", "n1", "172.17.0.2/16", "172.17.0.1");
        let next = container(&second, "next", "n1", "172.17.0.3/16", "172.17.0.1");
        let _servers =
            [(&a, "a"), (&next, "next")].map(|(at, name)| Server::tcp(at, "0.0.0.0:80", name));
        ask_refused(&client, "192.0.2.1:8081");
        assert_eq!(ask(&client, "192.0.2.1:8080"), "a 192.0.2.9");
    });
}

#[test]
fn a_sweep_spares_what_is_being_made() {
    on_host(|dir| {
        let net = open(dir, "ts");
        let is_over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_over.load(Relaxed) {
                    net.sweep().unwrap();
                }
            });
            let made: Vec<_> = (0..40).map(|n| net.create_netns(&n.to_string())).collect();
            is_over.store(true, Relaxed);
            assert!(made.iter().all(Result::is_ok), "{made:?}");
        });
    });
}

#[test]
fn nothing_remains_after_destroy() {
    on_host(|dir| {
        // A new namespace forwards if this machine does.
        std::fs::write("/proc/sys/net/ipv4/ip_forward", "0").unwrap();
        let links = shell("ip -o link");
        let net = open(dir, "tb");
        net.ensure_bridge(&bridge("n1", "docker0", &["172.17.0.1/16"]))
            .unwrap();
        container(&net, "a", "n1", "172.17.0.2/16", "172.17.0.1");
        publish(&net, "a", "", 8080, Protocol::Tcp, &["172.17.0.2"]);
        net.destroy().unwrap();
        assert_eq!(shell("nft list ruleset"), "");
        let forwards = std::fs::read_to_string("/proc/sys/net/ipv4/ip_forward");
        assert_eq!(forwards.unwrap(), "0\n");
        assert_eq!(shell("ip -o link"), links);
        assert!(!net.netns_path("a").exists());
    });
}

#[test]
fn daemons_sharing_a_host_do_not_disturb_each_other() {
    on_host(|dir| {
        let (one, two) = (open(dir, "one"), open(dir, "two"));
        one.ensure_bridge(&bridge("n1", "docker0", &["172.17.0.1/16"]))
            .unwrap();
        let refused = two.ensure_bridge(&bridge("n1", "docker0", &["172.17.0.1/16"]));
        assert!(matches!(refused, Err(NetError::ForeignInterface { .. })));
        two.ensure_bridge(&bridge("n1", "docker1", &["172.20.0.1/16"]))
            .unwrap();
        let a = container(&one, "a", "n1", "172.17.0.2/16", "172.17.0.1");
        let b = container(&two, "a", "n1", "172.20.0.2/16", "172.20.0.1");
        let _a = Server::tcp(&a, "0.0.0.0:80", "a");
        let _b = Server::tcp(&b, "0.0.0.0:80", "b");
        publish(&one, "a", "", 8080, Protocol::Tcp, &["172.17.0.2"]);
        let taken = try_publish(&two, "a", "", 8080, Protocol::Tcp, &["172.20.0.2"]);
        assert!(matches!(taken, Err(NetError::PortInUse { .. })));
        publish(&two, "a", "", 8081, Protocol::Tcp, &["172.20.0.2"]);
        one.sweep().unwrap();
        let host = Namespace::current();
        assert_eq!(ask(&host, "127.0.0.1:8080"), "a 172.17.0.1");
        assert_eq!(ask(&host, "127.0.0.1:8081"), "b 172.20.0.1");
        one.destroy().unwrap();
        assert_eq!(ask(&host, "127.0.0.1:8081"), "b 172.20.0.1");
    });
}
