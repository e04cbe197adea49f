//! Tests of rolling updates and rollbacks.

mod interrupted;
mod rollback;
mod start_first;

use std::time::Duration;

use skep_objects::swarmkit::update_config::FailureAction;
use skep_objects::swarmkit::update_status::UpdateState;
use skep_objects::swarmkit::{ServiceSpec, Task, TaskState, UpdateConfig, UpdateStatus};
use skep_objects::timestamp::duration_message;

use crate::loops::sim::{Sim, image, placement_mut, service, set_image};

fn status(sim: &Sim) -> UpdateStatus {
    let service = sim.view().service("web").cloned().unwrap();
    service.update_status.clone().unwrap_or_default()
}

fn swarm(image: &str, replicas: u64, change: impl FnOnce(&mut ServiceSpec)) -> Sim {
    let mut sim = Sim::new(3);
    let mut web = service("web", image, replicas);
    change(web.spec.as_mut().unwrap());
    sim.write(|tx| tx.create_service(web));
    sim.settle();
    sim
}

fn config(change: impl FnOnce(&mut UpdateConfig)) -> Option<UpdateConfig> {
    let mut config = UpdateConfig {
        parallelism: 1,
        ..Default::default()
    };
    change(&mut config);
    Some(config)
}

fn seconds(seconds: u64) -> Option<prost_types::Duration> {
    Some(duration_message(Duration::from_secs(seconds)))
}

fn new_and_old(sim: &Sim, new: &str) -> (usize, usize) {
    let live = sim.live("web");
    let new = live.iter().filter(|task| image(task) == new).count();
    (new, live.len() - new)
}

#[test]
fn parallelism_and_delay_set_the_pace() {
    let mut sim = swarm("nginx:1", 6, |spec| {
        spec.update = config(|update| {
            update.parallelism = 2;
            update.delay = seconds(10);
        });
    });
    sim.update_service("web", |spec| set_image(spec, "nginx:2"));
    sim.settle();
    assert_eq!(new_and_old(&sim, "nginx:2"), (2, 4));
    sim.advance(Duration::from_secs(9));
    assert_eq!(new_and_old(&sim, "nginx:2"), (2, 4));
    sim.advance(Duration::from_secs(2));
    assert_eq!(new_and_old(&sim, "nginx:2"), (4, 2));
    sim.advance(Duration::from_secs(10));
    assert_eq!(new_and_old(&sim, "nginx:2"), (6, 0));
    assert_eq!(status(&sim).state(), UpdateState::Updating);
    sim.advance(Duration::from_secs(12));
    assert_eq!(status(&sim).state(), UpdateState::Completed);
    assert!(status(&sim).completed_at.is_some());
}

#[test]
fn stop_first_starts_the_new_task_when_the_old_one_has_stopped() {
    let mut sim = swarm("nginx:1", 1, |_| ());
    sim.update_service("web", |spec| set_image(spec, "nginx:2"));
    sim.pass();
    let new = sim.live("web").remove(0);
    assert_eq!(new.wanted_state(), TaskState::Ready);
    sim.silent.insert(
        sim.tasks("web")
            .iter()
            .find(|t| t.id != new.id)
            .unwrap()
            .node_id
            .to_string(),
    );
    sim.advance(Duration::from_secs(50));
    assert_eq!(sim.live("web")[0].wanted_state(), TaskState::Ready);
    sim.advance(Duration::from_secs(11));
    assert_eq!(
        sim.live("web")[0].wanted_state(),
        TaskState::Running,
        "waits a minute at most"
    );
}

#[test]
fn failing_updates_pause() {
    let mut sim = swarm("nginx:1", 4, |_| ());
    sim.update_service("web", |spec| set_image(spec, "fails:2"));
    sim.advance(Duration::from_secs(60));
    assert_eq!(status(&sim).state(), UpdateState::Paused);
    let text = status(&sim).message;
    assert!(
        text.starts_with("update paused due to failure or early termination of task "),
        "{text}"
    );
    assert_eq!(new_and_old(&sim, "fails:2"), (1, 3));
    sim.update_service("web", |spec| set_image(spec, "nginx:3"));
    sim.advance(Duration::from_secs(20));
    assert_eq!(new_and_old(&sim, "nginx:3"), (4, 0));
    assert_eq!(status(&sim).state(), UpdateState::Completed);
}

#[test]
fn the_tasks_of_a_slot_are_distinguished_by_the_time_that_they_were_created_at() {
    let mut sim = swarm("nginx:1", 1, |spec| {
        spec.update = config(|update| update.set_failure_action(FailureAction::Rollback));
    });
    sim.update_service("web", |spec| set_image(spec, "fails:2"));
    sim.advance(Duration::from_secs(30));
    assert_eq!(status(&sim).state(), UpdateState::RollbackCompleted);
    // The failed task's replacement and the rollback's task were created at the same time.
    let mut tasks = sim.tasks("web");
    tasks.sort_by_key(|task| {
        let created = task.meta.as_ref().unwrap().created_at.unwrap();
        (created.seconds, created.nanos, task.slot)
    });
    let created = |task: &Task| {
        let created = task.meta.as_ref().unwrap().created_at.unwrap();
        i128::from(created.seconds) * 1_000_000_000 + i128::from(created.nanos)
    };
    let apart = tasks
        .windows(2)
        .map(|pair| created(&pair[1]) - created(&pair[0]));
    assert_eq!(apart.min(), Some(1), "{:#?}", sim.summary());
    assert_eq!(image(tasks.last().unwrap()), "nginx:1");
    assert_eq!(tasks.last().unwrap().observed_state(), TaskState::Running);
}

#[test]
fn failures_below_the_ratio_are_borne() {
    let mut sim = swarm("nginx:1", 4, |spec| {
        spec.update = config(|update| {
            update.max_failure_ratio = 1.0;
            update.monitor = seconds(1);
        });
    });
    sim.update_service("web", |spec| set_image(spec, "fails:2"));
    sim.advance(Duration::from_secs(30));
    assert_eq!(new_and_old(&sim, "fails:2"), (4, 0));
    assert_eq!(status(&sim).state(), UpdateState::Completed);
}

#[test]
fn changed_constraints_move_only_the_tasks_that_break_them() {
    let mut sim = swarm("nginx:1", 3, |_| ());
    let before: Vec<String> = sim.live("web").iter().map(|task| task.id.clone()).collect();
    sim.update_service("web", |spec| {
        placement_mut(spec).constraints = vec!["node.hostname!=n1".into()];
    });
    sim.advance(Duration::from_secs(10));
    assert!(!sim.running("web").contains_key("n1"));
    assert_eq!(sim.count_running("web"), 3);
    let kept = sim
        .live("web")
        .iter()
        .filter(|task| before.contains(&task.id))
        .count();
    assert_eq!(kept, 2);
}

#[test]
fn the_newest_spec_wins_over_an_update_that_is_under_way() {
    let mut sim = swarm("nginx:1", 4, |spec| {
        spec.update = config(|update| update.delay = seconds(30));
    });
    sim.update_service("web", |spec| set_image(spec, "hangs:2"));
    sim.settle();
    assert_eq!(sim.count_running("web"), 3);
    sim.update_service("web", |spec| {
        set_image(spec, "nginx:3");
        spec.update = None;
    });
    sim.advance(Duration::from_secs(20));
    assert_eq!(new_and_old(&sim, "nginx:3"), (4, 0));
    assert_eq!(sim.count_running("web"), 4);
}

#[test]
fn parallelism_0_updates_all_at_once() {
    let mut sim = swarm("nginx:1", 6, |spec| {
        spec.update = config(|update| update.parallelism = 0);
    });
    sim.update_service("web", |spec| set_image(spec, "hangs:2"));
    sim.settle();
    assert_eq!(new_and_old(&sim, "hangs:2"), (6, 0));
}

#[test]
fn a_task_that_ends_with_success_ends_early() {
    let mut sim = swarm("nginx:1", 3, |_| ());
    sim.update_service("web", |spec| set_image(spec, "completes:2"));
    sim.settle();
    assert_eq!(status(&sim).state(), UpdateState::Paused);
    let text = status(&sim).message;
    assert!(text.contains("early termination of task"), "{text}");
    assert!(new_and_old(&sim, "completes:2").0 < 3);
}

#[test]
fn failures_after_the_monitored_time_do_not_count() {
    let mut sim = swarm("nginx:1", 2, |spec| {
        spec.update = config(|update| {
            update.monitor = seconds(2);
            update.delay = seconds(10);
        });
    });
    sim.update_service("web", |spec| set_image(spec, "nginx:2"));
    sim.advance(Duration::from_secs(3));
    let mut tasks = sim.live("web").into_iter();
    let new = tasks.find(|task| image(task) == "nginx:2").unwrap();
    let fail = |sim: &Sim, id: &str| {
        sim.write(|tx| {
            tx.edit_task(id, |task| {
                task.status
                    .get_or_insert_default()
                    .set_state(TaskState::Failed);
            })
        });
    };
    fail(&sim, &new.id);
    sim.advance(Duration::from_secs(30));
    assert_eq!(status(&sim).state(), UpdateState::Completed);
    assert_eq!(new_and_old(&sim, "nginx:2"), (2, 0));
}

#[test]
fn with_continue_the_update_goes_on_over_failures() {
    let mut sim = swarm("nginx:1", 3, |spec| {
        spec.update = config(|update| update.set_failure_action(FailureAction::Continue));
    });
    sim.update_service("web", |spec| set_image(spec, "fails:2"));
    sim.advance(Duration::from_secs(60));
    assert_eq!(status(&sim).state(), UpdateState::Completed);
    assert_eq!(new_and_old(&sim, "fails:2"), (3, 0));
}

#[test]
fn labels_alone_replace_nothing_and_a_forced_update_replaces_all() {
    let mut sim = swarm("nginx:1", 2, |_| ());
    let ids = |sim: &Sim| {
        let live = sim.live("web");
        live.iter().map(|task| task.id.clone()).collect::<Vec<_>>()
    };
    let before = ids(&sim);
    sim.update_service("web", |spec| {
        let labels = &mut spec.annotations.get_or_insert_default().labels;
        labels.insert("tier".into(), "front".into());
    });
    sim.advance(Duration::from_secs(20));
    assert_eq!(ids(&sim), before);
    assert_eq!(status(&sim), UpdateStatus::default());
    sim.update_service("web", |spec| {
        spec.task.get_or_insert_default().force_update += 1;
    });
    sim.advance(Duration::from_secs(20));
    assert!(ids(&sim).iter().all(|id| !before.contains(id)));
    assert_eq!(status(&sim).state(), UpdateState::Completed);
}
