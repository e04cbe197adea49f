//! Decides whether a scheduled run has ended, and how.

use std::collections::BTreeSet;

use skep_manager::rejections::has_never_started;
use skep_manager::support::{Hold, Mode, SlotKey, is_live, is_over};
use skep_objects::jobs::{Run, RunResult};
use skep_objects::swarmkit::update_status::UpdateState;
use skep_objects::swarmkit::{Service, Task, UpdateStatus};
use skep_store::Tx;

use crate::step::Step;
use crate::tasks::{failure, has_succeeded, is_on_down_node};

/// How long a global job may be without tasks. Nodes get 30 s to connect to a new leader.
const FIRST_TASK_TIMEOUT_SECONDS: i64 = 40;

pub fn is_in_progress(status: &UpdateStatus) -> bool {
    matches!(
        status.state(),
        UpdateState::Updating | UpdateState::RollbackStarted
    )
}

pub fn is_paused(status: &UpdateStatus) -> bool {
    matches!(
        status.state(),
        UpdateState::Paused | UpdateState::RollbackPaused
    )
}

/// The result with its message. `None` while the run goes on.
pub fn of(
    tx: &Tx,
    service: &Service,
    run: &Run,
    is_replacing: bool,
    step: &mut Step,
) -> Option<(RunResult, String)> {
    let Some(job) = &service.job_status else {
        return match &service.update_status {
            Some(status) if is_in_progress(status) => None,
            Some(status) if status.state() == UpdateState::RollbackCompleted => {
                Some((RunResult::Replaced, status.message.clone()))
            }
            Some(status) if is_paused(status) => Some((RunResult::Failed, status.message.clone())),
            _ => Some((RunResult::Succeeded, String::new())),
        };
    };
    let is_gone = |task: &Task| is_over(task) || is_on_down_node(tx, task);
    let mut all = tx.tasks_by_service(&service.id);
    if Hold::is_on(tx, &service.id) {
        let result = match is_replacing {
            true => (RunResult::Replaced, String::new()),
            false => (
                RunResult::Skipped,
                "the tasks from before the schedule have ended".to_owned(),
            ),
        };
        return all.all(|it| is_gone(it)).then_some(result);
    }
    let tasks: Vec<&Task> = all
        .map(|it| &**it)
        .filter(|it| it.job_iteration == job.job_iteration)
        .collect();
    // A failed task is live until the orchestrator has decided whether to retry it.
    if !tasks
        .iter()
        .all(|it| has_succeeded(it) || !is_live(it) && is_gone(it))
    {
        return None;
    }
    let mode = Mode::of(service);
    let slot = |task: &&Task| SlotKey::of(task, mode);
    let slots: BTreeSet<SlotKey> = tasks.iter().map(slot).collect();
    match mode {
        Mode::ReplicatedJob { total, .. } if (slots.len() as u64) < total => return None,
        Mode::GlobalJob if slots.is_empty() => {
            let deadline = run.started? + FIRST_TASK_TIMEOUT_SECONDS;
            step.wake_at(deadline);
            return (tx.now().seconds >= deadline)
                .then(|| (RunResult::Failed, "no node can run it".to_owned()));
        }
        _ => {}
    }
    let done: BTreeSet<SlotKey> = tasks
        .iter()
        .filter(|it| has_succeeded(it))
        .map(slot)
        .collect();
    let failed = tasks.iter().filter(|it| !done.contains(&slot(it)));
    // The command's own error matters more than a rejection before it.
    Some(match failed.min_by_key(|it| has_never_started(it)) {
        Some(task) => (RunResult::Failed, failure(tx, task)),
        None => (RunResult::Succeeded, String::new()),
    })
}
