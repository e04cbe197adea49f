//! Schedules: one run for each tick, overlapping runs, and missed ticks.

use skep_objects::jobs::RunResult::{self, Failed, Replaced, Running, Skipped, Succeeded};
use skep_objects::{
    SCHEDULE_LABEL, SCHEDULE_OVERLAP_LABEL, SCHEDULE_PAUSED_LABEL, SCHEDULE_TIMEOUT_LABEL,
};

use crate::swarm::{START, Swarm, job, service, simulate, with_elections};

const EVERY_10S: (&str, &str) = (SCHEDULE_LABEL, "@every 10s");
const EVERY_MINUTE: (&str, &str) = (SCHEDULE_LABEL, "* * * * *");

/// Checks the due times and results of all runs, and that this many containers ran one after the other.
#[track_caller]
fn check(swarm: &Swarm, runs: &[(i64, RunResult)], containers: usize) {
    let found: Vec<_> = swarm
        .runs()
        .iter()
        .map(|it| (it.due - START, it.result))
        .collect();
    assert_eq!(found, runs);
    assert_eq!(swarm.containers().len(), containers);
    assert!(swarm.containers().is_sorted_by(|a, b| a.ended_before(b)));
}

/// The first run still goes on at the second tick.
fn check_overlap(overlap: &str, runs: &[(i64, RunResult)], containers: usize) {
    with_elections(|swarm| {
        swarm.create(&job(14, &[EVERY_10S, (SCHEDULE_OVERLAP_LABEL, overlap)]));
        swarm.run_for(15);
        swarm.begin_elections();
        swarm.run_for(13);
        check(swarm, runs, containers);
    });
}

#[test]
fn each_tick_runs_a_job_once() {
    with_elections(|swarm| {
        swarm.begin_elections();
        swarm.create(&job(1, &[EVERY_10S]));
        swarm.run_for(25);
        check(swarm, &[(10, Succeeded), (20, Succeeded)], 2);
    });
}

#[test]
fn a_tick_restarts_a_service_once() {
    with_elections(|swarm| {
        swarm.create(&service("v1", &[EVERY_MINUTE]));
        swarm.run_for(1);
        swarm.shift_clocks([58; 3]);
        swarm.elect();
        swarm.begin_elections();
        swarm.run_for(25);
        check(swarm, &[(60, Succeeded)], 2);
    });
}

#[test]
fn an_overlapping_tick_is_skipped() {
    check_overlap("skip", &[(10, Succeeded), (20, Skipped)], 1);
}

#[test]
fn an_overlapping_tick_waits_for_the_previous_run() {
    check_overlap("wait", &[(10, Succeeded), (20, Running)], 2);
}

#[test]
fn an_overlapping_tick_replaces_the_previous_run_after_it_has_stopped() {
    check_overlap("replace", &[(10, Replaced), (20, Running)], 2);
}

#[test]
fn ticks_that_passed_without_a_leader_give_one_run() {
    with_elections(|swarm| {
        swarm.create(&job(1, &[EVERY_10S]));
        swarm.run_for(1);
        swarm.stop_leader();
        swarm.run_for(31);
        swarm.elect();
        swarm.begin_elections();
        swarm.run_for(5);
        check(swarm, &[(10, Succeeded)], 1);
    });
}

#[test]
fn a_leader_whose_clock_is_behind_repeats_no_tick() {
    with_elections(|swarm| {
        swarm.shift_clocks([59, 55, 52]);
        swarm.create(&job(1, &[EVERY_MINUTE]));
        swarm.begin_elections();
        swarm.run_for(14);
        check(swarm, &[(60, Succeeded)], 1);
    });
}

#[test]
fn a_leader_notices_that_its_clock_was_set() {
    simulate(None, |swarm| {
        swarm.create(&job(1, &[(SCHEDULE_LABEL, "@hourly")]));
        swarm.run_for(1);
        swarm.shift_clocks([86_400; 3]);
        swarm.run_for(35);
        check(swarm, &[(3600, Succeeded)], 1);
        swarm.shift_clocks([7100 - 86_400; 3]);
        swarm.run_for(70);
        check(swarm, &[(3600, Succeeded), (7200, Succeeded)], 2);
    });
}

#[test]
fn a_run_on_an_unreachable_node_is_not_started_elsewhere() {
    with_elections(|swarm| {
        swarm.shift_clocks([59; 3]);
        swarm.create(&job(2, &[EVERY_MINUTE]));
        swarm.until(|it| !it.running().is_empty());
        let node = swarm.running()[0].node;
        swarm.begin_elections();
        swarm.set_reachable(node, false, false);
        swarm.run_for(15);
        swarm.set_reachable(node, true, true);
        swarm.run_for(2);
        check(swarm, &[(60, Succeeded)], 1);
    });
}

#[test]
fn a_run_fails_at_its_time_limit_and_the_next_one_starts() {
    with_elections(|swarm| {
        swarm.create(&job(999, &[EVERY_10S, (SCHEDULE_TIMEOUT_LABEL, "3s")]));
        swarm.run_for(11);
        swarm.begin_elections();
        swarm.run_for(18);
        check(swarm, &[(10, Failed), (20, Failed)], 2);
    });
}

#[test]
fn a_paused_schedule_runs_nothing_and_makes_up_no_tick() {
    simulate(None, |swarm| {
        swarm.create(&job(1, &[EVERY_MINUTE]));
        swarm.update(&job(1, &[EVERY_MINUTE, (SCHEDULE_PAUSED_LABEL, "true")]));
        swarm.run_for(70);
        swarm.update(&job(1, &[EVERY_MINUTE]));
        swarm.run_for(60);
        check(swarm, &[(120, Succeeded)], 1);
    });
}
