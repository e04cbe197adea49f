//! Takes the steps of [`crate::data`], which last too long for a transaction, and records their results.

use std::time::Duration;

use skep_manager::Term;
use skep_manager::support::ControlError;
use skep_objects::release::PROGRESS_TIMEOUT_SECONDS;
use skep_objects::timestamp::timestamp;
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{UpdateError, View};

use crate::data::{self, DataStep, Outcome};
use crate::health::millis;
use crate::records::{Progress, Result};
use crate::volume_jobs::VolumeJobs;

/// For a backup or a restore, unless the release has its own limit. Their commands time out sooner.
const TIMEOUT_MS: i64 = 24 * 60 * 60 * 1000;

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
    let (what, backup) = match &step {
        DataStep::AwaitStop(service) => {
            let since = resumed_at.max(seen.progressed_at);
            let deadline =
                own_deadline.unwrap_or(since + i64::from(PROGRESS_TIMEOUT_SECONDS) * 1000);
            let why = || format!("service {service} did not stop, so its data was not restored");
            return Ok((now < deadline).then_some(deadline).ok_or_else(why));
        }
        DataStep::BackUp(backup) => ("backup", backup),
        DataStep::Find(backup) | DataStep::Restore(backup, _) => ("restore", backup),
    };
    let (volume, node) = (&backup.volume, &backup.node);
    let id = backup.id.as_deref().unwrap_or_default();
    let work = async {
        match &step {
            DataStep::Find(_) => volumes.time_of(volume, node, id).await.map(Outcome::Found),
            DataStep::Restore(_, spec) => {
                let restored = volumes.restore(volume, node, id, spec.as_deref());
                restored.await.map(Outcome::Restored)
            }
            DataStep::BackUp(_) | DataStep::AwaitStop(_) => {
                volumes.back_up(volume, node).await.map(Outcome::Made)
            }
        }
    };
    let left = own_deadline.map_or(TIMEOUT_MS, |deadline| deadline - now);
    let limit = Duration::from_millis(left.max(0).unsigned_abs());
    let done = tokio::select! {
        done = tokio::time::timeout(limit, work) => done,
        () = await_end(term, seen) => return Ok(Ok(now)),
    };
    let outcome = match done.unwrap_or_else(|_| Err("it did not end in time".to_owned())) {
        Ok(outcome) => outcome,
        Err(why) => return Ok(Err(format!("the {what} of volume {volume} failed: {why}"))),
    };
    let noted = term.store.update(|tx| -> Result<()> {
        let Some(mut progress) = same_release(tx, seen)? else {
            return Ok(());
        };
        data::note(tx, &mut progress, backup, outcome)?;
        progress.progressed_at = millis(tx.now());
        Ok(progress.put(tx)?)
    });
    noted.await.map_err(UpdateError::into::<ControlError>)?;
    Ok(Ok(now))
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
