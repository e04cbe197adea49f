//! How far the tasks of a service's current spec have come.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost_types::{Duration, Timestamp};
use skep_manager::support::{Mode, availability, is_dirty, is_down, is_live, meets_constraints};
use skep_objects::TaskRow;
use skep_objects::release::Condition;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::task_status::RuntimeStatus;
use skep_objects::swarmkit::update_status::UpdateState;
use skep_objects::swarmkit::{Service, ServiceSpec, Task, TaskState};
use skep_objects::task_state::LISTENER_TIMEOUT;
use skep_store::View;

use crate::specs;

/// Docker's default for `update_config.monitor`.
const DEFAULT_MONITOR_MS: i64 = 5000;
/// A service that exits with 0 and restarts after at least this delay is periodic, and not failing.
const PERIODIC_DELAY_SECONDS: i64 = 60;

/// How long `service_started` waits for a health check in a stack's first release.
const HEALTH_GRACE_MS: i64 = 10_000;

const MAX_CLOCK_SKEW_MS: i64 = 60_000;

/// Times are milliseconds since 1970.
#[derive(Debug, Default)]
pub struct Health {
    pub wanted: u64,
    /// Tasks that run or have completed.
    pub up: u64,
    pub completed: u64,
    /// When those will have lasted for the monitoring period.
    pub stable_at: i64,
    /// Until when a task that runs may still be about to listen, as a database without a health check.
    pub listens_at: i64,
    /// The last change of such a task.
    changed_at: i64,
    pub is_updating: bool,
    /// A task pulls its image or waits for its data, or a job runs.
    pub is_busy: bool,
    /// A task has failed, and is not restarted.
    pub has_given_up: bool,
    /// The oldest first.
    pub failed: Vec<Arc<Task>>,
    /// A task that is not up yet.
    pub pending: Option<Arc<Task>>,
}

pub fn millis(time: Timestamp) -> i64 {
    time.seconds
        .saturating_mul(1000)
        .saturating_add(i64::from(time.nanos) / 1_000_000)
}

pub fn created_at(task: &Task) -> i64 {
    task.meta
        .as_ref()
        .and_then(|it| it.created_at)
        .map_or(0, millis)
}

fn duration_millis(Duration { seconds, nanos }: Duration) -> i64 {
    millis(Timestamp { seconds, nanos })
}

fn monitoring_period(spec: &ServiceSpec) -> i64 {
    spec.update
        .as_ref()
        .and_then(|it| it.monitor)
        .map_or(DEFAULT_MONITOR_MS, duration_millis)
}

/// How long the spec's own settings let the replacement of a task take.
pub fn allowed_pause(spec: &ServiceSpec) -> i64 {
    let container = spec.container_spec();
    let periods = [
        spec.update.as_ref().and_then(|it| it.delay),
        container.and_then(|it| it.stop_grace_period),
        container.and_then(|it| it.healthcheck.as_ref()?.start_period),
    ];
    periods
        .into_iter()
        .flatten()
        .map(duration_millis)
        .fold(monitoring_period(spec), i64::saturating_add)
}

impl Health {
    pub fn of(view: &View, service: &Service) -> Self {
        let (mode, mut health) = (Mode::of(service), Self::default());
        // A deployment does not run a scheduled job.
        let Some(spec) = service
            .spec
            .as_ref()
            .filter(|it| !(mode.is_job() && specs::has_schedule(it)))
        else {
            return health;
        };
        let nodes = mode.is_global().then(|| eligible_nodes(view, spec));
        health.wanted = match mode {
            Mode::Replicated { replicas: count } | Mode::ReplicatedJob { total: count, .. } => {
                count
            }
            Mode::Global | Mode::GlobalJob => nodes.as_ref().map_or(0, |it| it.len() as u64),
        };
        let state = service
            .update_status
            .as_ref()
            .filter(|_| !mode.is_job())
            .map(|it| it.state());
        health.is_updating = matches!(
            state,
            Some(UpdateState::Updating | UpdateState::RollbackStarted)
        );
        let iteration = service.job_status.and_then(|it| it.job_iteration);
        let (mut slots, mut replaced_at) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::new());
        for task in view.tasks_by_service(&service.id) {
            let is_current = match mode.is_job() {
                true => task.job_iteration == iteration,
                false => !is_dirty(view, service, task),
            };
            let node = task.node_id.as_str();
            let slot = (task.slot, mode.is_global().then_some(node));
            if !is_current {
                let newest = replaced_at.entry(slot).or_insert(0);
                *newest = created_at(task).max(*newest);
            } else if task.wanted_state() != TaskState::Remove
                && nodes.as_ref().is_none_or(|it| it.contains(node))
            {
                slots.entry(slot).or_default().push(task);
            }
        }
        health.is_busy = health.is_updating && slots.is_empty();
        for (slot, mut tasks) in slots {
            // The service may have had this spec before.
            tasks.retain(|it| !it.has_stopped() || Some(&created_at(it)) >= replaced_at.get(&slot));
            tasks.sort_by_key(|it| (is_live(it) && !it.has_stopped(), created_at(it)));
            health.add_slot(view, spec, &tasks);
        }
        health.failed.sort_by_key(|it| created_at(it));
        health
    }

    /// `tasks` end with the newest.
    fn add_slot(&mut self, view: &View, spec: &ServiceSpec, tasks: &[&Arc<Task>]) {
        let delay = spec.task.as_ref().and_then(|it| it.restart.as_ref()?.delay);
        let is_periodic = delay.is_some_and(|it| it.seconds >= PERIODIC_DELAY_SECONDS);
        let (earlier, newest) = match tasks {
            [earlier @ .., done, _]
                if is_periodic && done.observed_state() == TaskState::Complete =>
            {
                (earlier, *done)
            }
            [earlier @ .., newest] => (earlier, *newest),
            [] => return,
        };
        let has_exited = |it: &Task| {
            matches!(
                it.observed_state(),
                TaskState::Complete | TaskState::Failed | TaskState::Rejected
            )
        };
        self.failed.extend(
            earlier
                .iter()
                .filter(|it| has_exited(it))
                .map(|it| Arc::clone(it)),
        );
        let (state, is_job) = (newest.observed_state(), specs::is_job(spec));
        let is_reachable = view.node(&newest.node_id).is_some_and(|it| !is_down(it));
        if state == TaskState::Complete
            || state == TaskState::Running && is_live(newest) && is_reachable
        {
            self.up += 1;
            self.completed += u64::from(state == TaskState::Complete);
            let since = newest
                .meta
                .as_ref()
                .and_then(|it| it.updated_at)
                .map_or(0, millis);
            self.changed_at = self.changed_at.max(since);
            if awaits_listener(newest) {
                let limit = i64::try_from(LISTENER_TIMEOUT.as_millis()).unwrap_or(0);
                self.listens_at = self.listens_at.max(since.saturating_add(limit));
            }
            self.stable_at = self.stable_at.max(match (is_job, state) {
                (true, TaskState::Complete) => 0,
                (true, _) => i64::MAX,
                (false, _) => since.saturating_add(monitoring_period(spec)),
            });
            self.is_busy |= is_job && state == TaskState::Running;
        } else if has_exited(newest) {
            // The transaction that retires a failed task also creates its replacement.
            self.has_given_up |= !is_live(newest);
            self.failed.push(newest.clone());
        } else {
            self.is_busy |= state == TaskState::Preparing;
            self.pending = Some(newest.clone());
        }
    }

    pub fn fulfills(&self, condition: Condition) -> bool {
        match condition {
            Condition::Started => self.up >= self.wanted.min(1),
            Condition::Healthy => self.up >= self.wanted,
            Condition::Completed => self.completed >= self.wanted,
        }
    }

    /// When a task whose container runs, and is not healthy yet, counts as started anyway.
    pub fn overdue_at(&self) -> Option<i64> {
        let starting = self
            .pending
            .as_ref()
            .filter(|it| it.observed_state() == TaskState::Starting)?;
        let since = self
            .failed
            .first()
            .unwrap_or(starting)
            .meta
            .as_ref()?
            .updated_at?;
        Some(millis(since).saturating_add(HEALTH_GRACE_MS))
    }

    pub fn is_ready(&self, now: i64) -> bool {
        let was_clock_set_back = self.changed_at > now + MAX_CLOCK_SKEW_MS && !self.is_busy;
        self.up >= self.wanted && !self.is_updating && (self.stable_at <= now || was_clock_set_back)
    }

    /// For clients that get only one attempt.
    pub fn accepts_clients(&self, now: i64) -> bool {
        self.is_ready(now) && self.listens_at <= now
    }

    /// The task that best explains why the service is not ready.
    pub fn culprit(&self) -> Option<&Arc<Task>> {
        self.failed.last().or(self.pending.as_ref())
    }
}

fn awaits_listener(task: &Task) -> bool {
    let status = task.status.as_ref();
    let reported = status.and_then(|it| it.runtime_status.as_ref());
    matches!(reported, Some(RuntimeStatus::Container(it)) if it.awaits_listener)
}

fn eligible_nodes<'a>(view: &'a View, spec: &ServiceSpec) -> BTreeSet<&'a str> {
    let active = view
        .nodes()
        .filter(|it| !is_down(it) && availability(it) == Availability::Active);
    let eligible = active.filter(|it| {
        spec.task
            .as_ref()
            .is_none_or(|task| meets_constraints(it, task))
    });
    eligible.map(|it| it.id.as_str()).collect()
}

pub fn cause(task: &Task) -> String {
    let row = TaskRow::of(task);
    match task.observed_state() {
        TaskState::Complete => "its task has exited with 0".to_owned(),
        _ if row.err.is_empty() => format!("its task is {}", row.state),
        _ if row.why == row.err => row.err,
        _ => format!("{} ({})", row.err, row.why),
    }
}
