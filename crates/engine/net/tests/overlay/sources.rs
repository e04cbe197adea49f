//! Which hosts may send VXLAN packets into a network.

use std::path::Path;

use skep_objects::skep_v1::{EndpointsMessage, NetworkEndpoints, NodeEndpoint};

use super::*;

/// An address of the second host that is not in the tables.
const OTHER_ADDRESS: &str = "192.0.2.77";

/// Has the second node send its packets from [`OTHER_ADDRESS`].
fn send_from_other_address(swarm: &Swarm) {
    let node = &swarm.nodes[1];
    let add = format!("ip addr add {OTHER_ADDRESS}/24 dev eth0");
    node.host.run(|| shell(&add));
    let place = SwarmSpec {
        node_id: node.id.clone(),
        data_path_addr: OTHER_ADDRESS.parse().unwrap(),
        data_path_port: 4789,
    };
    node.net.set_swarm(Some(place)).unwrap();
}

/// Tells the first node where the packets of the second come from.
fn set_sources(swarm: &Swarm, sources: &[&str]) {
    let node = NodeEndpoint {
        node_id: swarm.nodes[1].id.clone(),
        node_addr: swarm.nodes[1].addr.clone(),
        source_addrs: sources.iter().map(|text| (*text).to_owned()).collect(),
        ..NodeEndpoint::default()
    };
    let message = EndpointsMessage {
        networks: vec![NetworkEndpoints {
            network_id: "n1".into(),
            set_nodes: vec![node],
            ..NetworkEndpoints::default()
        }],
        ..EndpointsMessage::default()
    };
    swarm.nodes[0].net.apply_endpoints(&message).unwrap();
}

/// A server on the first node, and a client on the second.
fn server_and_client(dir: &Path) -> (Swarm, Server, Namespace) {
    let (swarm, [a, b, _]) = web(dir);
    (swarm, Server::udp(&a, "0.0.0.0:80", "a"), b)
}

fn assert_answered(client: &Namespace) {
    assert_eq!(ask_udp(client, "10.0.1.3:80"), "a 10.0.1.4");
}

fn assert_dropped(client: &Namespace) {
    ask_udp_in_vain(client, "10.0.1.3:80");
}

fn rules(swarm: &Swarm) -> String {
    swarm.nodes[0].host.run(|| shell("nft list ruleset"))
}

#[test]
fn vxlan_is_accepted_only_from_the_addresses_of_nodes() {
    on_host(|dir| {
        let (swarm, _server, client) = server_and_client(dir);
        assert_answered(&client);
        send_from_other_address(&swarm);
        assert_dropped(&client);
        set_sources(&swarm, &["192.0.2.2", OTHER_ADDRESS]);
        assert_answered(&client);
        set_sources(&swarm, &["192.0.2.2"]);
        assert_dropped(&client);

        swarm.nodes[0].host.run(|| shell("nft flush ruleset"));
        assert!(soon(&true, || rules(&swarm).contains("skep-h1-vxlan")));
        assert_dropped(&client);

        // An earlier release does not say where its packets come from.
        set_sources(&swarm, &[]);
        assert_answered(&client);
    });
}

#[test]
fn a_restarted_daemon_keeps_the_vxlan_filter_until_it_knows_all_networks() {
    on_host(|dir| {
        let (mut swarm, _server, client) = server_and_client(dir);
        // The worst case: no manager answers, and the stored tables are lost.
        std::fs::remove_file(dir.join("h1/endpoints")).unwrap();
        swarm.restart(0, dir);
        swarm.ensure(&overlay("n2", "10.0.2.0/24", 4098));
        swarm.container(0, "d", &[("n2", &["10.0.2.3/24"])]);
        assert_answered(&client);
        send_from_other_address(&swarm);
        assert_dropped(&client);
        swarm.nodes[0].net.sweep().unwrap();
        let rules = rules(&swarm);
        assert!(rules.contains("1002") && !rules.contains("1001"), "{rules}");
    });
}

#[test]
fn the_vxlan_of_another_daemon_on_the_host_is_not_filtered() {
    on_host(|dir| {
        let (swarm, _server, client) = server_and_client(dir);
        // It belongs to another swarm, has one network of its own, and does not get the VNI of the other.
        let second = open_in(&swarm.nodes[0].host, dir, "second");
        let place = SwarmSpec {
            node_id: "other".into(),
            data_path_addr: "192.0.2.1".parse().unwrap(),
            data_path_port: 4789,
        };
        second.set_swarm(Some(place)).unwrap();
        for (id, vni) in [("own", 5000), ("taken", 4097)] {
            let network = overlay(id, "10.0.1.0/24", vni);
            second.ensure_overlay(&network).unwrap();
            second.create_netns(id).unwrap();
            let mut endpoint = skep_net::EndpointSpec::new(id, id, id);
            endpoint.addresses = vec!["10.0.1.9/24".parse().unwrap()];
            second.attach(&endpoint).unwrap();
        }
        assert!(rules(&swarm).contains("skep-second-vxlan"));
        assert_answered(&client);
    });
}

#[test]
fn a_node_behind_nat_accepts_vxlan_from_its_router_and_reports_its_own_addresses() {
    on_host(|dir| {
        let (swarm, _server, client) = server_and_client(dir);
        let node = &swarm.nodes[0];
        let route = format!("ip route add default via {OTHER_ADDRESS}");
        node.host.run(|| shell(&route));
        send_from_other_address(&swarm);
        let public = "198.51.100.1".parse().unwrap();
        let place = SwarmSpec {
            node_id: node.id.clone(),
            data_path_addr: public,
            data_path_port: 4789,
        };
        node.net.set_swarm(Some(place)).unwrap();
        assert_answered(&client);

        let own = node.addr.parse().unwrap();
        let sources = |address| node.host.run(|| skep_net::source_addresses(address));
        assert_eq!(sources(public).unwrap(), [public, own].into());
        assert_eq!(sources(own).unwrap(), [own].into());
    });
}
