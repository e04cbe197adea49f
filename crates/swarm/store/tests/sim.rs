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

mod support;

use std::time::{Duration, SystemTime};

use support::cluster::Cluster;
use support::plan::{Faults, LONG_FRAME, Plan};

/// CPU time for new seeds in a normal run.
const NEW_SEEDS_CPU: Duration = Duration::from_secs(20);

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

fn run(seed: u64, plan: impl Fn(u64) -> Plan + std::panic::RefUnwindSafe) -> usize {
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
    for seed in 1..=count {
        run(seed, &plan);
    }
}

#[test]
fn appends_are_linearizable_on_a_good_network() {
    for seed in 1..=3 {
        let acknowledged = run(seed, |seed| Plan::calm(seed, 3, 1_000));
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

/// The plans of seeds that were found when a write had only one frame.
fn with_long_frames(seed: u64) -> Plan {
    Plan {
        frame_bytes: LONG_FRAME,
        ..Plan::of(seed)
    }
}

/// In this run a member gets its first snapshot while the leader's disk is full.
#[test]
fn a_member_gets_more_than_a_snapshot_from_a_leader_whose_disk_was_full() {
    run(1_797_757_578_001_121, with_long_frames);
}

/// In this run two members are left of five, without pre-vote. The one that cannot win is always a term ahead.
#[test]
fn a_member_that_cannot_win_keeps_no_other_from_winning() {
    run(1_797_757_992_002_586, with_long_frames);
}

/// In this run a member with a fast clock and no pre-vote stands again and again, and asks only removed members.
#[test]
fn a_member_that_missed_changes_of_the_members_keeps_no_other_from_winning() {
    run(1_798_260_685_000_039, Plan::of);
}

/// In this run a leader commits its own removal, hears of a later term, and crashes.
#[test]
fn a_leader_that_removed_itself_comes_back_to_tell_the_other() {
    run(9_019_003, Plan::of);
}

/// In this run the only voter wins a term and crashes before that is on disk. Then another wins the same term.
#[test]
fn a_term_that_was_never_written_may_be_won_again() {
    run(9_019_657, Plan::of);
}

/// In this run a disk fills in the middle of a frame, and the next segment begins before that is written again.
#[test]
fn a_member_whose_disk_was_full_starts_again() {
    run(10_028_569, Plan::of);
}

/// In this run the leader of two removes the other, has no room to write that this is committed, and crashes.
#[test]
fn a_member_that_was_removed_is_not_missed_after_a_crash() {
    run(20_064_843, Plan::of);
}

/// Runs as many new seeds as `SKEP_SEEDS` says, or as fit into the time limit.
#[test]
fn nothing_is_lost_with_seeds_never_tried_before() {
    if number("SKEP_SEED").is_some() {
        return; // That one is run by the test before.
    }
    let wanted = number("SKEP_SEEDS");
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let first = number("SKEP_FIRST_SEED").unwrap_or(since.unwrap().as_secs() * 1_000_000);
    let begun = cpu_time();
    let mut count = 0;
    while match wanted {
        Some(wanted) => count < wanted,
        None => cpu_time() - begun < NEW_SEEDS_CPU,
    } {
        run(first + count, Plan::of);
        count += 1;
    }
    let took = cpu_time() - begun;
    println!(
        "seeds {first} to {}: {count} runs, {took:.1?} of CPU",
        first + count - 1
    );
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
