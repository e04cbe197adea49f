//! Changes the state of tasks. [`skep_objects::transitions`] says which part of the control plane may do so.

use std::time::Duration;

use skep_objects::Text;
use skep_objects::swarmkit::{Task, TaskState, TaskStatus};
use skep_objects::timestamp::system_time;
pub use skep_objects::transitions::Owner;
use skep_objects::transitions::is_allowed;

use crate::clock::Moment;

/// Changes a task's state. If the transition belongs to another owner, logs that and changes
/// nothing.
pub fn advance(task: &mut Task, owner: Owner, to: TaskState, message: &str, now: Moment) -> bool {
    let from = task.observed_state();
    if !is_allowed(owner, from, to) {
        tracing::error!(
            task.id,
            ?owner,
            ?from,
            ?to,
            "task state not changed: the transition belongs to another manager component"
        );
        return false;
    }
    tracing::debug!(
        task.id,
        ?owner,
        ?from,
        ?to,
        duration = ?time_in_state(task, now),
        "task state changed"
    );
    let status = task.status.get_or_insert_default();
    *status = TaskStatus {
        timestamp: Some(now.timestamp()),
        message: message.into(),
        err: Text::default(),
        applied_at: None,
        applied_by: Text::default(),
        ..std::mem::take(status)
    };
    status.set_state(to);
    true
}

/// Whether the task should run or complete, now or later.
#[must_use]
pub fn is_live(task: &Task) -> bool {
    task.wanted_state() <= TaskState::Complete
}

/// How long the task has had its state. Zero if it has no status.
fn time_in_state(task: &Task, now: Moment) -> Duration {
    let status = task.status.as_ref();
    let since = status.and_then(|status| status.timestamp.as_ref());
    let since = since.map_or(now.wall, system_time);
    now.wall.duration_since(since).unwrap_or_default()
}

/// Writes into the status why the task does not continue. Changes nothing if the text is there
/// already.
pub fn explain(task: &mut Task, error: &str, now: Moment) {
    let status = task.status.get_or_insert_default();
    if status.err != error {
        status.err = error.into();
        status.timestamp = Some(now.timestamp());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_transitions_are_not_made() {
        let now = Moment::new(std::time::SystemTime::UNIX_EPOCH, Default::default());
        let mut task = Task::default();
        assert!(!advance(
            &mut task,
            Owner::Scheduler,
            TaskState::Assigned,
            "",
            now
        ));
        assert!(advance(
            &mut task,
            Owner::Allocator,
            TaskState::Pending,
            "waits",
            now
        ));
        assert_eq!(task.observed_state(), TaskState::Pending);
        assert!(!advance(
            &mut task,
            Owner::Allocator,
            TaskState::Pending,
            "waits",
            now
        ));
    }
}
