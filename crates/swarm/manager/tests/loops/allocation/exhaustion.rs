//! Networks that run out of addresses. `SKEP_SEED=n` repeats one random run.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use skep_objects::swarmkit::{EndpointSpec, NetworkAttachmentConfig, PortConfig};

use super::{addresses, attached, network};
use crate::loops::sim::{Sim, node, service};

const NETWORKS: [&str; 3] = ["a", "b", "c"];

#[test]
fn a_freed_address_goes_to_a_waiting_task_before_a_waiting_service() {
    let mut sim = Sim::new(1);
    sim.write(|tx| tx.create_network(network("a", "10.60.0.0/29")));
    for (name, replicas) in [("gone", 0), ("tasks", 6), ("late", 0)] {
        sim.write(|tx| tx.create_service(attached(name, replicas, "a")));
        sim.settle();
    }
    sim.write(|tx| tx.create_service(attached("silent", 1, "a")));
    sim.settle();
    let view = sim.view();
    let task = view.tasks_by_service("silent").next().unwrap();
    let error = &task.status.as_ref().unwrap().err;
    let expected = "network a is full: no available IP addresses";
    assert!(error.starts_with(expected), "{error}");
    sim.write(|tx| tx.remove_service("silent"));
    sim.write(|tx| tx.remove_service("gone"));
    sim.settle();
    assert_eq!(sim.count_running("tasks"), 4);
    assert!(sim.view().service("late").unwrap().endpoint.is_none());
    sim.write(|tx| tx.remove_service("tasks"));
    sim.advance(Duration::from_secs(2));
    assert!(sim.view().service("late").unwrap().endpoint.is_some());
}

#[test]
fn a_task_names_the_network_that_has_no_subnet() {
    let mut sim = Sim::new(1);
    sim.write(|tx| tx.create_network(network("a", "10.60.0.0/29")));
    sim.settle();
    let mut overlapping = network("b", "10.60.0.0/29");
    overlapping
        .spec
        .as_mut()
        .unwrap()
        .annotations
        .as_mut()
        .unwrap()
        .name = "backend".into();
    sim.write(|tx| tx.create_network(overlapping));
    sim.write(|tx| tx.create_service(attached("web", 1, "b")));
    sim.settle();
    let view = sim.view();
    let task = view.tasks_by_service("web").next().unwrap();
    let error = &task.status.as_ref().unwrap().err;
    assert!(
        error.contains("network backend is not allocated"),
        "{error}"
    );
}

#[test]
fn a_node_gets_a_freed_ingress_address_before_waiting_services() {
    let mut sim = Sim::new(1);
    // A dockerd keeps the network from growing.
    let mut dockerd = node("dockerd");
    dockerd.description.get_or_insert_default().engine = Some(Default::default());
    sim.write(|tx| tx.create_node(dockerd));
    sim.settle();
    for number in 0..300 {
        let mut service = service(&format!("s{number:03}"), "nginx", 0);
        let port = PortConfig {
            target_port: 80,
            ..Default::default()
        };
        let endpoint = EndpointSpec {
            ports: vec![port],
            ..Default::default()
        };
        service.spec.as_mut().unwrap().endpoint = Some(endpoint);
        sim.write(|tx| tx.create_service(service));
    }
    sim.settle();
    sim.write(|tx| tx.create_node(node("late")));
    sim.settle();
    assert!(sim.view().node("late").unwrap().attachments.is_empty());
    sim.write(|tx| tx.remove_service("s000"));
    sim.settle();
    assert_eq!(sim.view().node("late").unwrap().attachments.len(), 1);
}

#[test]
fn the_allocator_settles_and_wastes_no_address_whatever_is_created_and_removed() {
    let seed = std::env::var("SKEP_SEED").ok();
    let seed = seed.and_then(|seed| seed.parse().ok());
    for seed in seed.map_or(0..25, |seed: u64| seed..seed + 1) {
        eprintln!("SKEP_SEED={seed}");
        run(&mut StdRng::seed_from_u64(seed));
    }
}

fn run(rng: &mut StdRng) {
    let mut sim = Sim::new(2);
    for (at, id) in NETWORKS.into_iter().enumerate() {
        sim.write(|tx| tx.create_network(network(id, &format!("10.60.{at}.0/28"))));
    }
    for _ in 0..30 {
        let name = format!("s{}", rng.random_range(0..8));
        if sim.view().service(&name).is_some() {
            sim.write(|tx| tx.remove_service(&name));
        } else {
            let mut ids = NETWORKS;
            ids.shuffle(rng);
            let mut service = attached(&name, rng.random_range(0..7), ids[0]);
            let task = service.spec.as_mut().unwrap().task.as_mut().unwrap();
            let more = ids[1..rng.random_range(1..=3)].iter();
            task.networks
                .extend(more.map(|id| NetworkAttachmentConfig::with_target(*id)));
            sim.write(|tx| tx.create_service(service));
        }
        sim.advance(Duration::from_secs(2));
        let taken = NETWORKS.map(|id| addresses(&sim, id));
        let all = taken.concat();
        assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), all.len());
        // A new leader knows no waiting list: it gives out whatever is free.
        if rng.random_bool(0.2) {
            sim.change_leader();
            sim.settle();
            assert_eq!(NETWORKS.map(|id| addresses(&sim, id)), taken);
        }
    }
}
