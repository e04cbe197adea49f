//! Tasks that a node has rejected before their command could run, for example because it did not get the image.
//!
//! A retry cannot run the command twice, so scheduled jobs and hooks are retried whatever their restart policy.

use std::time::Duration;

use skep_objects::swarmkit::{Task, TaskState};

/// The first task and its retries.
pub const MAX_ATTEMPTS: usize = 5;
/// Together, the retries outlast an election and the restart of a daemon.
pub const RETRY_DELAY: Duration = Duration::from_secs(5);

/// An agent keeps the message of the step that failed. A manager, which also rejects running tasks, writes its own.
#[must_use]
pub fn has_never_started(task: &Task) -> bool {
    task.observed_state() == TaskState::Rejected
        && task
            .status
            .as_ref()
            .is_some_and(|it| it.message == "preparing")
}
