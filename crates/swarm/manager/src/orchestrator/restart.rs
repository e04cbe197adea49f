//! The restart supervisor. It replaces stopped tasks according to their restart policy.
//!
//! The number of restarts is counted from the stored tasks of a slot, which the reaper keeps for
//! this. A replacement is created at once with the desired state READY, so that its node pulls the
//! image during the delay. It starts when the delay is over and the old task has stopped.

use std::sync::Arc;
use std::time::Duration;

use skep_objects::swarmkit::{
    Node, RestartPolicy, Service, Task, TaskState, restart_policy::RestartCondition,
    task_spec::Runtime,
};
use skep_objects::timestamp::{duration, system_time, unix_nanos};
use skep_store::{TxError, View};

use super::scheduled::is_scheduled;
use super::service::{self, Mode};
use super::slot::{self, SlotKey, Tasks};
use crate::clock::{Moment, MonotonicTime};
use crate::pass::Pass;
use crate::rejections::{MAX_ATTEMPTS, RETRY_DELAY, has_never_started};

/// Delay of a policy that sets none.
const DEFAULT_DELAY: Duration = Duration::from_secs(5);
/// Grace period of a service that sets none.
const DEFAULT_STOP_GRACE: Duration = Duration::from_secs(10);
/// How long after its grace period an old task may delay its replacement.
const MAX_WAIT_AFTER_GRACE: Duration = Duration::from_secs(50);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StartWindow {
    /// The earliest time.
    pub not_before: MonotonicTime,
    /// The time at which it starts even if the old task still runs.
    pub at_last: MonotonicTime,
}

impl StartWindow {
    /// The start after a delay from now, in a slot with these tasks.
    #[must_use]
    pub fn after(delay: Duration, slot: &Tasks, now: Moment) -> Self {
        let not_before = now.monotonic + delay;
        Self {
            not_before,
            at_last: not_before.max(now.monotonic + max_wait(slot)),
        }
    }

    /// The start of a replacement that an earlier leader created. The time since then counts.
    #[must_use]
    pub fn resumed(task: &Task, slot: &Tasks, now: Moment) -> Self {
        let created = task.meta.as_ref().and_then(|meta| meta.created_at.as_ref());
        let waited = created.map_or(Duration::ZERO, |created| now.since(created));
        let left = delay(policy(task)).saturating_sub(waited);
        let max_wait = max_wait(slot).saturating_sub(waited);
        Self {
            not_before: now.monotonic + left,
            at_last: now.monotonic + left.max(max_wait),
        }
    }
}

/// How long a replacement waits for the slot's old tasks to stop. It depends on their own grace
/// periods.
fn max_wait(slot: &Tasks) -> Duration {
    let ending = slot
        .iter()
        .filter(|task| !slot::is_live(task) && !slot::is_over(task));
    let grace = ending.map(|task| grace(task)).max();
    grace.unwrap_or(DEFAULT_STOP_GRACE) + MAX_WAIT_AFTER_GRACE
}

fn grace(task: &Task) -> Duration {
    let runtime = task.spec.as_ref().and_then(|spec| spec.runtime.as_ref());
    let given = match runtime {
        Some(Runtime::Container(container)) => container.stop_grace_period.as_ref(),
        _ => None,
    };
    given.map_or(DEFAULT_STOP_GRACE, duration)
}

fn policy(task: &Task) -> Option<&RestartPolicy> {
    task.spec.as_ref().and_then(|spec| spec.restart.as_ref())
}

fn delay(policy: Option<&RestartPolicy>) -> Duration {
    policy
        .and_then(|policy| policy.delay.as_ref())
        .map_or(DEFAULT_DELAY, duration)
}

/// Whether a stopped task is replaced. That of a scheduled job needs a limit, or a run that fails would never end.
pub(super) fn is_replaced(task: &Task, tasks: &Tasks, mode: Mode, view: &View) -> bool {
    if !is_scheduled(task, view) {
        return is_due(task, tasks, mode);
    }
    let attempts = tasks
        .iter()
        .filter(|it| it.job_iteration == task.job_iteration);
    has_never_started(task) && attempts.count() < MAX_ATTEMPTS
        || policy(task).is_some_and(|it| it.max_attempts > 0) && is_due(task, tasks, mode)
}

/// Whether its restart policy replaces a stopped task. `tasks` are those of its slot, oldest first.
#[must_use]
pub fn is_due(task: &Task, tasks: &Tasks, mode: Mode) -> bool {
    let policy = policy(task);
    let condition = policy.map_or(RestartCondition::Any, RestartPolicy::condition);
    let completed = task.observed_state() == TaskState::Complete;
    match condition {
        RestartCondition::None => return false,
        RestartCondition::OnFailure if completed => return false,
        RestartCondition::Any if mode.is_job() && completed => return false,
        RestartCondition::OnFailure | RestartCondition::Any => {}
    }
    let max_attempts = policy.map_or(0, |policy| policy.max_attempts);
    if max_attempts == 0 {
        return true;
    }
    let window = policy
        .and_then(|policy| policy.window.as_ref())
        .map(duration);
    let restarts = restarts(task, tasks, window.filter(|window| !window.is_zero()));
    u64::try_from(restarts).unwrap_or(u64::MAX) < max_attempts
}

/// The number of restarts in the slot with this spec version. If there is a window, only those
/// within it count.
fn restarts(task: &Task, tasks: &Tasks, window: Option<Duration>) -> usize {
    let same: Vec<&Arc<Task>> = tasks
        .iter()
        .rev()
        .skip_while(|other| other.id != task.id)
        .take_while(|other| {
            other.spec_version == task.spec_version && other.job_iteration == task.job_iteration
        })
        .collect();
    // Each task but the oldest replaced the one before it. A replacement of a task that was told to
    // stop, for example on a drained node, does not count as a restart.
    let pairs = same.windows(2);
    let replacements: Vec<&Arc<Task>> = pairs
        .filter(|pair| slot::ended_by_itself(pair[1]))
        .map(|pair| pair[0])
        .collect();
    let Some(window) = window else {
        return replacements.len();
    };
    let stopped = task
        .status
        .as_ref()
        .and_then(|s| s.applied_at.as_ref().or(s.timestamp.as_ref()));
    let Some(from) = stopped.and_then(|at| system_time(at).checked_sub(window)) else {
        return replacements.len();
    };
    let from = unix_nanos(&from.into());
    let created = |task: &Task| task.meta.as_ref()?.created_at.as_ref().map(unix_nanos);
    replacements
        .iter()
        .filter(|task| created(task).is_some_and(|created| created > from))
        .count()
}

/// Stops a task, and creates a replacement if the restart policy asks for one. Returns the
/// replacement and its start if it has to wait.
pub fn restart(
    pass: &mut Pass<'_>,
    service: &Service,
    task: &Task,
    mode: Mode,
) -> Result<Option<(String, StartWindow)>, TxError> {
    if task.wanted_state() > TaskState::Complete {
        return Ok(None);
    }
    let slot = slot::slot_of(pass.tx, task, mode);
    stop(pass, &task.id)?;
    if !is_replaced(task, &slot, mode, pass.tx) {
        return Ok(None);
    }
    // The delay slows down tasks that fail. A task that lost its node did not fail.
    let delay = if service::has_lost_node(pass.tx, task) {
        Duration::ZERO
    } else if has_never_started(task) && is_scheduled(task, pass.tx) {
        delay(policy(task)).max(RETRY_DELAY)
    } else {
        delay(policy(task))
    };
    let slot = SlotKey::of(task, mode);
    let (id, start) = replace(pass, service, &slot, mode, delay)?;
    Ok(start.map(|start| (id, start)))
}

/// Creates a task in a slot, to start after this delay. Returns its start, or none if it starts
/// now.
pub fn replace(
    pass: &mut Pass<'_>,
    service: &Service,
    slot: &SlotKey,
    mode: Mode,
    delay: Duration,
) -> Result<(String, Option<StartWindow>), TxError> {
    let mut task = service::new_task(service, slot, TaskState::Ready, pass.tx, pass.now);
    let tasks = slot::slot_of(pass.tx, &task, mode);
    let start = StartWindow::after(delay, &tasks, pass.now);
    if delay.is_zero() && old_tasks_stopped(&tasks, &task.id, pass.tx) {
        task.set_desired_state(mode.goal());
        return Ok((pass.tx.create_task(task)?.id.clone(), None));
    }
    Ok((pass.tx.create_task(task)?.id.clone(), Some(start)))
}

/// Asks the agent to stop a task.
pub fn stop(pass: &mut Pass<'_>, task: &str) -> Result<(), TxError> {
    raise_desired_state(pass, task, TaskState::Shutdown)
}

/// Raises a task's desired state.
pub fn raise_desired_state(
    pass: &mut Pass<'_>,
    task: &str,
    desired: TaskState,
) -> Result<(), TxError> {
    if pass.tx.task(task).is_none() {
        return Ok(());
    }
    pass.tx.edit_task(task, |task| {
        if task.wanted_state() < desired {
            task.set_desired_state(desired);
        }
    })?;
    Ok(())
}

/// Whether the slot's old tasks have stopped, as far as the managers can know.
#[must_use]
pub fn old_tasks_stopped(slot: &Tasks, replacement: &str, view: &View) -> bool {
    slot.iter()
        .filter(|task| task.id != replacement && !slot::is_live(task))
        .all(|task| {
            slot::is_over(task) || {
                let node: Option<&Node> = view.node(&task.node_id).map(Arc::as_ref);
                node.is_none_or(service::is_down)
            }
        })
}
