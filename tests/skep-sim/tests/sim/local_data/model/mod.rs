//! Random operator actions, faults and restores on a swarm with every kind of mount.
//!
//! The model knows nothing of the managers' claims. It judges by what the containers found in their volumes, where they
//! run, and what the doctor says. A seed fixes the actions, but not the ids of objects.

mod actions;
mod checks;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use skep_manager::local_data::DataMove;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::update_status::UpdateState;
use skep_store::View;
use skep_store::records::Record as _;

use self::actions::Action::*;
use self::actions::{ALL_ACTIONS, Action};
use super::*;
use crate::swarm::{Files, WORKERS, with_local_volumes};

const ACTIONS_PER_RUN: usize = 30;

/// A rule that the swarm is made to break, to show that the model notices.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sabotage {
    CachesWait,
    MovesSkipLastChanges,
    PruneIgnoresClaims,
    VanishedVolumesCountAsRemoved,
    RestoresTrustOldKnowledge,
    DatabasesAreNotData,
}

struct Model<'a, 'b> {
    swarm: &'a mut Swarm<'b>,
    rng: StdRng,
    sabotage: Option<Sabotage>,
    /// Since when each is off or cut off.
    failed: BTreeMap<&'static str, Duration>,
    drained: BTreeSet<&'static str>,
    elected_at: Duration,
    /// Since the queue's last start.
    has_restored: bool,
    backup: (View, BTreeSet<&'static str>),
    /// The database's volume, while it has vanished.
    vanished: Option<Files>,
    /// How many of the queue's containers have been judged.
    judged: usize,
    /// The queue's wait has run out or was ended since its last start.
    may_lose_queue: bool,
}

impl<'a, 'b> Model<'a, 'b> {
    fn new(swarm: &'a mut Swarm<'b>, seed: u64, sabotage: Option<Sabotage>) -> Self {
        let db_waits = if sabotage == Some(Sabotage::DatabasesAreNotData) {
            "0s"
        } else {
            "never"
        };
        let cache_label =
            (sabotage == Some(Sabotage::CachesWait)).then_some(("skep.lost-after", "5m"));
        swarm.create(&spec("db", 1, &["data"], &[("skep.lost-after", db_waits)]));
        swarm.create(&spec("queue", 1, &["queue"], &[("skep.lost-after", "5m")]));
        swarm.create(&spec(
            "files",
            1,
            &["/srv/files"],
            &[("skep.lost-after", "never")],
        ));
        swarm.create(&spec("cache", 3, &["cache"], cache_label.as_slice()));
        swarm.create(&spec("uploads", 2, &["/mnt/share"], &[]));
        swarm.create(&spec("scratch", 1, &["scratch-{{.Node.Hostname}}"], &[]));
        for node in WORKERS {
            swarm.volumes_of(node).skips_last_changes =
                sabotage == Some(Sabotage::MovesSkipLastChanges);
        }
        swarm.run_for(SETTLE_SECONDS);
        Self {
            backup: (swarm.view(), BTreeSet::new()),
            swarm,
            rng: StdRng::seed_from_u64(seed),
            sabotage,
            failed: BTreeMap::new(),
            drained: BTreeSet::new(),
            elected_at: Duration::ZERO,
            has_restored: false,
            vanished: None,
            judged: 1,
            may_lose_queue: false,
        }
    }

    fn moves(&self) -> Vec<DataMove> {
        DataMove::all(&self.swarm.view()).flatten().collect()
    }

    fn is_usable(&self, node: &str) -> bool {
        !self.failed.contains_key(node) && !self.drained.contains(node)
    }
}

fn run(seed: u64, actions: &[Action], sabotage: Option<Sabotage>) {
    eprintln!("seed {seed}");
    with_local_volumes(&WORKERS, |swarm| {
        let mut model = Model::new(swarm, seed, sabotage);
        for _ in 0..ACTIONS_PER_RUN {
            let action = *actions.choose(&mut model.rng).unwrap();
            model.act(action);
            // A short pause lets the next action hit a move or an update in progress.
            match model.rng.random_range(0..12) {
                seconds @ 0..8 => model.wait(seconds),
                _ => model.check_placement(),
            }
        }
        model.recover();
    });
}

/// `SKEP_MODEL_SEEDS=FIRST..END` runs other seeds.
#[test]
fn the_rules_hold_under_random_actions_and_faults() {
    let seeds = std::env::var("SKEP_MODEL_SEEDS").unwrap_or_else(|_| "0..8".to_owned());
    let (first, end) = seeds.split_once("..").unwrap();
    for seed in first.parse().unwrap()..end.parse().unwrap() {
        run(seed, &ALL_ACTIONS, None);
    }
}

/// Each case has only the actions that concern its rule, so that few runs are needed.
#[test]
fn each_broken_rule_makes_the_model_fail() {
    let lost = "has lost data";
    let cases: [(_, &[Action], _); 6] = [
        (
            Sabotage::CachesWait,
            &[PowerOff, Heal],
            "cache is down for longer",
        ),
        (Sabotage::MovesSkipLastChanges, &[Move], lost),
        (Sabotage::PruneIgnoresClaims, &[Scale, Prune], lost),
        (Sabotage::VanishedVolumesCountAsRemoved, &[LoseVolume], lost),
        (
            Sabotage::RestoresTrustOldKnowledge,
            &[Move, RestoreSwarm, Restart],
            lost,
        ),
        (Sabotage::DatabasesAreNotData, &[Drain, Heal], lost),
    ];
    for (sabotage, actions, complaint) in cases {
        let is_noticed = (0..20).any(|seed| {
            let failure = catch_unwind(AssertUnwindSafe(|| run(seed, actions, Some(sabotage))));
            let text = failure
                .err()
                .and_then(|panic| panic.downcast::<String>().ok());
            text.is_some_and(|text| text.contains(complaint))
        });
        assert!(is_noticed, "{sabotage:?}");
    }
}
