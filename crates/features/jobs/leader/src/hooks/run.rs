//! Starts the job of a hook, waits for its end, and applies or drops the pending spec.

use std::collections::BTreeMap;

use skep_api::task_output::mask_secrets;
use skep_manager::rejections::{MAX_ATTEMPTS, RETRY_DELAY, has_never_started};
use skep_manager::support::{ControlError, Hold, create_service, update_service};
use skep_objects::go_duration;
use skep_objects::jobs::{Run, RunResult, Trigger};
use skep_objects::swarmkit::{
    CreateServiceRequest, Service, ServiceSpec, Task, UpdateServiceRequest,
};
use skep_store::records::Protobuf;
use skep_store::{StoreObject as _, Tx, View};

use super::{announce, save};
use crate::one_off::{self, Purpose};
use crate::records::{HookJob, HookState, ReleaseHook, ServiceRecord as _};
use crate::settings::{Hook, labels_of};
use crate::step::{Result, Step};
use crate::{schedules, tasks};

/// Creates the job for the pending spec, unless an earlier one has not ended.
pub(super) fn start(tx: &mut Tx, id: &str, state: &mut HookState) -> Result<()> {
    let Some(Protobuf(pending)) = &state.pending else {
        return Ok(());
    };
    let (mut spec, left_out) = one_off::spec(tx, id, pending, Purpose::Hook, None);
    // A migration would succeed on an empty directory.
    if let Some(volume) = left_out.first() {
        return Err(ControlError::Invalid(format!(
            "a pre-deploy hook cannot mount the volume {volume}, which is for one task at a time: run the command \
             when the container starts, or as the hook of a service without that volume"
        )));
    }
    if let Some(job) = &state.job {
        let Some(task) = tx.tasks_by_service(&job.id).next().filter(|_| job.is_lost) else {
            return Ok(());
        };
        let node = tasks::node_name(tx, task);
        return Err(ControlError::Precondition(format!(
            "the previous pre-deploy hook may still run on {node}, which is down. If that host is off: \
             docker node update --availability drain {node}"
        )));
    }
    // The old tasks still hold theirs. Generic resources stay, because they give access to devices.
    let resources = spec.task.as_mut().and_then(|it| it.resources.as_mut());
    if let Some(reserved) = resources.and_then(|it| it.reservations.as_mut()) {
        (reserved.nano_cpus, reserved.memory_bytes) = (0, 0);
    }
    let container = spec.task.as_mut().and_then(|it| it.container_spec_mut());
    let (Some(container), Some(hook)) = (container, Hook::read(labels_of(Some(pending)))?) else {
        return Err(ControlError::Invalid(
            "only a service with containers can have a pre-deploy hook".to_owned(),
        ));
    };
    container.env.push("SKEP_PRE_DEPLOY=1".to_owned());
    (container.tty, container.open_stdin) = (false, false);
    container.args = hook.command;
    if !hook.keeps_entrypoint {
        container.command = std::mem::take(&mut container.args);
    }
    let created = create_service(tx, CreateServiceRequest { spec: Some(spec) })?;
    state.job = Some(HookJob {
        id: created.service.unwrap_or_default().id,
        started: tx.now().seconds,
        timeout_seconds: hook.timeout_seconds,
        has_timed_out: false,
        is_outdated: false,
        is_lost: false,
        retries: 0,
    });
    Ok(())
}

/// No client waits for this error, so it is recorded.
fn start_next(tx: &mut Tx, id: &str, state: &mut HookState) {
    if let Err(error) = start(tx, id, state) {
        state.pending = None;
        state.failure = Some(format!("the pre-deploy hook cannot start: {error}"));
    }
}

/// Returns true if the job's task was rejected, and is replaced now or after a delay.
fn retry(tx: &mut Tx, job: &mut HookJob, step: &mut Step) -> Result<bool> {
    let task = tx.tasks_by_service(&job.id).next();
    let Some(task) = task.filter(|it| has_never_started(it)).cloned() else {
        return Ok(false);
    };
    let (now, rejected_at) = (
        tx.now().seconds,
        task.meta.as_ref().and_then(|it| it.updated_at),
    );
    let due = rejected_at.unwrap_or_default().seconds + RETRY_DELAY.as_secs().cast_signed();
    let is_wanted = !job.is_outdated && !job.has_timed_out && tx.service(&job.id).is_some();
    let has_time = due.max(now) < job.started + job.timeout_seconds;
    if !is_wanted || !has_time || job.retries + 1 >= MAX_ATTEMPTS {
        return Ok(false);
    }
    step.wake_at(due);
    if now >= due {
        job.retries += 1;
        tx.remove_task(&task.id)?;
        Hold::clear(tx, &job.id)?;
    }
    Ok(true)
}

/// `logs` has the last lines of tasks that an earlier step has asked for.
pub fn advance(
    tx: &mut Tx,
    service: &Service,
    logs: &BTreeMap<String, String>,
    step: &mut Step,
) -> Result<()> {
    let mut state = HookState::load(tx, &service.id)?;
    let Some(job) = &mut state.job else {
        return Ok(());
    };
    step.is_running = true;
    if retry(tx, job, step)? {
        return save(tx, &service.id, &state);
    }
    let (deadline, exists) = (
        job.started + job.timeout_seconds,
        tx.service(&job.id).is_some(),
    );
    let is_running = tx
        .tasks_by_service(&job.id)
        .next()
        .is_none_or(|it| !tasks::has_ended(tx, it));
    if tx.now().seconds < deadline {
        step.wake_at(deadline);
    } else if is_running {
        job.has_timed_out = true;
        tasks::stop_all(tx, &job.id)?;
    }
    let task = tx.tasks_by_service(&job.id).next().cloned();
    let has_ended = match &task {
        Some(task) => tasks::has_ended(tx, task),
        // The orchestrator puts the job on hold when it creates the task.
        None => !exists || job.has_timed_out || Hold::is_on(tx, &job.id),
    };
    let is_unreachable = task
        .as_ref()
        .is_some_and(|it| tasks::is_on_down_node(tx, it));
    if has_ended || job.has_timed_out && is_unreachable && !job.is_lost {
        let log = task
            .as_ref()
            .and_then(|it| Some(mask_secrets(tx, it, logs.get(&it.id)?)));
        if let Some(task) = &task
            && log.is_none()
            && exists
            && !job.is_lost
            && !is_unreachable
            && !task.node_id.is_empty()
            && !has_never_started(task)
        {
            step.wanted_log = Some(task.id.clone());
            return save(tx, &service.id, &state);
        }
        let ended = job.clone();
        job.is_lost = true;
        if has_ended {
            state.job = None;
            one_off::remove(tx, &ended.id)?;
        }
        if !ended.is_lost {
            let failure = failure(tx, &ended, task.as_deref());
            let what = format!("ran the pre-deploy hook of the service {}", service.name());
            step.audit
                .push((what, failure.clone().unwrap_or_else(|| "done".to_owned())));
            conclude(
                tx,
                service,
                &mut state,
                &ended,
                failure,
                &log.unwrap_or_default(),
            )?;
        } else if state.pending.is_some() {
            // It was accepted between the removal of the lost task and this step.
            start_next(tx, &service.id, &mut state);
            announce(tx, &service.id, &mut state)?;
        }
    }
    save(tx, &service.id, &state)
}

/// `None` if the hook has succeeded.
fn failure(view: &View, job: &HookJob, task: Option<&Task>) -> Option<String> {
    let timed_out = format!(
        "timed out after {}",
        go_duration::print(job.timeout_seconds.saturating_mul(1_000_000_000))
    );
    match task {
        Some(task) if tasks::has_succeeded(task) => None,
        Some(task) if !job.has_timed_out => Some(format!("failed: {}", tasks::failure(view, task))),
        Some(task) if !task.has_stopped() => {
            Some(format!("{timed_out}: {}", tasks::failure(view, task)))
        }
        None if !job.has_timed_out => Some("failed: its task was removed".to_owned()),
        _ => Some(timed_out),
    }
}

/// Records the result of a job, and goes on with the pending spec.
fn conclude(
    tx: &mut Tx,
    service: &Service,
    state: &mut HookState,
    job: &HookJob,
    failure: Option<String>,
    log: &str,
) -> Result<()> {
    let result = if failure.is_some() {
        RunResult::Failed
    } else {
        RunResult::Succeeded
    };
    let message = format!("{}\n{log}", failure.as_deref().unwrap_or_default());
    let run = Run::new(Trigger::PreDeploy, job.started).start(job.started);
    state
        .history
        .add(run.finish(result, message.trim_end(), tx.now().seconds));
    if job.is_outdated {
        start_next(tx, &service.id, state);
    } else if let Some(Protobuf(spec)) = state.pending.take() {
        if failure.is_some() {
            state.failure = Some(format!("the pre-deploy hook {}", message.trim_end()));
        } else if let Some(result) = &mut state.for_release {
            *result = ReleaseHook::Succeeded;
        } else if let Err(error) = apply(&mut tx.dry_run(), service, &spec) {
            state.failure = Some(format!("it was refused after its pre-deploy hook: {error}"));
        } else {
            apply(tx, service, &spec)?;
            end_first_deployment(tx, &service.id, state)?;
        }
    }
    announce(tx, &service.id, state)
}

/// A spec whose hook has failed must not be the target of a rollback.
pub(super) fn end_first_deployment(tx: &mut Tx, id: &str, state: &mut HookState) -> Result<()> {
    if std::mem::take(&mut state.is_first) {
        tx.edit_service(id, |it| {
            (it.previous_spec, it.previous_spec_version) = (None, None)
        })?;
    }
    Ok(())
}

pub(super) fn apply(tx: &mut Tx, service: &Service, spec: &ServiceSpec) -> Result<()> {
    if service.spec.as_ref() == Some(spec) {
        return Ok(());
    }
    let request = UpdateServiceRequest {
        service_id: service.id.clone(),
        service_version: service.meta.as_ref().and_then(|it| it.version),
        spec: Some(spec.clone()),
        ..UpdateServiceRequest::default()
    };
    update_service(tx, request)?;
    schedules::on_change(tx, &service.id, Some(service))
}
