//! Tests a backup: restores it into a temporary volume, and checks the database on that.

use skep_image::Progress;
use skep_objects::BACKUP_TEST_LABEL;
use skep_objects::api::volume::VolumeCreate;
use skep_restic::{Backup, Choice, Credentials, Timestamp};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::database::{Database, Script};
use super::load::{Restoring, is_empty};
use super::records::RestoreTest;
use super::restore_request::RestoreRequest;
use super::scratch::{await_low_space, check_space};
use super::{BackupFailure, Backups, Result, Target, announce};

/// A little less than a week, so that the same weekday's backup is tested.
const TEST_INTERVAL_SECONDS: i64 = (7 * 24 - 4) * 60 * 60;
const RETRY_INTERVAL_SECONDS: i64 = 20 * 60 * 60;

impl Backups {
    /// Tests a backup, and records the result with the volume, if this host has it.
    ///
    /// # Errors
    /// The test has failed, or was skipped for lack of space.
    pub(super) async fn test_restore(
        &self,
        request: &RestoreRequest,
        target: Result<Target>,
        progress: &Progress,
        cancelled: CancellationToken,
    ) -> Result<RestoreTest> {
        let volume = &request.volume;
        // Its own name, so that it keeps neither a backup nor a restore of the volume waiting.
        let _lock = self.lock_volumes([format!("{volume} (its test)").as_str()])?;
        let (time, begun) = (Timestamp::now(), Instant::now());
        let mut id = String::new();
        let tested = async {
            let target = target?;
            let backup = self.choose(&request.choice, &target).await?;
            id.clone_from(&backup.id);
            announce(progress, &format!("Testing {volume}"), &backup);
            self.test(request, &backup, &target, progress, &cancelled)
                .await
        };
        let failure = match tested.await {
            Ok(()) => None,
            Err(_) if cancelled.is_cancelled() => return Err(BackupFailure::Cancelled),
            // The user has asked for a backup that does not exist, which says nothing about those that do.
            Err(error) if id.is_empty() && !request.choice.moment.is_empty() => return Err(error),
            Err(error @ BackupFailure::NoSpace { .. }) => {
                Some(("the restore test was skipped", error))
            }
            Err(error) => Some(("the restore test failed", error)),
        };
        let result = RestoreTest {
            time,
            backup: id,
            seconds: begun.elapsed().as_secs() + 1,
            error: failure
                .as_ref()
                .map(|(what, why)| format!("{what}: {}", why.summary())),
        };
        if let Some(stored) = self.0.engine.volumes().stored(volume) {
            let keep = |record: &mut super::Record| record.test = Some(result.clone());
            self.0.records.edit(volume, &stored.created_at, keep);
            self.update_metrics();
        }
        match failure {
            None => Ok(result),
            Some((what, why)) => Err(BackupFailure::TestFailed(format!("{what}: {why}"))),
        }
    }

    async fn test(
        &self,
        request: &RestoreRequest,
        backup: &Backup,
        target: &Target,
        progress: &Progress,
        cancelled: &CancellationToken,
    ) -> Result<()> {
        let stop = cancelled.child_token();
        let job = Restoring {
            request,
            backup,
            target,
            progress,
            cancelled: &stop,
        };
        let check = check_of(&request.database, job.load())?;
        self.with_scratch(VolumeCreate::default(), async |scratch| {
            let data = self.scratch_path(scratch)?;
            // A dump stays on the disk until it is loaded.
            let copies = if backup.load.is_some() { 2 } else { 1 };
            check_space(&data, backup.size.saturating_mul(copies))?;
            let mut built = std::pin::pin!(self.build(&job, scratch, check.as_ref()));
            tokio::select! {
                built = &mut built => built?,
                no_space = await_low_space(&data) => {
                    stop.cancel();
                    // It has to clean up first.
                    let _ = built.await;
                    return Err(no_space);
                }
            }
            if check.is_some() {
                return Ok(());
            }
            progress.status(format!(
                "Only the files were restored. To start the service on them, set {BACKUP_TEST_LABEL} to a preset or a command"
            ));
            if is_empty(&data) {
                return Err(BackupFailure::Unusable("the backup has no files".to_owned()));
            }
            Ok(())
        })
        .await
    }

    /// For a volume whose scheduled backup has just been made.
    pub(super) async fn test_if_due(&self, volume: &str, stop: CancellationToken) {
        let last = self.record_of(volume).await.unwrap_or_default().test;
        if !is_due(last.as_ref(), Timestamp::now()) {
            return;
        }
        let request = RestoreRequest {
            volume: volume.to_owned(),
            choice: Choice {
                volume: volume.to_owned(),
                is_certain: true,
                ..Choice::default()
            },
            database: Database::read(&self.labels_of(volume).await),
            ..RestoreRequest::default()
        };
        let target = self.target(Some(volume), "", Credentials::default()).await;
        match self
            .test_restore(&request, target, &Progress::none(), stop)
            .await
        {
            Ok(_) => tracing::info!(volume.name = %volume, "restore test passed"),
            // `volume inspect` has the reason, without what the database has printed.
            Err(_) => tracing::error!(volume.name = %volume, "restore test did not pass"),
        }
    }
}

fn is_due(last: Option<&RestoreTest>, now: Timestamp) -> bool {
    last.is_none_or(|last| {
        let interval = match last.error {
            None => TEST_INTERVAL_SECONDS,
            Some(_) => RETRY_INTERVAL_SECONDS,
        };
        !(0..interval).contains(&(now.seconds() - last.time.seconds()))
    })
}

/// That of the label, or else that of the database's preset. Files need none.
fn check_of(database: &Database, load: Option<Script>) -> Result<Option<Script>> {
    // A database that was stopped for its backup has files instead of a dump.
    let known = load.or_else(|| database.load.clone().or_else(|| database.dump.clone()));
    match (&database.check, known) {
        (Some(check), _) => Ok(Some(check.clone())),
        (None, Some(Script::Command(_))) => Err(BackupFailure::Setup(format!(
            "set the label {BACKUP_TEST_LABEL} to a command that fails if the database is empty"
        ))),
        (None, preset) => Ok(preset),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_is_due_after_a_week_and_a_failed_one_the_next_day() {
        let day = |number: u8| Timestamp::parse(&format!("2026-05-0{number}T03:00:00Z")).unwrap();
        let mut last = RestoreTest {
            time: day(2),
            backup: String::new(),
            seconds: 1,
            error: None,
        };
        let due =
            |last: &RestoreTest| [1, 2, 3, 8, 9].map(|number| is_due(Some(last), day(number)));
        assert!(is_due(None, day(1)));
        assert_eq!(due(&last), [true, false, false, false, true]);
        last.error = Some(String::new());
        assert_eq!(due(&last), [true, false, true, true, true]);
    }
}
