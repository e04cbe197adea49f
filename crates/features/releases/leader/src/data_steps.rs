//! Takes the steps of [`crate::data`], which last too long for a transaction, and records their results.

use std::collections::BTreeMap;
use std::time::Duration;

use skep_manager::Term;
use skep_manager::support::ControlError;
use skep_objects::release::PROGRESS_TIMEOUT_SECONDS;
use skep_objects::timestamp::timestamp;
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{UpdateError, View};
use tokio::time::Instant;

use crate::data::{self, DataStep, Outcome};
use crate::health::millis;
use crate::records::{Progress, Result, VolumeBackup};
use crate::volume_jobs::{JobError, VolumeJobs};

/// For a backup or a restore, unless the release has its own limit. Their commands time out sooner.
const TIMEOUT_MS: i64 = 24 * 60 * 60 * 1000;
/// Covers the time that nodes need to connect to a new leader.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Why a step has failed.
struct StepError {
    text: String,
    /// The node has refused it, and no attempt is left without an answer.
    is_certain: bool,
}

/// Returns until when the release waits, or why it fails. A release that ends meanwhile cancels the step.
pub async fn take(
    term: &Term,
    volumes: &dyn VolumeJobs,
    seen: &Progress,
    step: DataStep,
    resumed_at: i64,
) -> Result<std::result::Result<i64, String>> {
    let now = millis(timestamp(term.store.now()));
    let own_limit = seen.options.timeout_seconds.map(i64::from);
    let own_deadline = own_limit.map(|seconds| (seen.release.created + 1 + seconds) * 1000);
    if let DataStep::AwaitStop(service) = &step {
        let since = resumed_at.max(seen.progressed_at);
        let deadline = own_deadline.unwrap_or(since + i64::from(PROGRESS_TIMEOUT_SECONDS) * 1000);
        let why = || format!("service {service} did not stop, so its data was not restored");
        return Ok((now < deadline).then_some(deadline).ok_or_else(why));
    }
    let left = own_deadline.map_or(TIMEOUT_MS, |deadline| deadline - now);
    let deadline = Instant::now() + Duration::from_millis(left.max(0).unsigned_abs());
    let done = tokio::select! {
        done = Jobs { volumes, deadline }.run(&step) => done,
        () = await_end(term, seen) => return Ok(Ok(now)),
    };
    let (outcome, result) = match (done, step) {
        (Ok(outcome), _) => (outcome, Ok(now)),
        (
            Err(error),
            DataStep::Restore {
                backup,
                is_first_attempt: true,
                ..
            },
        ) if error.is_certain => (Some(Outcome::Unchanged(backup)), Err(error.text)),
        (Err(error), _) => (None, Err(error.text)),
    };
    let Some(outcome) = outcome else {
        return Ok(result);
    };
    let noted = term.store.update(|tx| -> Result<()> {
        let Some(mut progress) = same_release(tx, seen)? else {
            return Ok(());
        };
        data::note(tx, &mut progress, outcome)?;
        progress.progressed_at = millis(tx.now());
        Ok(progress.put(tx)?)
    });
    noted.await.map_err(UpdateError::into::<ControlError>)?;
    Ok(result)
}

/// The nodes' jobs for one step.
#[derive(Clone, Copy)]
struct Jobs<'a> {
    volumes: &'a dyn VolumeJobs,
    deadline: Instant,
}

impl Jobs<'_> {
    async fn run(self, step: &DataStep) -> std::result::Result<Option<Outcome>, StepError> {
        let volumes = self.volumes;
        Ok(Some(match step {
            DataStep::AwaitStop(_) => return Ok(None),
            DataStep::BackUp(backup) => {
                let job = || volumes.back_up(&backup.volume, &backup.node);
                Outcome::Made(backup.clone(), self.ask("backup", backup, job).await?)
            }
            DataStep::Check(restores) => Outcome::Checked(self.check(restores).await?),
            DataStep::SetAside(backup, key) => {
                let job = || volumes.set_aside(&backup.volume, &backup.node, key);
                Outcome::SetAside(backup.clone(), self.ask("restore", backup, job).await?)
            }
            DataStep::Restore {
                backup,
                spec,
                is_set_aside,
                ..
            } => {
                let job = || {
                    volumes.restore(
                        &backup.volume,
                        &backup.node,
                        backup.id(),
                        spec.as_deref(),
                        *is_set_aside,
                    )
                };
                Outcome::Restored(backup.clone(), self.ask("restore", backup, job).await?)
            }
        }))
    }

    /// A node needs room for the copies of all its volumes, and for one restore at a time.
    async fn check(
        self,
        restores: &[(VolumeBackup, Option<String>)],
    ) -> std::result::Result<Vec<String>, StepError> {
        let mut lines = Vec::new();
        let mut copied_bytes = BTreeMap::<&str, u64>::new();
        let mut staged_bytes = BTreeMap::<&str, u64>::new();
        for (backup, key) in restores {
            let VolumeBackup { volume, node, .. } = backup;
            let find = || self.volumes.find(volume, node, backup.id());
            let found = self.ask("restore", backup, find).await?;
            lines.push(format!(
                "Volume {volume} returns to its state of {}",
                found.time
            ));
            // Replicated volumes name no node, and may each be on another one.
            let place = if node.is_empty() { volume } else { node };
            let staged = staged_bytes.entry(place).or_default();
            *staged = found.staged_bytes.max(*staged);
            let copied = copied_bytes.entry(place).or_default();
            let other_bytes = copied.saturating_add(*staged);
            let check = || {
                self.volumes
                    .check_space(volume, node, key.as_deref(), other_bytes)
            };
            *copied += self.ask("restore", backup, check).await?;
        }
        Ok(lines)
    }

    /// Repeats a job while its node does not answer. `what` names the operation that it belongs to.
    async fn ask<T, F>(
        self,
        what: &str,
        backup: &VolumeBackup,
        job: impl Fn() -> F,
    ) -> std::result::Result<T, StepError>
    where
        F: Future<Output = std::result::Result<T, JobError>>,
    {
        let failed = |why: &str, is_certain| StepError {
            text: format!("the {what} of volume {} failed: {why}", backup.volume),
            is_certain,
        };
        let mut lost_at = None;
        loop {
            let begun = Instant::now();
            match tokio::time::timeout_at(self.deadline, job()).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(JobError::Failed(why))) => return Err(failed(&why, lost_at.is_none())),
                Ok(Err(JobError::Unanswered(why))) => {
                    // An attempt that has run for so long had reached the node, so this is a new outage.
                    if begun.elapsed() >= RECONNECT_TIMEOUT {
                        lost_at = None;
                    }
                    let since = *lost_at.get_or_insert_with(Instant::now);
                    if Instant::now() >= self.deadline.min(since + RECONNECT_TIMEOUT) {
                        return Err(failed(&why, false));
                    }
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                Err(_) => return Err(failed("it did not end in time", false)),
            }
        }
    }
}

/// A stack that is removed and deployed again reuses the numbers of its releases.
fn same_release(view: &View, seen: &Progress) -> Result<Option<Progress>> {
    let running = Progress::if_running(view, &seen.name())?;
    Ok(running.filter(|release| release.options == seen.options))
}

/// Returns when the release was superseded or removed.
async fn await_end(term: &Term, seen: &Progress) {
    let (name, mut watch) = (seen.name(), term.store.watch().1);
    while matches!(same_release(watch.view(), seen), Ok(Some(_))) {
        loop {
            match watch.recv().await {
                None => return,
                Some(event) if Progress::name_in(&event) == Some(&name) => break,
                Some(_) => {}
            }
        }
    }
}
