//! Simulations of members with a virtual clock, network and disk. A seed determines each run.
//!
//! These rules hold at any time:
//!
//! - Each term has at most one leader.
//! - Every acknowledged append is in the list once, in an order that agrees with real time, and visible on the
//!   member that acknowledged it.
//! - The list on a member only grows, and agrees with those on all others.
//! - After all faults have ended, the members converge and accept writes. The same holds after a power failure of
//!   all members.
//!
//! Each run also takes seeds that no run took before, for a bounded time, and prints them. On
//! failure the seed is printed: `SKEP_SEED=<seed>` runs that one again, with `SKEP_TRACE=1` it tells of
//! each step. `cargo xtask sim N` runs N.
#![allow(clippy::unwrap_used, clippy::disallowed_methods)] // A failure is a panic here; new seeds come from the clock.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use crate::support::cluster::{Cluster, Outcome};
use crate::support::plan::{Faults, Plan};
use crate::support::situations::Situation;

/// CPU time for new seeds in a normal run.
const NEW_SEEDS_CPU: Duration = Duration::from_secs(20);

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

fn run(seed: u64, plan: impl Fn(u64) -> Plan + std::panic::RefUnwindSafe) -> Outcome {
    let result = std::panic::catch_unwind(|| Cluster::new(plan(seed)).run());
    result.unwrap_or_else(|panic| {
        eprintln!("failed with SKEP_SEED={seed}, {:?}", plan(seed));
        std::panic::resume_unwind(panic)
    })
}

/// Runs plans with the first seeds, or with the one in `SKEP_SEED`.
fn seeds(count: u64, plan: impl Fn(u64) -> Plan + std::panic::RefUnwindSafe) {
    if let Some(seed) = number("SKEP_SEED") {
        run(seed, plan);
        return;
    }
    for seed in 1..=count * number("SKEP_SEED_PERCENT").unwrap_or(100) / 100 {
        run(seed, &plan);
    }
}

#[test]
fn appends_are_linearizable_on_a_good_network() {
    for seed in 1..=3 {
        let acknowledged = run(seed, |seed| Plan::calm(seed, 3, 1_000)).acknowledged_appends;
        assert!(
            acknowledged > 100,
            "only {acknowledged} appends in 25 seconds"
        );
    }
}

#[test]
fn nothing_is_lost_by_partitions_delays_and_duplicates() {
    seeds(10, |seed| Plan {
        faults: Faults {
            network: 40,
            pause: 100,
            ..Faults::NONE
        },
        ..Plan::calm(seed, 3 + 2 * (seed % 2), 1_500)
    });
}

#[test]
fn nothing_is_lost_by_crashes_with_torn_writes() {
    seeds(10, |seed| Plan {
        faults: Faults {
            crash: 50,
            ..Faults::NONE
        },
        ..Plan::calm(seed, 3, 1_500)
    });
}

#[test]
fn nothing_is_lost_by_everything_at_once_while_members_come_and_go() {
    seeds(50, Plan::of);
}

/// Runs one seed, and checks that the run contains the situation. Any change in the order of random draws changes what
/// a seed does.
fn regression(
    situation: Situation,
    seed: u64,
    plan: impl Fn(u64) -> Plan + std::panic::RefUnwindSafe,
) {
    let counts = run(seed, plan).situations;
    assert!(
        counts.contains_key(&situation),
        "seed {seed} no longer leads to {situation:?}, only to {counts:?}: try other seeds, or one that `cargo xtask sim` prints for `Plan::of`"
    );
}

/// In this run a member gets a snapshot while the leader's disk is full.
#[test]
fn a_member_gets_more_than_a_snapshot_from_a_leader_whose_disk_was_full() {
    regression(Situation::SnapshotReportedOnFullDisk, 1, |seed| Plan {
        faults: Faults {
            full_disk: 8,
            membership: 15,
            ..Faults::NONE
        },
        snapshot_interval: 5,
        keep_entries: 0,
        ..Plan::calm(seed, 2, 200)
    });
}

/// In this run there are two members without pre-vote. The one that cannot win is a term ahead.
#[test]
fn a_member_that_cannot_win_keeps_no_other_from_winning() {
    regression(Situation::CandidateBehindInTermOnly, 226, |seed| Plan {
        faults: Faults {
            network: 15,
            crash: 40,
            ..Faults::NONE
        },
        pre_vote: false,
        ..Plan::calm(seed, 2, 300)
    });
}

/// In this run a member with a fast clock and no pre-vote stands again and again, and asks only removed members.
#[test]
fn a_member_that_missed_changes_of_the_members_keeps_no_other_from_winning() {
    regression(
        Situation::RefusedByOutdatedMember,
        1_798_260_685_000_039,
        Plan::of,
    );
}

/// In this run a leader commits its own removal, hears of a later term, and crashes.
#[test]
fn a_leader_that_removed_itself_comes_back_to_tell_the_other() {
    regression(Situation::RestartAfterOwnRemoval, 9_019_003, Plan::of);
}

/// In this run the only voter wins a term and crashes before that is on disk. Then the same term is won again.
#[test]
fn a_term_that_was_never_written_may_be_won_again() {
    regression(Situation::UnwrittenTermWonAgain, 40, |seed| Plan {
        faults: Faults {
            full_disk: 10,
            crash: 10,
            kill: 10,
            ..Faults::NONE
        },
        frame_bytes: 500,
        ..Plan::calm(seed, 1, 200)
    });
}

/// In this run an append fails on a full disk, the next segment begins, and the member restarts. A partial frame
/// that is still there at that point is covered by the tests of the log.
#[test]
fn a_member_whose_disk_was_full_starts_again() {
    regression(Situation::RestartAfterFailedAppendAndRoll, 6, |seed| Plan {
        faults: Faults {
            full_disk: 15,
            crash: 40,
            ..Faults::NONE
        },
        snapshot_interval: 5,
        ..Plan::calm(seed, 3, 200)
    });
}

/// In this run the leader of two removes the other, has no room to write that this is committed, and crashes.
#[test]
fn a_member_that_was_removed_is_not_missed_after_a_crash() {
    regression(Situation::CrashBeforeRemovalCommitWritten, 182, |seed| {
        Plan {
            faults: Faults {
                full_disk: 4,
                membership: 6,
                crash: 30,
                ..Faults::NONE
            },
            ..Plan::calm(seed, 2, 120)
        }
    });
}

/// Runs as many new seeds as `SKEP_SEEDS` says, or as fit into the time limit.
#[test]
fn nothing_is_lost_with_seeds_never_tried_before() {
    if number("SKEP_SEED").is_some() {
        return; // That one is run by the test before.
    }
    let wanted = number("SKEP_SEEDS");
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let run_seed = number("SKEP_RUN_SEED").unwrap_or(since.unwrap().as_secs());
    let first = number("SKEP_FIRST_SEED").unwrap_or(run_seed * 1_000_000);
    let begun = cpu_time();
    let mut count = 0;
    let mut examples = BTreeMap::new();
    while match wanted {
        Some(wanted) => count < wanted,
        None => cpu_time() - begun < NEW_SEEDS_CPU,
    } {
        for situation in run(first + count, Plan::of).situations.into_keys() {
            examples.entry(situation).or_insert(first + count);
        }
        count += 1;
    }
    let took = cpu_time() - begun;
    println!(
        "seeds {first} to {}: {count} runs, {took:.1?} of CPU",
        first + count - 1
    );
    for (situation, seed) in examples {
        println!("{situation:?} occurs with seed {seed}");
    }
}

/// CPU time of this thread.
fn cpu_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
    let fields: Vec<&str> = stat
        .rsplit(')')
        .next()
        .unwrap()
        .split_whitespace()
        .collect();
    let ticks: u64 = fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap();
    Duration::from_millis(ticks * 10)
}
