//! Simulates a volume's lease under faults, and checks that two nodes never write at once. A seed determines the run.
//!
//! Messages are lost, delayed and duplicated; links fail; clocks drift by up to 10 %; nodes pause, or crash and restart
//! with their saved state; daemons are killed between any two steps while writes continue; managers are unavailable, or
//! commit a request late. `SKEP_SEED=n` replays one run, `SKEP_SEEDS=n` sets the number of runs.

mod day;
mod durability;
mod faults;
mod node;
mod volume;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use day::{Day, NODES, Plan, index_of};
use volume::Mode;

fn seeds() -> Vec<u64> {
    let number = |name: &str| {
        std::env::var(name)
            .ok()
            .map(|text| text.parse::<u64>().unwrap())
    };
    let count = 1000 * number("SKEP_SEED_PERCENT").unwrap_or(100) / 100;
    match number("SKEP_SEED") {
        Some(seed) => vec![seed],
        None => (0..number("SKEP_SEEDS").unwrap_or(count)).collect(),
    }
}

fn faulty(seed: u64, mode: Option<Mode>) -> Plan {
    let mut rng = StdRng::seed_from_u64(seed ^ 0xC0_FFEE);
    Plan {
        loss: rng.random_range(0.0..0.4),
        late: rng.random_range(0.0..0.2),
        faults: true,
        mode,
    }
}

#[test]
fn one_node_writes_at_a_time_whatever_happens() {
    let mut changes = 0;
    for seed in seeds() {
        let mut day = Day::new(seed, faulty(seed, None));
        let run = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            day.run(300_000);
            changes += day.primaries.len() - 1;
            // Without faults, some node must resume writing and keep writing.
            day.end_faults();
            day.run(345_000);
            let writers = day.writers();
            assert_eq!(writers.len(), 1, "nobody writes: {:?}", day.current());
            for _ in 0..100 {
                day.run(day.now + 100);
                assert_eq!(day.writers(), writers, "writing stops and goes");
            }
        }));
        if run.is_err() {
            panic!("replay it with SKEP_SEED={seed}");
        }
    }
    assert!(changes > 0, "the days are too quiet");
}

const CALM: Plan = Plan {
    loss: 0.0,
    late: 0.0,
    faults: false,
    mode: None,
};

#[test]
fn managers_that_are_away_stop_no_writer() {
    for seed in 0..200 {
        let mut day = Day::new(seed, CALM);
        day.run(10_000);
        assert!(day.current().standby.is_some(), "{:?}", day.current());
        day.managers_away = 130_000;
        for _ in 0..1200 {
            day.run(day.now + 100);
            assert_eq!(day.writers(), [NODES[0]], "at {}", day.now);
        }
    }
}

#[test]
fn a_standby_that_ends_stops_no_writer() {
    for seed in 0..200 {
        let mut day = Day::new(seed, CALM);
        day.run(10_000);
        let standby = day.current().standby.clone().unwrap();
        let standby = index_of(&standby);
        day.nodes[standby].away = u64::MAX / 2;
        day.nodes[standby].is_off = true;
        for _ in 0..300 {
            day.run(day.now + 100);
            assert_eq!(day.writers(), [NODES[0]], "at {}", day.now);
        }
        assert_ne!(day.current().standby.as_deref(), Some(NODES[standby]));
    }
}

#[test]
fn a_dead_primary_is_replaced_within_eight_seconds() {
    for seed in 0..200 {
        let mut day = Day::new(seed, CALM);
        day.run(10_000 + seed * 13);
        day.nodes[0].away = u64::MAX / 2;
        day.nodes[0].is_off = true;
        day.run(day.now + 8_000);
        assert_eq!(day.writers().len(), 1, "{:?}", day.current());
    }
}
