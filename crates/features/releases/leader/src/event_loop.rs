//! The leader's loop: one future for each running release, woken by the events of its stack.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use skep_api::task_output::{can_be_masked, mask_secrets};
use skep_async_trait::async_trait;
use skep_manager::Term;
use skep_manager::support::Clock;
use skep_manager::support::ControlError;
use skep_objects::labels::STACK;
use skep_objects::swarmkit::TaskState;
use skep_objects::timestamp::timestamp;
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{Event, Object, UpdateError};
use skep_supervisor::StatusHandle;

use crate::data_steps;
use crate::health::millis;
use crate::records::{Progress, Result};
use crate::rollout::{Failure, Next, Rollout};
use crate::volume_jobs::VolumeJobs;
use crate::{rollback, specs};

/// Collects the events of many tasks for one look at the release.
const BATCH_DELAY: Duration = Duration::from_millis(20);
/// Deadlines are times of day, and no event reports that the clock was set.
const MAX_SLEEP_MS: i64 = 30_000;
/// A step that has passed the check may be refused for a moment, until the allocator has freed a port.
const REFUSAL_TIMEOUT_MS: i64 = 5000;
/// After a record could not be read or written.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[async_trait]
pub trait TaskOutput: std::fmt::Debug + Send + Sync + 'static {
    /// The end of a task's output, or why it cannot be read. It returns within seconds.
    async fn last_lines(&self, task: &str) -> String;
}

pub async fn run(
    term: &Term,
    output: &dyn TaskOutput,
    volumes: &dyn VolumeJobs,
    status: &StatusHandle,
) -> Result<()> {
    let (view, mut watch) = term.store.watch();
    // The doctor reports unreadable records.
    let mut found = Vec::from_iter(Progress::all(&view).flatten());
    drop(view);
    let (mut names, mut running) = (BTreeSet::new(), FuturesUnordered::new());
    loop {
        for name in found
            .drain(..)
            .filter(Progress::is_running)
            .map(|it| it.name())
        {
            if names.insert(name.clone()) {
                running.push(async move {
                    // The error of one release must not cancel the backups and restores of the others.
                    while let Err(error) = carry_out(term, output, volumes, &name).await {
                        let _reported =
                            status.degrade(format!("a release cannot continue: {error}"));
                        tokio::time::sleep(RETRY_PAUSE).await;
                    }
                    name
                });
            }
        }
        tokio::select! {
            event = watch.recv() => match event {
                Some(event) => found.extend(Progress::changed_by(&event).into_iter().flatten()),
                None => return Ok(()),
            },
            Some(name) = running.next() => {
                // A stack that is removed and deployed again reuses the name.
                found.extend(Progress::if_running(&term.store.view(), &name).into_iter().flatten());
                names.remove(&name);
            }
        }
    }
}

async fn carry_out(
    term: &Term,
    output: &dyn TaskOutput,
    volumes: &dyn VolumeJobs,
    name: &str,
) -> Result<()> {
    let now = || millis(timestamp(term.store.now()));
    let (resumed_at, mut refused_at) = (now(), None);
    let clock = Clock::of(&term.store);
    loop {
        let (view, mut watch) = term.store.watch();
        let Some(seen) = Progress::if_running(&view, name)? else {
            return Ok(());
        };
        drop(view);
        let advanced = term.store.update(|tx| {
            let Some(progress) = Progress::if_running(tx, name)? else {
                return Ok(Next::Wait(0));
            };
            let (features, specs) = (&term.services, &progress.specs(tx)?);
            Rollout {
                features,
                specs,
                progress,
                resumed_at,
                moment: clock.now(),
                health: BTreeMap::new(),
            }
            .advance(tx)
        });
        let next = match advanced.await {
            Ok(next) => {
                refused_at = None;
                next
            }
            Err(UpdateError::Commit(error)) => return Err(error.into()),
            Err(UpdateError::Refused(error)) => {
                match *refused_at.get_or_insert(now()) + REFUSAL_TIMEOUT_MS {
                    end if now() < end => Next::Wait(end),
                    _ => Next::Fail(Failure {
                        text: error.to_string(),
                        task: None,
                    }),
                }
            }
        };
        let until = match next {
            Next::Fail(failure) => return fail(term, output, &seen, failure).await,
            Next::Wait(until) => until,
            Next::Data(step) => {
                match data_steps::take(term, volumes, &seen, step, resumed_at).await? {
                    Ok(until) => until,
                    Err(text) => return fail(term, output, &seen, Failure::of(text, None)).await,
                }
            }
        };
        let pause = until.saturating_sub(now()).clamp(0, MAX_SLEEP_MS);
        let event = async {
            while watch
                .recv()
                .await
                .is_some_and(|it| !concerns(&it, name, &seen.stack))
            {}
        };
        let _ = tokio::time::timeout(Duration::from_millis(pause.unsigned_abs()), event).await;
        tokio::time::sleep(BATCH_DELAY).await;
    }
}

fn concerns(event: &Event, record: &str, stack: &str) -> bool {
    match event.object() {
        Some(Object::Service(it)) => specs::stack(it.spec.as_ref()) == Some(stack),
        Some(Object::Task(it)) => it
            .service_annotations
            .as_ref()
            .and_then(|it| it.labels.get(STACK))
            .is_some_and(|it| it == stack),
        _ => Progress::name_in(event) == Some(record),
    }
}

async fn fail(
    term: &Term,
    output: &dyn TaskOutput,
    seen: &Progress,
    failure: Failure,
) -> Result<()> {
    let Failure { mut text, task } = failure;
    let task = task.filter(|task| can_be_masked(&term.store.view(), task));
    if let Some(task) =
        task.filter(|it| (TaskState::Starting..=TaskState::Failed).contains(&it.observed_state()))
    {
        let lines = output.last_lines(&task.id).await;
        text = format!(
            "{text}\n{}",
            mask_secrets(&term.store.view(), &task, &lines)
        );
    }
    let failed = term.store.update(|tx| {
        match Progress::if_running(tx, &seen.name())?.filter(|it| it.options == seen.options) {
            Some(progress) => {
                rollback::fail(tx, &term.services, progress, text.trim_end().to_owned())
            }
            None => Ok(()),
        }
    });
    failed.await.map_err(UpdateError::into::<ControlError>)
}
