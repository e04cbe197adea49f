//! Daemons beside each other on a host, and one after the other.

use super::*;

#[test]
fn a_taken_data_path_port_costs_cross_host_traffic_only() {
    on_host(|dir| {
        let swarm = Swarm::new(dir, 1);
        let host = &swarm.nodes[0].host;
        let taken = host.run(|| UdpSocket::bind("0.0.0.0:4789").unwrap());
        swarm.ensure(&overlay("n1", "10.0.1.0/24", 4097));
        let a = swarm.container(0, "a", &[("n1", &["10.0.1.3/24"])]);
        let b = swarm.container(0, "b", &[("n1", &["10.0.1.4/24"])]);
        let _a = Server::tcp(&a, "0.0.0.0:80", "a");
        assert_eq!(ask(&b, "10.0.1.3:80"), "a 10.0.1.4");
        let net = &swarm.nodes[0].net;
        assert_eq!(
            net.warnings(),
            [Warning::DataPathPortTaken { port: 4789 }].into()
        );
        drop(taken);
        assert_eq!(soon(&[].into(), || net.warnings()), [].into());
    });
}

#[test]
fn a_warning_ends_with_its_network() {
    on_host(|dir| {
        let swarm = Swarm::new(dir, 1);
        let node = &swarm.nodes[0];
        let _taken = node.host.run(|| UdpSocket::bind("0.0.0.0:4789").unwrap());
        swarm.ensure(&overlay("n1", "10.0.1.0/24", 4097));
        swarm.container(0, "a", &[("n1", &["10.0.1.3/24"])]);
        assert_eq!(node.net.warnings().len(), 1);
        node.net.remove_netns("a").unwrap();
        assert_eq!(node.net.warnings(), [].into());
    });
}

#[test]
fn a_network_reaches_other_hosts_once_its_vxlan_id_is_free() {
    on_host(|dir| {
        let mut swarm = Swarm::new(dir, 2);
        let host = &swarm.nodes[0].host;
        host.run(|| shell("ip link add other type vxlan id 4097 dstport 4789 noudpcsum"));
        swarm.ensure(&overlay("n1", "10.0.1.0/24", 4097));
        swarm.task("n1", "", "a", 0, &["10.0.1.3"]);
        swarm.task("n1", "", "b", 1, &["10.0.1.4"]);
        let a = swarm.container(0, "a", &[("n1", &["10.0.1.3/24"])]);
        let b = swarm.container(1, "b", &[("n1", &["10.0.1.4/24"])]);
        let _b = Server::tcp(&b, "0.0.0.0:80", "b");
        swarm.apply();
        let node = &swarm.nodes[0];
        assert_eq!(node.net.warnings().len(), 1);
        node.host.run(|| shell("ip link del other"));
        assert_eq!(soon(&[].into(), || node.net.warnings()), [].into());
        assert_eq!(ask(&a, "10.0.1.4:80"), "b 10.0.1.3");
    });
}

#[test]
fn a_second_daemon_on_a_host_works_locally_and_says_so() {
    on_host(|dir| {
        let swarm = Swarm::new(dir, 1);
        let second = open_in(&swarm.nodes[0].host, dir, "second");
        second
            .set_swarm(Some(SwarmSpec {
                node_id: "other".into(),
                data_path_addr: "192.0.2.1".parse().unwrap(),
                data_path_port: 4789,
            }))
            .unwrap();
        let spec = overlay("n1", "10.0.1.0/24", 4097);
        swarm.ensure(&spec);
        second.ensure_overlay(&spec).unwrap();
        swarm.container(0, "a", &[("n1", &["10.0.1.3/24"])]);
        let path = second.create_netns("b").unwrap();
        let mut endpoint = skep_net::EndpointSpec::new("b", "n1", "b");
        endpoint.addresses = vec!["10.0.1.4/24".parse().unwrap()];
        second.attach(&endpoint).unwrap();
        assert!(
            Namespace::at(&path)
                .run(|| shell("ip addr show eth0"))
                .contains("10.0.1.4")
        );
        let taken = Warning::VniTaken {
            network_id: "n1".into(),
            vni: 4097,
        };
        assert_eq!(second.warnings(), [taken].into());
        assert_eq!(swarm.nodes[0].net.warnings(), [].into());
    });
}

#[test]
fn a_restarted_daemon_takes_its_overlays_over() {
    on_host(|dir| {
        let (mut swarm, [a, b, c]) = web(dir);
        let _a = Server::tcp(&a, "0.0.0.0:80", "a");
        let _b = Server::tcp(&b, "0.0.0.0:80", "b");
        let node = &mut swarm.nodes[0];
        // The same instance again on the same directory.
        node.net = open_in(&node.host, dir, "h1");
        assert_eq!(tally(4, || ask(&c, "10.0.1.2:80")).len(), 2);
        let net = &node.net;
        net.set_swarm(Some(SwarmSpec {
            node_id: "node1".into(),
            data_path_addr: "192.0.2.1".parse().unwrap(),
            data_path_port: 4789,
        }))
        .unwrap();
        net.ensure_overlay(&overlay("n1", "10.0.1.0/24", 4097))
            .unwrap();
        swarm.container(0, "a", &[("n1", &["10.0.1.3/24"])]);
        swarm.container(0, "c", &[("n1", &["10.0.1.5/24"])]);
        swarm.apply();
        swarm.nodes[0].net.sweep().unwrap();
        assert_eq!(tally(4, || ask(&c, "10.0.1.2:80")).len(), 2);
        assert_eq!(swarm.nodes[0].net.warnings(), [].into());
        swarm.remove_task("n1", "b");
        swarm.apply();
        assert_eq!(tally(4, || ask(&c, "10.0.1.2:80")).len(), 1);
    });
}

#[test]
fn a_daemon_in_a_new_mount_namespace_takes_its_namespaces_over() {
    on_host(|dir| {
        let mut swarm = Swarm::new(dir, 2);
        let spec = overlay("n1", "10.0.1.0/24", 4097);
        swarm.ensure(&spec);
        swarm.task("n1", "", "a", 0, &["10.0.1.3"]);
        swarm.task("n1", "", "b", 1, &["10.0.1.4"]);
        let attach_a = |swarm: &Swarm| swarm.container(0, "a", &[("n1", &["10.0.1.3/24"])]);
        let (a, mut shim) = in_own_mounts(|| attach_a(&swarm));
        let b = swarm.container(1, "b", &[("n1", &["10.0.1.4/24"])]);
        let _b = Server::tcp(&b, "0.0.0.0:80", "b");

        swarm.restart(0, dir);
        swarm.ensure(&spec);
        attach_a(&swarm);
        assert_eq!(swarm.nodes[0].net.warnings(), [].into());
        shim.wait().unwrap();
        swarm.apply();
        assert_eq!(ask(&a, "10.0.1.4:80"), "b 10.0.1.3");
    });
}
