//! Schedules: starts a job or restarts a service at each tick.

mod outcome;
mod ticks;

use skep_manager::support::{ControlError, Hold, is_over};
use skep_objects::SCHEDULE_LABEL;
use skep_objects::jobs::{RESTART_MESSAGE, Run, RunResult, Trigger, UpdateKind};
use skep_objects::swarmkit::update_status::UpdateState;
use skep_objects::swarmkit::{JobStatus, Service, UpdateStatus, Version};
use skep_store::{StoreObject as _, Tx};

use crate::records::{HookState, ScheduleState, ServiceRecord as _};
use crate::settings::{Overlap, Schedule, has_job_mode, labels_of};
use crate::step::{Result, Step};
use crate::tasks;

const HOLD_REASON: &str = "schedule";

/// A deployment does not run a scheduled job. Only `--force` does.
pub fn on_change(tx: &mut Tx, id: &str, old: Option<&Service>) -> Result<()> {
    let Some(service) = tx.service(id).cloned() else {
        return Ok(());
    };
    let schedule = Schedule::read(tx, service.spec.as_ref())?;
    // As from a variable that is not set. The job would run at once.
    if service.job_status.is_some()
        && labels_of(service.spec.as_ref())
            .get(SCHEDULE_LABEL)
            .is_some_and(String::is_empty)
    {
        return Err(ControlError::Invalid(format!(
            "the label {SCHEDULE_LABEL} is empty: remove it to run the job now"
        )));
    }
    let mut state = adopt(tx, &service, schedule.as_ref())?;
    if let Some(old) = old.filter(|it| it.job_status.is_some())
        && let Some(schedule) = schedule.filter(|it| it.is_job)
    {
        let is_rollback = service
            .update_status
            .as_ref()
            .is_some_and(outcome::is_in_progress);
        tx.edit_service(id, |it| {
            it.job_status = old.job_status;
            it.update_status.take_if(|_| is_rollback);
        })?;
        tasks::remove_unassigned(tx, id)?;
        let forced = |it: &Service| Some(it.spec.as_ref()?.task.as_ref()?.force_update);
        if forced(&service) > forced(old) && !is_rollback {
            let (now, is_busy) = (tx.now().seconds, state.current.is_some());
            ticks::enqueue(
                &mut state,
                Run::new(Trigger::Manual, now),
                schedule.overlap,
                is_busy,
                now,
            );
        }
    }
    Ok(state.save(tx, id)?)
}

/// The state for a schedule that may be new, changed or removed. A job is put on hold until its next run.
fn adopt(tx: &mut Tx, service: &Service, schedule: Option<&Schedule>) -> Result<ScheduleState> {
    let (id, now) = (&service.id, tx.now().seconds);
    let mut state = ScheduleState::load(tx, id)?;
    let is_job = schedule.is_some_and(|it| it.is_job);
    let has_job_mode = service.spec.as_ref().is_some_and(has_job_mode);
    let changes_mode = !has_job_mode && is_job != service.job_status.is_some();
    if changes_mode {
        // Above the iteration of any task that is left from an earlier schedule.
        let job_iteration = Some(Version {
            index: service.version(),
        });
        tx.edit_service(id, |it| {
            it.job_status = is_job.then_some(JobStatus {
                job_iteration,
                last_execution: None,
            });
            it.update_status = None;
        })?;
    }
    let Some(schedule) = schedule else {
        Hold::set(tx, id, HOLD_REASON, false)?;
        return Ok(ScheduleState::default());
    };
    if state.definition.is_empty() || changes_mode {
        let is_running = is_job && tx.tasks_by_service(id).any(|it| !is_over(it));
        state.current = is_running.then(|| Run::new(Trigger::Manual, now).start(now));
        Hold::set(tx, id, HOLD_REASON, is_job && !(is_running && has_job_mode))?;
    }
    ticks::follow_definition(&mut state, schedule, now);
    Ok(state)
}

pub fn advance(tx: &mut Tx, service: &Service, step: &mut Step) -> Result<()> {
    // A label that was stored before it was checked is reported as a problem.
    let Ok(schedule) = Schedule::read(tx, service.spec.as_ref()) else {
        return Ok(());
    };
    let (id, now) = (&service.id, tx.now().seconds);
    let mut state = adopt(tx, service, schedule.as_ref())?;
    let (Some(schedule), Some(service)) = (schedule, tx.service(id).cloned()) else {
        return Ok(state.save(tx, id)?);
    };
    let hook = HookState::load(tx, id)?;
    follow_run(tx, &service, &schedule, &mut state, step)?;
    let is_busy = state.current.is_some();
    ticks::enqueue_due(&mut state, &schedule, is_busy, now);

    let status = service.update_status.as_ref().filter(|_| !schedule.is_job);
    let is_deploying = hook.pending.is_some()
        || status.is_some_and(|it| {
            outcome::is_in_progress(it) && it.kind() != UpdateKind::ScheduledRestart
        });
    if state.waiting.is_some() && is_busy && schedule.overlap == Overlap::Replace && !is_deploying {
        if schedule.is_job {
            state.is_replacing = true;
            Hold::set(tx, id, HOLD_REASON, true)?;
            tasks::stop_all(tx, id)?;
        } else if let Some(run) = state.current.take() {
            state.history.add(run.finish(RunResult::Replaced, "", now));
        }
    }
    if state.current.is_none()
        && !is_deploying
        && let Some(run) = state.waiting.take()
    {
        if hook.is_first {
            state.history.add(run.finish(
                RunResult::Skipped,
                "the service's pre-deploy hook has failed",
                now,
            ));
        } else if status.is_some_and(outcome::is_paused) {
            // A restart would give the remaining tasks the spec that has failed.
            state.history.add(run.finish(
                RunResult::Skipped,
                "the service's update is paused",
                now,
            ));
        } else {
            start(tx, id, schedule.is_job)?;
            step.audit.push((
                format!("started a run of the scheduled service {}", service.name()),
                "done".to_owned(),
            ));
            state.current = Some(run.start(now));
        }
    }
    step.is_running |= state.current.is_some();
    if let Some(next) = state.next {
        step.wake_at(next);
    }
    Ok(state.save(tx, id)?)
}

/// Records the end of the current run, or stops it at its time limit.
fn follow_run(
    tx: &mut Tx,
    service: &Service,
    schedule: &Schedule,
    state: &mut ScheduleState,
    step: &mut Step,
) -> Result<()> {
    let Some(run) = state.current.clone() else {
        return Ok(());
    };
    let (id, now) = (&service.id, tx.now().seconds);
    if let Some((result, message)) = outcome::of(tx, service, &run, state.is_replacing, step) {
        state.history.add(match state.has_timed_out {
            true => run.finish(RunResult::Failed, "it exceeded its time limit", now),
            false => run.finish(result, &message, now),
        });
        (state.current, state.is_replacing, state.has_timed_out) = (None, false, false);
        Hold::set(tx, id, HOLD_REASON, schedule.is_job)?;
    } else if let Some((started, limit)) = run.started.zip(schedule.timeout_seconds) {
        let deadline = started.saturating_add(limit);
        if now < deadline {
            step.wake_at(deadline);
        } else {
            state.has_timed_out = true;
            Hold::set(tx, id, HOLD_REASON, true)?;
            tasks::stop_all(tx, id)?;
        }
    }
    Ok(())
}

fn start(tx: &mut Tx, id: &str, is_job: bool) -> Result<()> {
    let now = Some(tx.now());
    Hold::set(tx, id, HOLD_REASON, false)?;
    tx.edit_service(id, |service| {
        if is_job {
            let status = service.job_status.get_or_insert_default();
            status.job_iteration.get_or_insert_default().index += 1;
            status.last_execution = now;
            return;
        }
        // The previous spec stays, so that the last deployment can still be rolled back.
        service.spec_version = service.meta.as_ref().and_then(|it| it.version);
        service
            .spec
            .get_or_insert_default()
            .task
            .get_or_insert_default()
            .force_update += 1;
        service.update_status = Some(UpdateStatus {
            state: UpdateState::Updating.into(),
            started_at: now,
            completed_at: None,
            message: RESTART_MESSAGE.to_owned(),
        });
    })?;
    Ok(())
}
