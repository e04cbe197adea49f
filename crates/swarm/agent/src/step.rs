//! Decides what to do next with a task, and what the outcome means for its state. Pure functions.
//!
//! Invariant: a task's state never goes back, and each transition is one that
//! [`skep_objects::transitions`] allows the agent.

use skep_objects::explain::OUT_OF_MEMORY;
use skep_objects::swarmkit::TaskState;
use skep_objects::task_state::PREPARING_MESSAGE;

use crate::executor::TaskError;

/// What to do with a task next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Wait for a change.
    Idle,
    /// Report the next state.
    Advance(TaskState),
    /// Pull the image and create the container.
    Prepare,
    /// Start the container and wait until it is healthy.
    Start,
    /// Wait for the container to end.
    Wait,
    /// Stop the container.
    Shutdown,
}

/// Chooses the next action from the observed and the desired state.
pub fn next(observed: TaskState, desired: TaskState) -> Action {
    use TaskState::{
        Accepted, Assigned, Complete, Failed, New, Orphaned, Pending, Preparing, Ready, Rejected,
        Remove, Running, Shutdown, Starting,
    };
    if desired >= Shutdown {
        return if observed >= Complete {
            Action::Idle
        } else {
            Action::Shutdown
        };
    }
    if observed > desired {
        return Action::Idle;
    }
    match observed {
        Preparing => Action::Prepare,
        Starting => Action::Start,
        Running => Action::Wait,
        _ if observed >= desired => Action::Idle,
        New | Pending | Assigned => Action::Advance(Accepted),
        Accepted => Action::Advance(Preparing),
        Ready => Action::Advance(Starting),
        Complete | Shutdown | Failed | Rejected | Remove | Orphaned => Action::Idle,
    }
}

/// What the outcome of an action means for the task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepResult {
    /// The task has a new state. `docker service ps` shows the texts.
    State {
        /// The new state.
        state: TaskState,
        /// Describes the state. None keeps the last text.
        message: Option<&'static str>,
        /// Why the task failed. Empty if it did not.
        err: String,
        /// The container's exit code, if it has one.
        exit_code: Option<i64>,
    },
    /// Repeat the same action after a pause, and show why meanwhile.
    Wait(String),
    /// Repeat the same action after a pause.
    Retry(String),
}

/// The message of a state that the agent reports by itself.
pub fn message(state: TaskState) -> &'static str {
    match state {
        TaskState::Accepted => "accepted",
        TaskState::Preparing => PREPARING_MESSAGE,
        TaskState::Ready => "prepared",
        TaskState::Starting => "starting",
        TaskState::Running => "started",
        TaskState::Complete => "finished",
        TaskState::Shutdown => "shutdown",
        TaskState::New
        | TaskState::Pending
        | TaskState::Assigned
        | TaskState::Failed
        | TaskState::Rejected
        | TaskState::Remove
        | TaskState::Orphaned => "",
    }
}

/// Derives the task's next state from the outcome of an action.
pub fn finish_step(
    observed: TaskState,
    action: Action,
    outcome: Result<(), TaskError>,
) -> StepResult {
    let reached = match action {
        Action::Idle => observed,
        Action::Advance(state) => state,
        Action::Prepare => TaskState::Ready,
        Action::Start => TaskState::Running,
        Action::Wait => TaskState::Complete,
        Action::Shutdown => TaskState::Shutdown,
    };
    let mut told = None;
    let (err, exit_code) = match outcome {
        Ok(()) => {
            let exit_code = (action == Action::Wait).then_some(0);
            let message = Some(message(reached));
            return StepResult::State {
                state: reached,
                message,
                err: String::new(),
                exit_code,
            };
        }
        Err(TaskError::Temporary(reason)) => return StepResult::Retry(reason),
        Err(TaskError::Waiting(reason)) => return StepResult::Wait(reason),
        Err(TaskError::Changed) => {
            return StepResult::State {
                state: observed,
                message: Some(message(observed)),
                err: String::new(),
                exit_code: None,
            };
        }
        Err(
            error @ TaskError::Exit {
                code,
                out_of_memory,
                ..
            },
        ) => {
            told = out_of_memory.then_some(OUT_OF_MEMORY);
            (error.to_string(), Some(code))
        }
        Err(error @ (TaskError::Fatal(_) | TaskError::Unhealthy)) => (error.to_string(), None),
    };
    let state = if observed < TaskState::Starting {
        TaskState::Rejected
    } else {
        TaskState::Failed
    };
    StepResult::State {
        state,
        message: told,
        err,
        exit_code,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use TaskState::*;
    use skep_objects::transitions::{Owner, is_allowed};

    #[track_caller]
    fn check(observed: TaskState, desired: TaskState, action: Action) {
        assert_eq!(
            next(observed, desired),
            action,
            "{observed:?} wanted {desired:?}"
        );
    }

    #[test]
    fn a_wanted_task_goes_one_state_at_a_time() {
        check(Assigned, Running, Action::Advance(Accepted));
        check(Accepted, Running, Action::Advance(Preparing));
        check(Preparing, Running, Action::Prepare);
        check(Ready, Running, Action::Advance(Starting));
        check(Starting, Running, Action::Start);
        check(Running, Running, Action::Wait);
        check(Running, Complete, Action::Wait);
    }

    #[test]
    fn a_replacement_waits_when_ready() {
        check(Accepted, Ready, Action::Advance(Preparing));
        check(Preparing, Ready, Action::Prepare);
        check(Ready, Ready, Action::Idle);
    }

    #[test]
    fn an_unwanted_task_is_stopped_once() {
        for observed in [Assigned, Accepted, Preparing, Ready, Starting, Running] {
            check(observed, Shutdown, Action::Shutdown);
            check(observed, Remove, Action::Shutdown);
        }
        for observed in [Complete, Shutdown, Failed, Rejected, Orphaned] {
            check(observed, Shutdown, Action::Idle);
            check(observed, Running, Action::Idle);
        }
    }

    #[test]
    fn failures_before_the_start_reject() {
        let fatal = || Err(TaskError::Fatal("No such image: x:latest".into()));
        let state = |settled| match settled {
            StepResult::State { state, err, .. } => (state, err),
            StepResult::Retry(reason) | StepResult::Wait(reason) => panic!("{reason}"),
        };
        let text = "No such image: x:latest".to_owned();
        assert_eq!(
            state(finish_step(Preparing, Action::Prepare, fatal())),
            (Rejected, text.clone())
        );
        assert_eq!(
            state(finish_step(Starting, Action::Start, fatal())),
            (Failed, text)
        );
        let exit = Err(TaskError::Exit {
            code: 1,
            cause: None,
            out_of_memory: false,
        });
        let expect = (Failed, "task: non-zero exit (1)".to_owned());
        assert_eq!(state(finish_step(Running, Action::Wait, exit)), expect);
        let temporary = Err(TaskError::Temporary("later".into()));
        assert_eq!(
            finish_step(Preparing, Action::Prepare, temporary),
            StepResult::Retry("later".into())
        );
    }

    #[test]
    fn a_restarted_container_is_reported_and_waited_for_again() {
        let StepResult::State { state, err, .. } =
            finish_step(Running, Action::Wait, Err(TaskError::Changed))
        else {
            panic!("nothing is to be tried again")
        };
        assert_eq!((state, err.as_str()), (Running, ""));
        check(state, Running, Action::Wait);
    }

    #[test]
    fn every_outcome_is_a_transition_that_managers_accept() {
        let states = [Assigned, Accepted, Preparing, Ready, Starting, Running];
        let outcomes = [
            || Ok(()),
            || Err(TaskError::Fatal("x".into())),
            || {
                Err(TaskError::Exit {
                    code: 3,
                    cause: None,
                    out_of_memory: false,
                })
            },
        ];
        for observed in states {
            for desired in [Ready, Running, Complete, Shutdown, Remove] {
                let action = next(observed, desired);
                if action == Action::Idle {
                    continue;
                }
                for outcome in outcomes {
                    if matches!(action, Action::Advance(_)) && outcome().is_err() {
                        continue;
                    }
                    let StepResult::State { state, .. } = finish_step(observed, action, outcome())
                    else {
                        panic!("no retry was asked for")
                    };
                    assert!(state > observed);
                    assert!(
                        is_allowed(Owner::Agent, observed, state),
                        "{observed:?} -> {state:?}"
                    );
                }
            }
        }
    }
}
