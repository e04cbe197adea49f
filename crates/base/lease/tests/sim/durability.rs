//! Checks that a synchronous volume keeps every acknowledged write, and that its flushes resume after a fault.

use super::day::{Day, NODES, Plan, index_of};
use super::volume::Mode;
use super::{CALM, faulty, seeds};

fn with_standby(seed: u64, mode: Mode) -> (Day, usize) {
    let mut day = Day::new(
        seed,
        Plan {
            mode: Some(mode),
            ..CALM
        },
    );
    day.run(10_000 + seed * 13);
    let standby = index_of(day.current().standby.as_ref().unwrap());
    (day, standby)
}

fn commits_within(day: &mut Day, ms: u64) -> bool {
    let before = day.history.commits;
    day.run(day.now + ms);
    day.history.commits > before
}

#[test]
fn no_acknowledged_write_is_lost() {
    for seed in seeds() {
        let mode = if seed % 2 == 0 {
            Mode::Sync
        } else {
            Mode::Strict
        };
        let mut day = Day::new(seed, faulty(seed, Some(mode)));
        day.run(300_000);
        day.end_faults();
        day.run(345_000);
        assert!(!day.history.has_loss, "SKEP_SEED={seed}");
        assert!(
            mode == Mode::Sync || day.history.unreplicated == 0,
            "SKEP_SEED={seed}"
        );
        assert!(commits_within(&mut day, 500), "SKEP_SEED={seed}");
        assert!(day.current().standby.is_some(), "SKEP_SEED={seed}");
    }
}

#[test]
fn the_same_faults_lose_writes_if_flushes_do_not_wait() {
    assert!((0..20).any(|seed| {
        let mut day = Day::new(seed, faulty(seed, Some(Mode::Async)));
        day.run(300_000);
        day.history.has_loss
    }));
}

#[test]
fn commits_resume_on_the_standby_within_eight_seconds() {
    for seed in 0..50 {
        let (mut day, standby) = with_standby(seed, Mode::Sync);
        day.cut_power(0, 60_000);
        assert!(commits_within(&mut day, 8000), "seed {seed}");
        assert_eq!(day.writers(), [NODES[standby]]);
        assert!(!day.history.has_loss, "seed {seed}");
    }
}

#[test]
fn flushes_wait_until_the_managers_have_cleared_a_stalled_standby() {
    let (mut day, standby) = with_standby(0, Mode::Sync);
    day.nodes[standby].storage.stalled_until = u64::MAX;
    day.managers_away = day.now + 30_000;
    day.run(day.now + 100);
    assert!(!commits_within(&mut day, 29_000));
    assert!(commits_within(&mut day, 3000));
    assert_ne!(day.current().standby.as_deref(), Some(NODES[standby]));
}

#[test]
fn only_a_strict_volume_waits_for_a_replica() {
    for mode in [Mode::Sync, Mode::Strict] {
        let (mut day, _) = with_standby(0, mode);
        (1..NODES.len()).for_each(|node| day.cut_power(node, 20_000));
        day.run(day.now + 100);
        assert_eq!(commits_within(&mut day, 4000), mode == Mode::Sync);
        day.run(day.now + 16_000);
        assert!(commits_within(&mut day, 1000));
    }
}
