//! Whether and how a task's container has ended.

use skep_engine::{ContainerStatus as EngineStatus, Phase};

use crate::executor::TaskError;

/// Whether the container has ended for good, and is not being restarted by a user.
pub(super) fn has_ended(status: &EngineStatus) -> bool {
    if status.comes_back {
        return false;
    }
    match status.phase {
        Phase::Exited | Phase::Dead | Phase::Removing | Phase::Removed => true,
        Phase::Created => !status.error.is_empty(),
        Phase::Running | Phase::Paused | Phase::Restarting => false,
    }
}

pub(super) fn exit(status: &EngineStatus) -> Result<(), TaskError> {
    if matches!(status.phase, Phase::Removing | Phase::Removed) && status.starts == 0 {
        return Err(TaskError::Fatal("container was removed".to_owned()));
    }
    if status.exit_code == 0 && status.error.is_empty() {
        return Ok(());
    }
    let cause = (!status.error.is_empty()).then(|| status.error.clone());
    Err(TaskError::Exit {
        code: status.exit_code,
        cause,
        out_of_memory: status.oom_killed,
    })
}
