//! Holds an update at its first new task, until that canary has passed or failed.

use skep_objects::canary::{CANARY_FAILED, CANARY_MESSAGE, CanaryMode};
use skep_objects::go_duration;
use skep_objects::jobs::UpdateKind;
use skep_objects::swarmkit::update_config::UpdateOrder;
use skep_objects::swarmkit::{Service, TaskState};
use skep_store::{StoreObject as _, TxError};

use super::{Config, is_task_outdated};
use crate::orchestrator::canary::{Canary, CanaryState};
use crate::orchestrator::restart;
use crate::orchestrator::service::Mode;
use crate::orchestrator::slot::{self, Tasks};
use crate::pass::Pass;

/// Limits `config` to the canary while there is one, and keeps the update's message current. Returns why the update has
/// failed, if its canary has.
pub(super) fn apply(
    pass: &mut Pass<'_>,
    service: &Service,
    service_mode: Mode,
    config: &mut Config,
) -> Result<Option<String>, TxError> {
    let Some(mode) = mode_of_update(pass, service, config) else {
        return Ok(None);
    };
    // `swarm doctor` names a record that cannot be decoded. The update does not continue without it.
    let stored = Canary::of(pass.tx, service);
    let is_readable = stored.is_ok();
    let has_begun = match stored.ok().flatten().map(|canary| canary.state) {
        Some(CanaryState::Passed(why)) => return set_message(pass, service, &why).map(|()| None),
        Some(CanaryState::Failed(why)) => {
            config.is_canary = true;
            return Ok(Some(format!("{CANARY_FAILED}: {why}")));
        }
        Some(CanaryState::Running(_)) => true,
        None => false,
    };
    let live = pass
        .tx
        .tasks_by_service(&service.id)
        .filter(|task| slot::is_live(task));
    let (old, new): (Tasks, Tasks) = live
        .cloned()
        .partition(|task| is_task_outdated(service, task, pass));
    let has_running = |tasks: &Tasks| {
        tasks
            .iter()
            .any(|task| task.observed_state() == TaskState::Running)
    };
    if !has_begun && !has_running(&old) {
        let why = "skipped, because no old task runs to compare it with".to_owned();
        if is_readable {
            Canary::set(pass.tx, service, CanaryState::Passed(why))?;
        }
        return Ok(None);
    }
    if !has_begun {
        stop_earlier_canaries(pass, service, service_mode)?;
    }
    config.is_canary = true;
    config.order = UpdateOrder::StartFirst;
    config.parallelism = usize::from(new.is_empty());
    if !has_running(&new) {
        return set_message(pass, service, "starting one new task beside the old ones")
            .map(|()| None);
    }
    if is_readable {
        Canary::set(pass.tx, service, CanaryState::Running(mode))?;
    }
    let awaited = match mode {
        CanaryMode::Timed(period) => format!(
            "comparing its errors with those of the old tasks for {}",
            go_duration::print(i64::try_from(period.as_nanos()).unwrap_or(i64::MAX))
        ),
        CanaryMode::Manual => format!("waiting for `skep service promote {}`", service.name()),
    };
    set_message(pass, service, &awaited).map(|()| None)
}

fn mode_of_update(pass: &Pass<'_>, service: &Service, config: &Config) -> Option<CanaryMode> {
    let mode = CanaryMode::of(service.spec.as_ref()?)?.ok()?;
    let is_restart = service.update_status.as_ref()?.kind() == UpdateKind::ScheduledRestart;
    // An earlier release has stored the label without a check.
    (!config.is_rollback && !is_restart && Canary::obstacle(pass.tx, service).is_none())
        .then_some(mode)
}

fn set_message(pass: &mut Pass<'_>, service: &Service, text: &str) -> Result<(), TxError> {
    let message = format!("{CANARY_MESSAGE}{text}");
    if service
        .update_status
        .as_ref()
        .is_some_and(|status| status.message != message)
    {
        pass.tx.edit_service(&service.id, |service| {
            service.update_status.get_or_insert_default().message = message;
        })?;
    }
    Ok(())
}

/// The canary of an update that this one has replaced must not count as an old task. It is the younger one in its slot.
fn stop_earlier_canaries(
    pass: &mut Pass<'_>,
    service: &Service,
    mode: Mode,
) -> Result<(), TxError> {
    for (_, mut tasks) in slot::slots(pass.tx, &service.id, mode) {
        tasks.retain(|task| slot::is_live(task) && is_task_outdated(service, task, pass));
        tasks.sort_by_key(|task| task.spec_version.map(|version| version.index));
        for task in tasks.iter().skip(1) {
            restart::stop(pass, &task.id)?;
        }
    }
    Ok(())
}

/// Stops the new tasks that run beside old ones, so that a paused update gives them no more requests.
pub(super) fn withdraw(pass: &mut Pass<'_>, service: &Service, mode: Mode) -> Result<(), TxError> {
    for (_, tasks) in slot::slots(pass.tx, &service.id, mode) {
        let live = tasks.into_iter().filter(|task| slot::is_live(task));
        let (old, new): (Tasks, Tasks) =
            live.partition(|task| is_task_outdated(service, task, pass));
        if !old.is_empty() {
            new.iter()
                .try_for_each(|task| restart::stop(pass, &task.id))?;
        }
    }
    Ok(())
}
