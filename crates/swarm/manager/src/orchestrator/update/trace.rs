//! What a slot's stored tasks say about an update. A new leader has no other source.

use std::sync::Arc;
use std::time::Duration;

use skep_objects::swarmkit::{Service, Task, TaskState};
use skep_objects::timestamp::{system_time, unix_nanos};

use super::is_task_outdated;
use crate::clock::{Moment, MonotonicTime};
use crate::orchestrator::slot::{self, SlotKey, Tasks};
use crate::pass::Pass;

/// The task that an update which started at `since` has in a slot. This is the first task that it
/// created, or an earlier one that it kept.
pub(super) fn task_of_update<'a>(
    service: &Service,
    tasks: &'a Tasks,
    since: i128,
    pass: &Pass<'_>,
) -> Option<&'a Arc<Task>> {
    let is_since =
        |at: Option<&prost_types::Timestamp>| at.is_some_and(|at| unix_nanos(at) >= since);
    let created = |task: &Task| is_since(task.meta.as_ref().and_then(|m| m.created_at.as_ref()));
    let moved = |task: &Task| is_since(status_time(task));
    let mut of_spec = tasks
        .iter()
        .filter(|task| task.spec_version == service.spec_version);
    if let Some(first) = of_spec.find(|task| created(task)) {
        return Some(first);
    }
    let was_stopped =
        |task: &&Arc<Task>| !slot::is_live(task) && (!slot::is_over(task) || moved(task));
    tasks.iter().find(was_stopped)?;
    let is_left = |task: &&Arc<Task>| {
        let has_begun = task.observed_state() < TaskState::Running || moved(task);
        slot::is_live(task) && has_begun && !is_task_outdated(service, task, pass)
    };
    tasks.iter().find(is_left)
}

/// The restart supervisor's replacement for a slot's task.
pub(super) fn successor(service: &Service, key: &SlotKey, pass: &Pass<'_>) -> Option<String> {
    let mut tasks = slot::tasks_at(pass.tx, &service.id, key);
    tasks.retain(|task| slot::is_live(task) && !is_task_outdated(service, task, pass));
    newest_of(&tasks).map(|task| task.id.clone())
}

/// When the task reached its current state, by the managers' clock.
pub(super) fn status_time(task: &Task) -> Option<&prost_types::Timestamp> {
    let status = task.status.as_ref()?;
    status.applied_at.as_ref().or(status.timestamp.as_ref())
}

/// The same on the leader's monotonic clock, as far back as that goes.
pub(super) fn reached_at(task: &Task, now: Moment) -> MonotonicTime {
    let since = status_time(task).map(|at| now.since(at));
    now.monotonic.saturating_sub(since.unwrap_or_default())
}

/// Whether a task failed within this time. The store does not say how long the task ran, so the
/// time since its creation counts.
pub(super) fn failed_early(task: &Task, monitor: Duration) -> bool {
    if task.observed_state() == TaskState::Rejected {
        return true;
    }
    let created = task.meta.as_ref().and_then(|meta| meta.created_at.as_ref());
    let lasted = status_time(task).zip(created).map(|(ended, created)| {
        let (ended, created) = (system_time(ended), system_time(created));
        ended.duration_since(created).unwrap_or_default()
    });
    slot::ended_by_itself(task)
        && !slot::has_succeeded(task)
        && lasted.is_none_or(|lasted| lasted <= monitor)
}

/// The task that the slot keeps.
pub(super) fn newest_of(tasks: &Tasks) -> Option<&Arc<Task>> {
    // A running task is preferred to a newer one that does not run.
    let running = tasks
        .iter()
        .rev()
        .find(|task| task.observed_state() == TaskState::Running);
    running.or(tasks.last())
}
