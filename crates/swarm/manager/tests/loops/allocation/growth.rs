//! Tests of networks that get further subnets.

use skep_objects::CAPABILITIES_LABEL;
use skep_objects::swarmkit::{EndpointSpec, PortConfig};

use super::*;

fn subnets(sim: &Sim, network: &str) -> Vec<String> {
    let ipam = sim.view().network(network).unwrap().ipam.clone().unwrap();
    let subnets = ipam.configs.into_iter().map(|it| it.subnet);
    subnets.filter(|it| !it.contains(':')).collect()
}

fn published(number: u32, replicas: u64) -> Service {
    let mut service = attached(&format!("s{number}"), replicas, "back");
    service.spec.as_mut().unwrap().endpoint = Some(EndpointSpec {
        ports: vec![PortConfig {
            target_port: 80,
            published_port: 20_000 + number,
            ..Default::default()
        }],
        ..Default::default()
    });
    service
}

#[test]
fn default_networks_hold_300_nodes_and_10_000_published_tasks() {
    let mut sim = Sim::new(300);
    sim.write(|tx| tx.create_network(network("back", "")));
    for number in 0..10 {
        sim.write(|tx| tx.create_service(published(number, 1000)));
        if number % 4 == 0 {
            sim.settle();
            sim.change_leader();
        }
    }
    sim.settle();
    let running = (0..10).map(|number| sim.count_running(&format!("s{number}")));
    assert_eq!(running.sum::<usize>(), 10_000);
    let mut all = BTreeSet::new();
    for network in ["ingress", "back"] {
        let taken = addresses(&sim, network).into_iter();
        all.extend(taken.filter(|it| !it.contains(':')));
        let subnets = subnets(&sim, network);
        let prefixes: Vec<_> = subnets.iter().map(|it| &it[it.len() - 2..]).collect();
        assert_eq!(prefixes, ["24", "22", "20", "18"]);
    }
    assert_eq!(all.len(), 2 * (300 + 10 + 10_000));
}

#[test]
fn a_network_grows_only_when_every_node_supports_it() {
    let mut sim = Sim::new(2);
    let node = sim.view().nodes().next().unwrap().id.clone();
    let describe = |sim: &Sim, labels: &[&str]| {
        let labels = labels
            .iter()
            .map(|it| ((*it).to_owned(), "encryption".to_owned()));
        sim.write(|tx| {
            tx.edit_node(&node, |node| {
                let description = node.description.get_or_insert_default();
                description.engine.get_or_insert_default().labels = labels.collect();
            })
        });
    };
    describe(&sim, &[]);
    sim.write(|tx| tx.create_network(network("back", "")));
    sim.write(|tx| tx.create_service(attached("a", 300, "back")));
    sim.settle();
    assert_eq!(subnets(&sim, "back"), ["10.0.1.0/24"]);
    assert!(sim.count_running("a") < 254);
    describe(&sim, &[CAPABILITIES_LABEL]);
    sim.settle();
    assert_eq!(subnets(&sim, "back"), ["10.0.1.0/24", "10.255.252.0/22"]);
    assert_eq!(sim.count_running("a"), 300);
    assert!(
        sim.live("a")
            .iter()
            .all(|it| it.status.as_ref().unwrap().err.is_empty())
    );
}
