//! Tasks that a node has rejected before their command could run, for example because it did not get the image.
//!
//! A retry cannot run the command twice, so scheduled jobs and hooks are retried whatever their restart policy.

use std::time::Duration;

use skep_objects::swarmkit::Task;
use skep_objects::task_state::FailedStep;

/// The first task and its retries.
pub const MAX_ATTEMPTS: usize = 5;
/// Together, the retries outlast an election and the restart of a daemon.
pub const RETRY_DELAY: Duration = Duration::from_secs(5);

#[must_use]
pub fn has_never_started(task: &Task) -> bool {
    task.failed_step() == Some(FailedStep::Prepare)
}
