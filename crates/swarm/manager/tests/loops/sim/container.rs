//! How the containers of the simulation behave.

use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::{Task, TaskState};

/// What a task's container does. Its image decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContainerBehaviour {
    /// Runs until it is stopped.
    Runs,
    /// Starts, and exits with an error.
    Fails,
    /// The image does not exist.
    Rejected,
    /// Runs for a step, and exits with success.
    Completes,
    /// Stays in PREPARING for ever.
    Hangs,
}

impl ContainerBehaviour {
    fn of(task: &Task) -> Self {
        let Some(Runtime::Container(container)) =
            task.spec.as_ref().and_then(|s| s.runtime.as_ref())
        else {
            return Self::Runs;
        };
        match container.image.split(':').next().unwrap_or("") {
            "fails" => Self::Fails,
            "missing" => Self::Rejected,
            "completes" => Self::Completes,
            "hangs" => Self::Hangs,
            _ => Self::Runs,
        }
    }
}

/// The next state in which the agent puts a task.
pub(super) fn next_state(task: &Task) -> Option<(TaskState, &'static str)> {
    let (state, desired) = (task.observed_state(), task.wanted_state());
    if state > TaskState::Running {
        return None;
    }
    if desired >= TaskState::Shutdown {
        return Some((TaskState::Shutdown, ""));
    }
    let fate = ContainerBehaviour::of(task);
    if state == TaskState::Running {
        return (fate == ContainerBehaviour::Completes).then_some((TaskState::Complete, ""));
    }
    if state >= desired {
        return None;
    }
    match state {
        TaskState::Assigned => Some((TaskState::Accepted, "")),
        TaskState::Accepted => Some((TaskState::Preparing, "")),
        TaskState::Preparing if fate == ContainerBehaviour::Hangs => None,
        TaskState::Preparing if fate == ContainerBehaviour::Rejected => {
            Some((TaskState::Rejected, "No such image: missing"))
        }
        TaskState::Preparing => Some((TaskState::Ready, "")),
        TaskState::Ready => Some((TaskState::Starting, "")),
        TaskState::Starting if fate == ContainerBehaviour::Fails => {
            Some((TaskState::Failed, "task: non-zero exit (1)"))
        }
        TaskState::Starting => Some((TaskState::Running, "")),
        _ => None,
    }
}
