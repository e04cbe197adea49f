//! Tests of draining a node that has tasks of a `start-first` service.

use std::time::Duration;

use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{ServiceSpec, TaskState, UpdateConfig, update_config::UpdateOrder};
use skep_objects::timestamp::duration_message;

use crate::loops::sim::{Sim, placement_mut};

const SECOND: Duration = Duration::from_secs(1);

fn start_first(spec: &mut ServiceSpec, delay: Duration) {
    spec.update = Some(UpdateConfig {
        parallelism: 1,
        delay: Some(duration_message(delay)),
        order: UpdateOrder::StartFirst.into(),
        ..Default::default()
    });
}

/// The tasks that run and are not told to stop.
fn serving(sim: &Sim) -> usize {
    let live = sim.live("web").into_iter();
    live.filter(|task| task.observed_state() == TaskState::Running)
        .count()
}

#[test]
fn each_new_task_runs_before_the_old_one_stops_under_any_leader() {
    for changes_leader in [false, true] {
        let mut sim = Sim::with_web(9, |spec| start_first(spec, Duration::ZERO));
        sim.set_availability("n1", Availability::Drain);
        for _ in 0..100 {
            sim.pass();
            assert_eq!(serving(&sim), 9, "{:#?}", sim.summary());
            assert!(sim.live("web").len() <= 10, "{:#?}", sim.summary());
            sim.agents_step();
            if changes_leader {
                sim.change_leader();
            }
        }
        assert!(!sim.running("web").contains_key("n1"));
        assert_eq!(sim.live("web").len(), 9);
        assert_eq!(sim.view().service("web").unwrap().update_status, None);
    }
}

#[test]
fn moves_keep_the_delay_of_updates() {
    let mut sim = Sim::with_web(6, |spec| start_first(spec, 10 * SECOND));
    sim.set_availability("n1", Availability::Drain);
    sim.advance(9 * SECOND);
    assert_eq!(sim.running("web")["n1"], 1);
    sim.advance(2 * SECOND);
    assert!(!sim.running("web").contains_key("n1"));
}

#[test]
fn a_drain_ends_although_no_other_node_has_room() {
    let mut sim = Sim::with_web(3, |spec| {
        start_first(spec, Duration::ZERO);
        placement_mut(spec).max_replicas = 1;
    });
    sim.set_availability("n1", Availability::Drain);
    sim.settle();
    assert!(!sim.running("web").contains_key("n1"));
    assert_eq!(sim.live("web").len(), 3);
}

#[test]
fn a_move_that_has_begun_loses_no_replica_when_the_drain_is_taken_back() {
    let mut sim = Sim::with_web(3, |spec| start_first(spec, Duration::ZERO));
    sim.set_availability("n1", Availability::Drain);
    while sim.pass() {}
    sim.set_availability("n1", Availability::Active);
    for _ in 0..20 {
        sim.pass();
        assert_eq!(serving(&sim), 3, "{:#?}", sim.summary());
        sim.agents_step();
    }
    assert_eq!(sim.live("web").len(), 3);
}
