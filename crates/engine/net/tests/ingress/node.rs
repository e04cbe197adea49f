//! What the mesh leaves to its host, and what it survives there.

use super::*;

#[test]
fn a_flush_of_a_node_s_rules_is_undone_at_once() {
    on_host(|dir| {
        let m = mesh(dir);
        let node = &m.swarm.nodes[2];
        let before = node.host.run(ruleset);
        node.host.run(|| shell("nft flush ruleset"));
        assert_eq!(soon(&before, || node.host.run(ruleset)), before);
        let address = "192.0.2.3:8080";
        assert_eq!(some(8, || ask(&m.client, address)), from("192.0.2.50"));
        assert_eq!(some(8, || ask_udp(&m.client, address)), from("192.0.2.50"));
        // A change that comes before is no worse off.
        node.host.run(|| shell("nft flush ruleset"));
        m.swarm.apply();
        assert_eq!(soon(&before, || node.host.run(ruleset)), before);
        drop(m.servers);
    });
}

#[test]
fn a_restarted_daemon_serves_on_without_a_gap() {
    on_host(|dir| {
        let mut m = mesh(dir);
        let node = &mut m.swarm.nodes[0];
        node.net = open_in(&node.host, dir, "h1");
        let serves = |m: &Mesh| {
            assert_eq!(
                some(6, || ask(&m.client, "192.0.2.1:8080")),
                from("192.0.2.50")
            );
        };
        serves(&m);
        let swarm = SwarmSpec {
            node_id: "node1".into(),
            data_path_addr: "192.0.2.1".parse().unwrap(),
            data_path_port: 4789,
        };
        m.swarm.nodes[0].net.set_swarm(Some(swarm)).unwrap();
        m.swarm.nodes[0]
            .net
            .ensure_overlay(&ingress_network())
            .unwrap();
        join_ingress(&m.swarm, 0);
        serves(&m);
        task(&m.swarm, 0, "t0", 11);
        serves(&m);
        m.swarm.apply();
        m.swarm.nodes[0].net.sweep().unwrap();
        serves(&m);
        assert_eq!(m.swarm.nodes[0].net.warnings(), [].into());
    });
}

#[test]
fn a_forward_policy_of_drop_does_not_stop_the_mesh() {
    on_host(|dir| {
        let m = mesh(dir);
        let node = &m.swarm.nodes[2];
        node.host.run(|| {
            shell("nft add table ip filter");
            shell("nft add chain ip filter FORWARD { type filter hook forward priority 0 ; policy drop ; }");
        });
        join_ingress(&m.swarm, 2);
        // Ensured again with nothing changed: the host's firewall is looked at all the same.
        assert_eq!(
            some(6, || ask(&m.client, "192.0.2.3:8080")),
            from("192.0.2.50")
        );
    });
}

#[test]
fn leaving_the_swarm_leaves_nothing() {
    on_host(|dir| {
        let mut m = mesh(dir);
        m.swarm.remove_task("ing", "t0");
        m.swarm.apply();
        let node = &m.swarm.nodes[0];
        node.net.remove_netns("t0").unwrap();
        node.net.set_swarm(None).unwrap();
        node.net.remove_bridge("gw").unwrap();
        node.net.sweep().unwrap();
        let rules = node.host.run(|| shell("nft list ruleset"));
        assert!(
            !rules.contains("8080") && !rules.contains("ingress"),
            "{rules}"
        );
        assert_eq!(node.host.run(|| shell("ip -o link")).lines().count(), 2);
        assert_eq!(node.host.run(|| shell("ip rule")).lines().count(), 3);
        ask_in_vain(&m.client, "192.0.2.1:8080");
        assert_eq!(
            ask(&m.client, "192.0.2.2:8080").split(' ').nth(1),
            Some("192.0.2.50")
        );
    });
}

#[test]
fn a_busy_port_of_the_host_is_reported_until_it_is_free() {
    on_host(|dir| {
        let mut m = mesh(dir);
        let host = &m.swarm.nodes[0].host;
        let listener = host.run(|| TcpListener::bind("0.0.0.0:9090").unwrap());
        let web = m.swarm.service("ing", "web", &["10.0.0.5"]);
        web.ports = vec![port(Protocol::Tcp, 9090, 80)];
        m.swarm.apply();
        let busy = Warning::IngressPortBusy {
            port: "tcp/9090".into(),
        };
        assert_eq!(m.swarm.nodes[0].net.warnings(), [busy].into());
        assert_eq!(m.swarm.nodes[1].net.warnings(), [].into());
        drop(listener);
        let warnings = || m.swarm.nodes[0].net.warnings();
        assert_eq!(soon(&[].into(), warnings), [].into());
    });
}

#[test]
fn a_node_that_failed_to_join_the_ingress_network_tries_again() {
    on_host(|dir| {
        let swarm = Swarm::new(dir, 1);
        swarm.ensure(&ingress_network());
        let node = &swarm.nodes[0];
        let pin = node.net.netns_path("ov-ing");
        std::fs::create_dir(&pin).unwrap();
        let spec = IngressSpec {
            network_id: "ing".into(),
            node_addresses: vec!["10.0.0.2/24".parse().unwrap()],
        };
        node.net.ensure_ingress(&spec).unwrap_err();
        std::fs::remove_dir(&pin).unwrap();
        let has_joined = || node.host.run(|| shell("ip link")).contains("ing-h1");
        assert!(soon(&true, has_joined));
    });
}

#[test]
fn the_node_itself_is_answered_on_its_loopback() {
    on_host(|dir| {
        let m = mesh(dir);
        for (n, node) in m.swarm.nodes.iter().enumerate() {
            let expect = from(&format!("10.0.0.{}", n + 2));
            assert_eq!(some(6, || ask(&node.host, "127.0.0.1:8080")), expect);
            assert_eq!(some(6, || ask_udp(&node.host, "127.0.0.1:8080")), expect);
            let address = format!("{}:8080", node.addr);
            assert_eq!(some(6, || ask(&node.host, &address)), expect);
        }
    });
}

#[test]
fn a_saved_ruleset_loads_again() {
    on_host(|dir| {
        let m = mesh(dir);
        // The sets that rules fill have elements then.
        ask_udp(&m.client, "192.0.2.1:8080");
        save_and_load(&m.swarm.nodes[0].host, dir);
    });
}
