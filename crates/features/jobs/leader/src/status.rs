//! Shows schedules and hooks to clients: as the update status, as a history, and as problems.

use prost_types::Timestamp;
use skep_objects::api::encode::unix_time;
use skep_objects::jobs::{
    HOOK_FAILED_MESSAGE, HOOK_MESSAGE, Run, RunResult, SCHEDULED_MESSAGE, ServiceRuns, Trigger,
};
use skep_objects::problems::{Level, Problem, Subject};
use skep_objects::swarmkit::update_status::UpdateState;
use skep_objects::swarmkit::{Service, UpdateStatus};
use skep_store::records::Protobuf;
use skep_store::{StoreObject as _, TxError, View};

use crate::records::{HookState, ScheduleState, ServiceRecord as _};
use crate::settings::reads_cronjob_labels;
use crate::settings::{Schedule, labels_of};
use crate::tasks::error_of;

/// So many skipped or replaced runs in a row are a problem.
const MAX_MISSED_RUNS: usize = 3;

/// The schedule of a service, and its last runs and hooks.
pub fn runs(view: &View, service: &Service) -> Result<ServiceRuns, TxError> {
    let (state, hook) = (
        ScheduleState::load(view, &service.id)?,
        HookState::load(view, &service.id)?,
    );
    let running = hook
        .job
        .filter(|it| !it.is_lost)
        .map(|it| Run::new(Trigger::PreDeploy, it.started).start(it.started));
    let unfinished = [state.waiting, state.current, running]
        .into_iter()
        .flatten();
    let mut runs: Vec<Run> = unfinished
        .chain(state.history.0)
        .chain(hook.history.0)
        .collect();
    runs.sort_by_key(|it| std::cmp::Reverse(it.due));
    Ok(match Schedule::read(view, service.spec.as_ref()) {
        Ok(Some(schedule)) => ServiceRuns {
            time_zone: schedule.ticks.zone_name().to_owned(),
            overlap: schedule.overlap.name().to_owned(),
            schedule: schedule.text,
            next_run: state.next,
            paused: schedule.is_paused,
            runs,
        },
        _ => ServiceRuns {
            runs,
            ..ServiceRuns::default()
        },
    })
}

/// An unreadable record is shown as a failure, because no pending spec can be applied.
fn hook_state(view: &View, service: &Service) -> HookState {
    HookState::load(view, &service.id).unwrap_or_else(|error| HookState {
        failure: Some(error.to_string()),
        ..HookState::default()
    })
}

/// Clients see a pending spec as the service's, so that their next update is based on it. The update status is what
/// Docker's clients wait for, and print.
pub fn describe(view: &View, service: &mut Service) {
    let hook = hook_state(view, service);
    let mut time = service.meta.as_ref().and_then(|it| it.updated_at);
    let (state, message) = if let (Some(Protobuf(spec)), Some(job)) = (hook.pending, hook.job) {
        if hook.for_release.is_some() {
            return;
        }
        service.previous_spec = service.spec.replace(spec).filter(|_| !hook.is_first);
        // Docker's CLI reads once which iteration it has to wait for.
        if !hook.is_first
            && let Some(status) = &mut service.job_status
        {
            status.job_iteration.get_or_insert_default().index += 1;
        }
        time = Some(Timestamp {
            seconds: job.started,
            nanos: 0,
        });
        let name = view.service(&job.id).map_or("", |it| it.name());
        let unplaced = view
            .tasks_by_service(&job.id)
            .find(|it| it.node_id.is_empty());
        let progress = match unplaced.map_or("", |it| error_of(it)) {
            _ if job.is_outdated => format!("waits for the previous one, {name}"),
            "" => format!("runs as {name}"),
            error => format!("is pending: {error}"),
        };
        (UpdateState::Updating, format!("{HOOK_MESSAGE} {progress}"))
    } else if let Some(failure) = hook.failure {
        (
            UpdateState::Paused,
            format!("{HOOK_FAILED_MESSAGE} {failure}"),
        )
    } else if service.job_status.is_some()
        && service.update_status.is_none()
        && let Ok(state) = ScheduleState::load(view, &service.id)
        && !state.definition.is_empty()
    {
        let next = state
            .next
            .map(|it| format!("the next run is at {}", unix_time(it, 0)));
        let next = next.as_deref().unwrap_or("no run is planned");
        (
            UpdateState::Completed,
            format!("{SCHEDULED_MESSAGE}: {next}"),
        )
    } else {
        return;
    };
    service.update_status = Some(UpdateStatus {
        state: state.into(),
        started_at: time,
        completed_at: time.filter(|_| state == UpdateState::Completed),
        message,
    });
}

pub fn problems(view: &View, service: &Service) -> Vec<Problem> {
    let name = service.name();
    let problem = |level, source: &str, text: String, why: &str| Problem {
        level,
        check: "services".to_owned(),
        source: source.to_owned(),
        text,
        // Without the hook's output, which does not belong in an alert.
        why: why.lines().next().unwrap_or_default().to_owned(),
        advice: format!("see `skep service history {name}`"),
        about: vec![Subject::new("services", &service.id, name)],
        ..Problem::default()
    };
    let mut found = Vec::new();
    if let Some(failure) = hook_state(view, service).failure {
        found.push(problem(
            Level::Bad,
            "hook",
            format!("The last deployment of {name} was not applied"),
            &failure,
        ));
    }
    let state = ScheduleState::load(view, &service.id).unwrap_or_else(|error| {
        let text = format!("The scheduled runs of {name} are unknown");
        found.push(problem(Level::Bad, "runs", text, &error.to_string()));
        ScheduleState::default()
    });
    let last = state
        .history
        .0
        .iter()
        .find(|it| matches!(it.result, RunResult::Succeeded | RunResult::Failed));
    if let Err(error) = Schedule::read(view, service.spec.as_ref()) {
        let text = format!("The schedule of {name} is ignored");
        found.push(Problem {
            advice: format!("correct the label: skep service update --label-add KEY=VALUE {name}"),
            ..problem(Level::Bad, "schedule", text, &error.to_string())
        });
    } else if let Some(run) = last.filter(|it| it.result == RunResult::Failed) {
        found.push(problem(
            Level::Bad,
            "schedule",
            format!("The last scheduled run of {name} failed"),
            &run.message,
        ));
    } else if let Some((level, text, why)) = missed_runs(&state, name) {
        found.push(problem(level, "schedule", text, why));
    }
    let query = labels_of(service.spec.as_ref()).get("swarm.cronjob.query-registry");
    if query.is_some_and(|it| it == "true") && reads_cronjob_labels(view) {
        let text = format!("swarm.cronjob.query-registry has no effect on {name}");
        found.push(problem(
            Level::Odd,
            "labels",
            text,
            "each run uses the image of the last deployment",
        ));
    }
    found
}

/// The level, text and cause of the problem if the last ticks had no complete run.
fn missed_runs<'a>(state: &'a ScheduleState, name: &str) -> Option<(Level, String, &'a str)> {
    let is_missed = |it: &&Run| {
        it.result == RunResult::Replaced
            || it.result == RunResult::Skipped && it.trigger == Trigger::Schedule
    };
    let missed: Vec<&Run> = state.history.0.iter().take_while(is_missed).collect();
    let last = *missed.first()?;
    let (text, why) = match last.result {
        RunResult::Replaced => (
            format!("The last run of {name} did not finish"),
            "it was replaced",
        ),
        _ => (
            format!("A scheduled run of {name} was skipped"),
            &*last.message,
        ),
    };
    Some(match missed.len() >= MAX_MISSED_RUNS {
        true => (
            Level::Bad,
            format!("The scheduled runs of {name} are skipped or replaced repeatedly"),
            why,
        ),
        false => (Level::Odd, text, why),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use skep_store::records::{Json, Record};

    #[derive(serde::Serialize, serde::Deserialize)]
    struct Newer {}

    impl Record for Newer {
        const KIND: &str = HookState::KIND;
        const VERSION: u32 = 2;
        type Encoding = Json;
    }

    #[test]
    fn the_third_skipped_tick_in_a_row_is_a_problem() {
        use RunResult::{Skipped, Succeeded};
        let mut state = ScheduleState::default();
        let levels = [Skipped, Skipped, Skipped, Succeeded].map(|result| {
            state
                .history
                .add(Run::new(Trigger::Schedule, 0).finish(result, "", 0));
            missed_runs(&state, "report").map(|it| it.0)
        });
        assert_eq!(
            levels,
            [Some(Level::Odd), Some(Level::Odd), Some(Level::Bad), None]
        );
    }

    #[tokio::test]
    async fn an_unreadable_hook_is_a_problem() {
        let store = skep_store::Store::in_memory();
        let stored = store.update(|tx| Newer {}.put_as(tx, "hook/"));
        stored.await.unwrap();
        let mut service = Service::default();
        assert_eq!(problems(&store.view(), &service)[0].source, "hook");
        describe(&store.view(), &mut service);
        assert_eq!(service.update_status.unwrap().state(), UpdateState::Paused);
    }
}
