//! Rollbacks, by users and after failures.

use std::time::Duration;

use skep_objects::swarmkit::UpdateStatus;
use skep_objects::swarmkit::update_config::FailureAction;
use skep_objects::swarmkit::update_status::UpdateState;

use super::{config, new_and_old, status, swarm};
use crate::loops::sim::{Sim, set_image};

#[test]
fn failing_updates_roll_back_when_asked() {
    let mut sim = swarm("nginx:1", 4, |spec| {
        spec.update = config(|update| update.set_failure_action(FailureAction::Rollback));
    });
    sim.update_service("web", |spec| set_image(spec, "missing:2"));
    sim.settle();
    assert_eq!(status(&sim).state(), UpdateState::RollbackStarted);
    sim.advance(Duration::from_secs(20));
    assert_eq!(status(&sim).state(), UpdateState::RollbackCompleted);
    assert_eq!(status(&sim).message, "rollback completed");
    assert_eq!(new_and_old(&sim, "nginx:1"), (4, 0));
    assert_eq!(sim.count_running("web"), 4);
    assert!(sim.view().service("web").unwrap().previous_spec.is_none());
}

#[test]
fn a_failing_rollback_pauses() {
    let mut sim = swarm("fails:1", 2, |spec| {
        spec.update = config(|update| update.set_failure_action(FailureAction::Rollback));
    });
    sim.update_service("web", |spec| set_image(spec, "missing:2"));
    sim.advance(Duration::from_secs(60));
    assert_eq!(status(&sim).state(), UpdateState::RollbackPaused);
}

/// Requests a rollback as the control API does.
fn roll_back(sim: &Sim) {
    let now = sim.now().timestamp();
    sim.write(|tx| {
        tx.edit_service("web", |service| {
            std::mem::swap(&mut service.spec, &mut service.previous_spec);
            std::mem::swap(
                &mut service.spec_version,
                &mut service.previous_spec_version,
            );
            service.update_status = Some(UpdateStatus {
                state: UpdateState::RollbackStarted.into(),
                started_at: Some(now),
                ..Default::default()
            });
        })
    });
}

#[test]
fn a_manual_rollback_ends_a_paused_update_and_keeps_what_still_runs() {
    let mut sim = swarm("nginx:1", 4, |spec| {
        spec.rollback = config(|rollback| rollback.parallelism = 0);
    });
    let before: Vec<String> = sim.live("web").iter().map(|task| task.id.clone()).collect();
    sim.update_service("web", |spec| set_image(spec, "fails:2"));
    sim.advance(Duration::from_secs(30));
    assert_eq!(status(&sim).state(), UpdateState::Paused);
    roll_back(&sim);
    sim.advance(Duration::from_secs(30));
    assert_eq!(status(&sim).state(), UpdateState::RollbackCompleted);
    assert_eq!(sim.count_running("web"), 4);
    let live = sim.live("web");
    let kept = live.iter().filter(|task| before.contains(&task.id));
    assert_eq!(kept.count(), 3, "only what had changed is replaced");
}

#[test]
fn a_rollback_of_a_rollback_brings_the_new_spec_back() {
    let mut sim = swarm("nginx:1", 2, |_| ());
    sim.update_service("web", |spec| set_image(spec, "nginx:2"));
    sim.advance(Duration::from_secs(30));
    for expect in ["nginx:1", "nginx:2", "nginx:1"] {
        roll_back(&sim);
        sim.advance(Duration::from_secs(30));
        assert_eq!(status(&sim).state(), UpdateState::RollbackCompleted);
        assert_eq!(new_and_old(&sim, expect), (2, 0));
    }
}
