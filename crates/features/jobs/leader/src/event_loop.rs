//! The leader's loop: looks at a service when an event concerns it, or its deadline has come.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use skep_async::boxed;
use skep_async_trait::async_trait;
use skep_manager::support::affects_tasks;
use skep_objects::jobs::CRONJOB_SCHEDULE;
use skep_objects::swarmkit::Service;
use skep_objects::{ONE_OFF_ATTACHED_LABEL, ONE_OFF_LABEL, SCHEDULE_LABEL};
use skep_store::{Event, Object, Store, Tx, UpdateError, View};
use skep_supervisor::{Degradation, ServiceError, StatusHandle};
use tokio::task::JoinSet;

use crate::records::{HookState, ScheduleState, ServiceRecord as _};
use crate::settings::labels_of;
use crate::step::{self, Step};
use crate::{hooks, one_off, schedules};

/// Deadlines are times of day, and no event reports that the clock was set.
const MAX_SLEEP: Duration = Duration::from_secs(30);
const RETRY_SECONDS: i64 = 10;

/// What the loop needs from the daemon around it.
#[async_trait]
pub trait Daemon: std::fmt::Debug + Send + Sync + 'static {
    /// The end of a task's output, or why it cannot be read. It returns within seconds.
    async fn last_lines(&self, task: &str) -> String;

    async fn audit(&self, what: String, result: String);
}

/// All sets and maps have ids of services, except those of logs, which have ids of tasks.
#[derive(Default)]
struct Agenda {
    marked: BTreeSet<String>,
    running: BTreeSet<String>,
    deadlines: BTreeSet<(i64, String)>,
    failing: BTreeMap<String, Degradation>,
    requested_logs: BTreeSet<String>,
    logs: BTreeMap<String, String>,
}

pub async fn run(
    store: &Store,
    daemon: &Arc<dyn Daemon>,
    status: &StatusHandle,
) -> Result<(), ServiceError> {
    let now = || store.now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let (view, mut watch) = store.watch();
    let (mut agenda, mut readers, mut last_look) = (Agenda::default(), JoinSet::new(), now());
    agenda.mark_all(&view);
    drop(view);
    loop {
        while let Some(id) = agenda.marked.pop_first() {
            let step = match store.update(|tx| advance(tx, &id, &agenda.logs)).await {
                Ok(step) => step,
                Err(UpdateError::Commit(error)) => return Err(error.into()),
                Err(UpdateError::Refused(error)) => {
                    agenda
                        .deadlines
                        .insert((now().as_secs().cast_signed() + RETRY_SECONDS, id.clone()));
                    let cause = status.degrade(error.to_string()).about("services", &id);
                    if agenda.failing.insert(id.clone(), cause).is_none() {
                        tracing::warn!(%error, service.id = id, "running the schedule or hook of a service failed, retrying");
                    }
                    continue;
                }
            };
            agenda.note(&id, &step);
            if let Some(task) = step
                .wanted_log
                .filter(|it| agenda.requested_logs.insert(it.clone()))
            {
                let daemon = daemon.clone();
                readers.spawn(boxed(
                    async move { (daemon.last_lines(&task).await, task, id) },
                ));
            }
            for (what, result) in step.audit {
                daemon.audit(what, result).await;
            }
        }
        agenda.logs.clear();
        status.succeeded();
        let next = agenda
            .deadlines
            .first()
            .map(|(time, _)| Duration::from_secs(time.unsigned_abs()));
        let pause = next
            .unwrap_or_default()
            .saturating_sub(now())
            .min(MAX_SLEEP);
        tokio::select! {
            event = watch.recv() => {
                let Some(event) = event else { return Ok(()) };
                agenda.observe(&event, store);
                while let Some(event) = watch.try_recv() {
                    agenda.observe(&event, store);
                }
            }
            Some(read) = readers.join_next() => {
                let (lines, task, id) = read?;
                agenda.requested_logs.remove(&task);
                agenda.logs.insert(task, lines);
                agenda.marked.insert(id);
            }
            () = tokio::time::sleep(pause), if next.is_some() => {}
        }
        if std::mem::replace(&mut last_look, now()) > last_look {
            agenda.mark_all(&store.view());
        }
        agenda.mark_due(last_look.as_secs().cast_signed());
    }
}

fn advance(tx: &mut Tx, id: &str, logs: &BTreeMap<String, String>) -> step::Result<Step> {
    let mut step = Step::default();
    if let Some(service) = tx.service(id).cloned() {
        hooks::advance(tx, &service, logs, &mut step)?;
    }
    // The hook may have changed it.
    if let Some(service) = tx.service(id).cloned() {
        schedules::advance(tx, &service, &mut step)?;
        let labels = labels_of(service.spec.as_ref());
        if labels.contains_key(ONE_OFF_LABEL) && labels.contains_key(ONE_OFF_ATTACHED_LABEL) {
            one_off::remove_if_abandoned(tx, &service, &mut step)?;
        }
    }
    Ok(step)
}

impl Agenda {
    fn note(&mut self, id: &str, step: &Step) {
        self.failing.remove(id);
        self.running.remove(id);
        self.running.extend(step.is_running.then(|| id.to_owned()));
        self.deadlines
            .extend(step.deadline.map(|time| (time, id.to_owned())));
    }

    fn mark_due(&mut self, now: i64) {
        while self.deadlines.first().is_some_and(|(time, _)| *time <= now) {
            self.marked
                .extend(self.deadlines.pop_first().map(|(_, id)| id));
        }
    }

    fn mark_all(&mut self, view: &View) {
        for service in view.services() {
            self.mark_by_labels(service);
            if HookState::is_stored(view, &service.id)
                || ScheduleState::is_stored(view, &service.id)
            {
                self.marked.insert(service.id.clone());
            }
        }
    }

    fn mark_by_labels(&mut self, service: &Service) {
        let labels = labels_of(service.spec.as_ref());
        self.marked.extend(labels.get(ONE_OFF_LABEL).cloned());
        if [SCHEDULE_LABEL, CRONJOB_SCHEDULE, ONE_OFF_ATTACHED_LABEL]
            .iter()
            .any(|it| labels.contains_key(*it))
        {
            self.marked.insert(service.id.clone());
        }
    }

    fn observe(&mut self, event: &Event, store: &Store) {
        match (event, event.object()) {
            (_, Some(Object::Service(service))) => self.mark_by_labels(service),
            (_, Some(Object::Task(task)))
                if task.has_stopped()
                    || !skep_manager::support::is_live(task)
                    || matches!(event, Event::Removed(_)) =>
            {
                let parent = task
                    .service_annotations
                    .as_ref()
                    .and_then(|it| it.labels.get(ONE_OFF_LABEL));
                let ids = [Some(task.service_id.as_str()), parent.map(String::as_str)];
                self.marked.extend(
                    ids.into_iter()
                        .filter_map(|id| self.running.get(id?))
                        .cloned(),
                );
            }
            (
                Event::Updated {
                    old: Object::Node(old),
                    ..
                },
                Some(Object::Node(new)),
            ) if !affects_tasks(old, new) => {}
            (_, Some(Object::Node(_))) => self.marked.extend(self.running.iter().cloned()),
            (_, Some(Object::Cluster(_))) => self.mark_all(&store.view()),
            _ => {
                let id = HookState::service_in(event).or(ScheduleState::service_in(event));
                self.marked.extend(id.map(str::to_owned));
            }
        }
    }
}
