//! The update supervisor. It replaces the tasks of outdated slots by tasks with the service's new
//! spec.
//!
//! Each call gets slots, either all of them or those that had events. It works on as many slots at
//! once as the parallelism allows, and returns when to call it again. A [`UpdateProgress`] has the progress
//! between calls. A new leader rebuilds it from the tasks that were created since the update
//! started.

mod canary_phase;
mod progress;
mod trace;

use std::time::Duration;

use skep_objects::jobs::UpdateKind;
use skep_objects::project_snapshot;
use skep_objects::swarmkit::{
    Service, Task, UpdateConfig, UpdateStatus, Version,
    update_config::{FailureAction, UpdateOrder},
    update_status::UpdateState,
};
use skep_objects::timestamp::duration;
use skep_store::TxError;

pub use self::progress::UpdateProgress;
use super::canary::{Canary, CanaryState};
use super::data_moves;
use super::down_nodes::{self, Stay};
use super::restart::StartWindow;
use super::service::{self, Mode};
use super::slot::{self, SlotKey, Tasks};
use crate::clock::MonotonicTime;
use crate::data_location::slot::single_writer_source;
use crate::pass::Pass;
use crate::volumes::replicated::update_blocker;

const DEFAULT_MONITOR_PERIOD: Duration = Duration::from_secs(5);
/// The shortest time that a new task gets to find a node. The scheduler retries as soon as there is
/// room, but not immediately.
const MIN_PLACEMENT_TIME: Duration = Duration::from_secs(1);

/// Identifies an update by its spec version and start.
type Identity = (Option<Version>, Option<prost_types::Timestamp>);

fn identity(service: &Service) -> Identity {
    let status = service.update_status.as_ref();
    (
        service.spec_version,
        status.and_then(|status| status.started_at),
    )
}

/// Slots with the tasks that an update may replace.
pub struct UpdatableSlots {
    pub slots: Vec<(SlotKey, Tasks)>,
    /// Whether these are all slots of the service.
    pub all: bool,
}

/// The service's update or rollback settings.
pub(crate) struct Config {
    parallelism: usize,
    delay: Duration,
    monitor: Duration,
    max_failure_ratio: f32,
    on_failure: FailureAction,
    order: UpdateOrder,
    is_rollback: bool,
    /// The update is at its canary: old tasks stay, and any failure of a new one fails the update.
    is_canary: bool,
}

impl Config {
    fn of(service: &Service) -> Self {
        let is_rollback = is_rollback(service);
        let spec = service.spec.as_ref();
        let given = spec.and_then(|spec| {
            if is_rollback {
                spec.rollback.as_ref()
            } else {
                spec.update.as_ref()
            }
        });
        let default = UpdateConfig {
            parallelism: 1,
            ..Default::default()
        };
        let config = given.unwrap_or(&default);
        Self {
            parallelism: match config.parallelism {
                0 => usize::MAX,
                some => usize::try_from(some).unwrap_or(usize::MAX),
            },
            delay: config.delay.as_ref().map_or(Duration::ZERO, duration),
            monitor: config
                .monitor
                .as_ref()
                .map_or(DEFAULT_MONITOR_PERIOD, duration),
            max_failure_ratio: config.max_failure_ratio,
            on_failure: config.failure_action(),
            order: config.order(),
            is_rollback,
            is_canary: false,
        }
    }

    /// How long a new task may wait for a node before the update continues with other slots.
    fn placement_timeout(&self) -> Duration {
        self.monitor.max(MIN_PLACEMENT_TIME)
    }
}

/// The result of a step: the progress, new tasks that wait to start, and when to call again.
type Step = (
    Option<UpdateProgress>,
    Vec<(String, StartWindow)>,
    Option<MonotonicTime>,
);

/// Continues the update of a service as far as possible.
pub fn advance(
    pass: &mut Pass<'_>,
    service: &Service,
    mode: Mode,
    seen: &UpdatableSlots,
    progress: Option<UpdateProgress>,
) -> Result<Step, TxError> {
    if is_paused(service) {
        return Ok((None, Vec::new(), None));
    }
    let outdated = seen.slots.iter();
    let outdated = outdated.filter(|(_, tasks)| is_outdated(service, tasks, pass));
    let outdated: Vec<&SlotKey> = outdated.map(|(key, _)| key).collect();
    if outdated.is_empty() && !is_in_progress(service) {
        return Ok((None, Vec::new(), None));
    }
    let mut service = service.clone();
    if service.update_status.is_none() {
        service = begin(pass, &service)?;
    }
    let mut config = Config::of(&service);
    if config.order == UpdateOrder::StartFirst && single_writer_source(pass.tx, &service).is_some()
    {
        config.order = UpdateOrder::StopFirst;
    }
    let tasks = seen.slots.iter().flat_map(|(_, tasks)| tasks);
    if let Some(why) = data_moves::missing_data(pass.tx, &service, tasks, pass.now) {
        let reason = format!("because the new task could not start: {why}. Then update again");
        fail(pass, &service, &config, &reason)?;
        return Ok((None, Vec::new(), None));
    }
    if wait_for_copy(pass, &service, &config)? {
        return Ok((None, Vec::new(), None));
    }
    let verdict = canary_phase::apply(pass, &service, mode, &mut config)?;
    let mut progress = match progress.filter(|progress| progress.is_of(&service)) {
        Some(progress) => progress,
        None => UpdateProgress::resumed(&service, mode, &outdated, &config, pass),
    };
    progress.note_results(&service, seen, outdated.len(), pass, &config);
    let failure = progress.has_failed_too_often(&config).then(|| {
        let task = progress.first_failed();
        format!("due to failure or early termination of task {task}")
    });
    if let Some(reason) = verdict.or(failure) {
        if config.is_canary {
            canary_phase::withdraw(pass, &service, mode)?;
        }
        fail(pass, &service, &config, &reason)?;
        return Ok((None, Vec::new(), None));
    }
    progress.sort_slots(&service, seen, pass);
    progress.stop_old_tasks(&service, seen, pass, &config)?;
    let started = progress.start_attempts(&service, mode, pass, &config)?;
    let wake = progress.next_wake(&config, pass.now);
    if wake.is_none() && progress.is_done() && !config.is_canary {
        complete(pass, &service.id)?;
        return Ok((None, started, None));
    }
    Ok((Some(progress), started, wake))
}

/// Keeps the old task running while its volumes are copied. A failed conversion pauses the update, and a failed move fails it.
fn wait_for_copy(pass: &mut Pass<'_>, service: &Service, config: &Config) -> Result<bool, TxError> {
    let (why, has_failed) = match update_blocker(pass.tx, service) {
        Some(conversion) => conversion,
        None => match data_moves::update_blocker(pass.tx, service) {
            Some((why, true)) => {
                let reason = format!("because the new task cannot run where its data is: {why}");
                return fail(pass, service, config, &reason).map(|()| true);
            }
            Some(moving) => moving,
            None => return Ok(false),
        },
    };
    pass.tx.edit_service(&service.id, |service| {
        let status = service.update_status.get_or_insert_default();
        status.message = why;
        if has_failed {
            status.set_state(match status.state() {
                UpdateState::RollbackStarted => UpdateState::RollbackPaused,
                _ => UpdateState::Paused,
            });
        }
    })?;
    Ok(true)
}

/// Whether an update or a rollback has begun and not ended.
pub fn is_in_progress(service: &Service) -> bool {
    matches!(
        state(service),
        UpdateState::Updating | UpdateState::RollbackStarted
    )
}

/// Whether the service has its spec from a rollback.
pub fn is_rollback(service: &Service) -> bool {
    matches!(
        state(service),
        UpdateState::RollbackStarted | UpdateState::RollbackPaused | UpdateState::RollbackCompleted
    )
}

/// Whether the update is paused, so that outdated slots stay as they are until a user decides.
pub fn is_paused(service: &Service) -> bool {
    matches!(
        state(service),
        UpdateState::Paused | UpdateState::RollbackPaused
    )
}

/// Whether a slot with these tasks needs to be updated.
pub fn is_outdated(service: &Service, tasks: &Tasks, pass: &Pass<'_>) -> bool {
    let live = tasks.iter().filter(|task| slot::is_live(task)).count();
    // An update must not move a task that waits for its node.
    let waits = |task| {
        matches!(
            down_nodes::stay(service, task, pass.tx, pass.now),
            Some(Stay::For(_))
        )
    };
    live > 1
        || tasks.iter().any(|task| {
            is_task_outdated(service, task, pass) && !(slot::is_live(task) && waits(task))
        })
}

/// Whether a task must be replaced by one with the service's current spec.
pub fn is_task_outdated(service: &Service, task: &Task, pass: &Pass<'_>) -> bool {
    service::is_dirty(pass.tx, service, task)
}

fn state(service: &Service) -> UpdateState {
    service
        .update_status
        .as_ref()
        .map_or(UpdateState::Unknown, UpdateStatus::state)
}

fn begin(pass: &mut Pass<'_>, service: &Service) -> Result<Service, TxError> {
    let now = pass.now.timestamp();
    let status = UpdateStatus {
        state: UpdateState::Updating.into(),
        started_at: Some(now),
        message: "update in progress".to_owned(),
        ..Default::default()
    };
    let service = pass
        .tx
        .edit_service(&service.id, |service| service.update_status = Some(status))?;
    Ok(service.as_ref().clone())
}

fn complete(pass: &mut Pass<'_>, service: &str) -> Result<(), TxError> {
    let now = pass.now.timestamp();
    Canary::clear(pass.tx, service)?;
    pass.tx.edit_service(service, |service| {
        let Some(status) = &mut service.update_status else {
            return;
        };
        let (state, message) = match status.state() {
            UpdateState::RollbackStarted => (UpdateState::RollbackCompleted, "rollback completed"),
            UpdateState::Updating => (UpdateState::Completed, "update completed"),
            _ => return,
        };
        status.set_state(state);
        status.message = if matches!(status.kind(), UpdateKind::Canary | UpdateKind::CanaryFailed) {
            format!("{message}; {}", status.message)
        } else {
            message.to_owned()
        };
        status.completed_at = Some(now);
    })?;
    Ok(())
}

/// Rolls the update back if that is the service's failure action, and otherwise pauses it.
fn fail(
    pass: &mut Pass<'_>,
    service: &Service,
    config: &Config,
    reason: &str,
) -> Result<(), TxError> {
    let now = pass.now.timestamp();
    // A verdict stays until the version changes, so that the next update does not try it again without traffic.
    let canary = Canary::of(pass.tx, service).ok().flatten();
    if !canary.is_some_and(|canary| matches!(canary.state, CanaryState::Failed(_))) {
        Canary::clear(pass.tx, &service.id)?;
    }
    // The previous spec of a restart by schedule may be months old.
    let is_restart = service
        .update_status
        .as_ref()
        .is_some_and(|it| it.kind() == UpdateKind::ScheduledRestart);
    let rolls_back = config.on_failure == FailureAction::Rollback
        && !is_restart
        && !config.is_rollback
        && service.previous_spec.is_some();
    if rolls_back && let Some(undone) = &service.spec {
        crate::image_records::hold_back_image(pass.tx, undone)?;
    }
    pass.tx.edit_service(&service.id, |service| {
        let started_at = service
            .update_status
            .as_ref()
            .and_then(|status| status.started_at);
        let (state, message, started_at) = if rolls_back {
            let previous = service.previous_spec.take();
            service.spec =
                previous.map(|it| project_snapshot::rolled_back(it, service.spec.as_ref()));
            service.spec_version = service.previous_spec_version.take();
            (
                UpdateState::RollbackStarted,
                format!("update rolled back {reason}"),
                Some(now),
            )
        } else if config.is_rollback {
            (
                UpdateState::RollbackPaused,
                format!("rollback paused {reason}"),
                started_at,
            )
        } else {
            (
                UpdateState::Paused,
                format!("update paused {reason}"),
                started_at,
            )
        };
        service.update_status = Some(UpdateStatus {
            state: state.into(),
            started_at,
            completed_at: None,
            message,
        });
    })?;
    Ok(())
}
