//! Random services, failures and leaders. No volume is ever attached to two nodes that it is not for, mounted where it is
//! not attached, detached where it is mounted, or left behind. `SKEP_SEED=n` repeats one run.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use skep_objects::swarmkit::ReplicatedService;
use skep_objects::swarmkit::node_status::State;
use skep_objects::swarmkit::service_spec::Mode;
use skep_objects::swarmkit::volume_access_mode::{Scope, Sharing};

use super::{Swarm, volume, with_driver, with_volume};

const STEPS: usize = 250;

#[test]
fn volumes_are_neither_published_twice_nor_left_behind() {
    let seed = std::env::var("SKEP_SEED")
        .ok()
        .and_then(|seed| seed.parse().ok());
    let seeds = seed.map_or(0..20, |seed: u64| seed..seed + 1);
    for seed in seeds {
        let result = std::panic::catch_unwind(|| run(seed));
        if let Err(panic) = result {
            eprintln!("SKEP_SEED={seed}");
            std::panic::resume_unwind(panic);
        }
    }
}

fn run(seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut swarm = Swarm::new(3);
    let mut last_node = 3;
    swarm.create(volume("one", "", Scope::SingleNode, Sharing::None));
    swarm.create(volume("here", "", Scope::SingleNode, Sharing::All));
    swarm.create(volume("all", "", Scope::MultiNode, Sharing::All));
    for (name, source) in [("a", "one"), ("b", "here"), ("c", "all"), ("d", "one")] {
        swarm
            .sim
            .write(|tx| tx.create_service(with_volume(name, 1, source)));
    }
    for _ in 0..STEPS {
        step(&mut swarm, &mut rng, &mut last_node);
    }
    // At the end all nodes are back, and nobody wants a volume.
    let nodes: Vec<String> = swarm.sim.view().nodes().map(|n| n.id.clone()).collect();
    nodes
        .iter()
        .for_each(|node| swarm.sim.set_node_state(node, State::Ready));
    for name in ["a", "b", "c", "d"] {
        swarm.sim.write(|tx| tx.remove_service(name));
    }
    swarm.settle();
    swarm.sim.advance(Duration::from_secs(120));
    swarm.settle();
    let view = swarm.sim.view();
    for volume in view.volumes() {
        assert_eq!(volume.publish_status, [], "{}", volume.id);
        swarm
            .sim
            .write(|tx| tx.edit_volume(&volume.id, |volume| volume.pending_delete = true));
    }
    swarm.settle();
    assert_eq!(swarm.sim.view().volumes().count(), 0);
    assert!(swarm.storage.volumes.is_empty());
}

fn step(swarm: &mut Swarm, rng: &mut StdRng, last_node: &mut usize) {
    let nodes: Vec<String> = swarm.sim.view().nodes().map(|n| n.id.clone()).collect();
    let node = nodes.choose(rng).unwrap().clone();
    match rng.random_range(0..24) {
        0..=4 => drop(swarm.sim.pass()),
        5..=8 => {
            swarm.hold_tasks();
            swarm.sim.agents_step();
        }
        9..=12 => drop(swarm.call(false)),
        13 => drop(swarm.call(true)),
        14..=17 => swarm.mount(&node),
        18 => swarm.sim.change_leader(),
        19 => swarm.sim.set_node_state(&node, State::Down),
        20 => swarm.sim.set_node_state(&node, State::Ready),
        21 if nodes.len() > 2 => {
            // Its tasks end with it, and its mounts too.
            swarm.sim.silent.insert(node.clone());
            swarm.sim.write(|tx| tx.remove_node(&node));
            *last_node += 1;
            let new = with_driver(&format!("n{last_node}"));
            swarm.sim.write(|tx| tx.create_node(new));
        }
        22 => swarm
            .sim
            .advance(Duration::from_secs(rng.random_range(1..40))),
        _ => {
            let name = ["a", "b", "c", "d"].choose(rng).unwrap();
            let replicas = rng.random_range(0..4);
            swarm.sim.update_service(name, |spec| {
                spec.mode = Some(Mode::Replicated(ReplicatedService { replicas }));
            });
        }
    }
}
