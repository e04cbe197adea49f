//! Under random operations, failures and elections, a task that never gives up its data always has the newest.

use std::collections::BTreeSet;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use skep_objects::LOST_AFTER_LABEL;
use skep_objects::swarmkit::TaskState;
use skep_objects::swarmkit::node_spec::Availability::{Active, Drain, Pause};
use skep_objects::swarmkit::node_status::State::{Down, Ready};

use super::*;

struct World {
    sim: Sim,
    seed: u64,
    /// The nodes whose volume has all writes.
    current: BTreeSet<String>,
    copies: usize,
}

impl World {
    fn write_rows(&mut self) {
        let runs = |state| (TaskState::Starting..=TaskState::Running).contains(&state);
        for task in self
            .sim
            .tasks("db")
            .iter()
            .filter(|it| runs(it.observed_state()))
        {
            self.current.retain(|it| task.node_id == **it);
            assert!(
                !self.current.is_empty(),
                "seed {}: {:#?}",
                self.seed,
                self.sim.summary()
            );
        }
    }

    fn step(&mut self, fails: bool) {
        self.sim.pass();
        self.sim.agents_step();
        self.write_rows();
        for moving in moves(&self.sim) {
            let Some(progress) =
                next_progress(&moving).filter(|_| !self.sim.silent.contains(&moving.from))
            else {
                continue;
            };
            if progress == Progress::SetAside {
                self.current.remove(&moving.from);
            } else if progress == Progress::Installed {
                assert!(self.current.contains(&moving.from), "seed {}", self.seed);
                self.current.insert(moving.to.clone());
                self.copies += 1;
            }
            report(
                &self.sim,
                moving,
                if fails {
                    Progress::Failed("broken".into())
                } else {
                    progress
                },
            );
        }
    }

    fn act(&mut self, rng: &mut StdRng) {
        let (sim, node) = (&mut self.sim, NODES[rng.random_range(0..3)]);
        match rng.random_range(0..12) {
            0 => sim.set_availability(node, Drain),
            1 => sim.set_availability(node, Pause),
            2 | 3 => {
                sim.set_availability(node, Active);
                sim.set_node_state(node, Ready);
            }
            4 => sim.set_node_state(node, Down),
            5 => sim.update_service("db", force),
            6 => sim.update_service("db", |it| scale(it, rng.random_bool(0.7).into())),
            7 => sim.update_service("db", |it| constrain(it, &format!("node.id!={node}"))),
            8 | 9 => drop(request(sim, node, false)),
            10 => sim.change_leader(),
            _ => sim.advance(MINUTE * rng.random_range(1..7)),
        }
    }
}

#[test]
fn no_write_is_lost_and_the_task_runs_again_in_the_end() {
    let mut copies = 0;
    for seed in 0..40 {
        let sim = database(|it| label(it, LOST_AFTER_LABEL, "never"));
        let mut world = World {
            sim,
            seed,
            current: ["n1".into()].into(),
            copies: 0,
        };
        let rng = &mut StdRng::seed_from_u64(seed);
        for _ in 0..40 {
            world.act(rng);
            world.write_rows();
            (0..rng.random_range(0..5)).for_each(|_| world.step(rng.random_bool(0.1)));
        }
        for node in NODES {
            world.sim.set_availability(node, Active);
            world.sim.set_node_state(node, Ready);
        }
        world.sim.update_service("db", |it| {
            scale(it, 1);
            constrain(it, "node.id!=none");
        });
        for _ in 0..3 {
            world.sim.advance(MINUTE);
            (0..15).for_each(|_| world.step(false));
        }
        assert_eq!(
            world.sim.count_running("db"),
            1,
            "seed {seed}: {:#?}",
            world.sim.summary()
        );
        copies += world.copies;
    }
    assert!(copies > 20, "only {copies} moves");
}
