//! Verifies repositories, on request and after scheduled backups.

use skep_image::Progress;
use skep_restic::{Checked, Destination, Outcome, Subset, Task, Timestamp};
use tokio_util::sync::CancellationToken;

use super::records::{LastCheck, Record};
use super::{BackupFailure, Backups, Result, Target, process, report_progress};

const CHECK_SECONDS: i64 = 7 * 24 * 60 * 60;
/// The same after a check that has failed.
const RECHECK_SECONDS: i64 = 20 * 60 * 60;
/// A scheduled check reads one of so many parts of the data.
const PARTS: u8 = 12;

impl Backups {
    /// Verifies a repository, and reads `data`. Damage is recorded for the volumes that are backed up to it, until a
    /// check of everything passes.
    ///
    /// # Errors
    /// The repository cannot be opened or read.
    pub async fn check(
        &self,
        target: Target,
        data: Option<Subset>,
        progress: &Progress,
        cancelled: CancellationToken,
    ) -> Result<Checked> {
        let destination = target.destination.clone();
        let checked = self.run_check(target, data, progress, cancelled).await?;
        let error = damage(&checked);
        for (volume, mut record) in self.0.records.all() {
            let is_repaired = data == Some(Subset::ALL) && record.check_error().is_some();
            if Destination::is_same(&record.destination, &destination)
                && (error.is_some() || is_repaired)
            {
                record.check = Some(LastCheck {
                    time: Timestamp::now(),
                    part: record.check.map_or(0, |it| it.part),
                    error: error.clone(),
                    is_manual: true,
                });
                self.0.records.set(&volume, record);
            }
        }
        self.update_metrics();
        Ok(checked)
    }

    async fn run_check(
        &self,
        target: Target,
        data: Option<Subset>,
        progress: &Progress,
        cancelled: CancellationToken,
    ) -> Result<Checked> {
        let tell = |files, bytes| report_progress(progress, "Reading", "packs", files, bytes);
        let job = self.job(target, Task::Check(data));
        let Outcome::Checked(checked) = process::run(job, tell, progress, cancelled).await? else {
            return Err(BackupFailure::Broken);
        };
        Ok(checked)
    }

    /// Checks a volume's repository, unless this node has done so recently for any volume, and notes the result.
    pub(super) async fn check_if_due(
        &self,
        record: &mut Record,
        target: &Target,
        cancelled: &CancellationToken,
    ) {
        let others = self.0.records.all().into_values();
        let others = others.filter(|it| it.repository == record.repository);
        let latest = others
            .filter_map(|it| it.check)
            .filter(|it| !it.is_manual || it.error.is_none())
            .max_by_key(|it| it.time);
        let time = Timestamp::now();
        let own_failure = record.check.clone().filter(|it| it.error.is_some());
        let Some(part) = due_part(own_failure.as_ref(), latest.as_ref(), time) else {
            return;
        };
        let (data, progress) = (Some(Subset { part, of: PARTS }), Progress::none());
        let checked = self.run_check(target.clone(), data, &progress, cancelled.clone());
        let error = match checked.await {
            Ok(checked) => damage(&checked),
            Err(_) if cancelled.is_cancelled() => return,
            Err(error) => Some(format!("checking the repository failed: {error}")),
        };
        if let Some(error) = &error {
            tracing::error!(%error, "check of a backup repository failed");
        }
        record.check = Some(LastCheck {
            time,
            part,
            error,
            is_manual: false,
        });
    }
}

fn damage(checked: &Checked) -> Option<String> {
    checked.problems.first().map(|first| {
        format!("the repository is damaged: {first}; see `skep volume backup check --read-data`")
    })
}

/// The part of the data to read now, if a check is due. One that has failed is read again.
fn due_part(failed: Option<&LastCheck>, latest: Option<&LastCheck>, now: Timestamp) -> Option<u8> {
    let age = |check: &LastCheck| (now.seconds() - check.time.seconds()).abs();
    match (failed, latest) {
        // The damage may be in any part.
        (Some(failed), _) if failed.is_manual => None,
        (Some(failed), _) => (age(failed) > RECHECK_SECONDS).then_some(failed.part),
        (None, Some(last)) => {
            (age(last) > CHECK_SECONDS).then_some(last.part.wrapping_add(1) % PARTS)
        }
        (None, None) => Some(0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_go_through_the_parts_and_repeat_one_that_has_failed() {
        let now = Timestamp::now();
        let check = |days, part| LastCheck {
            time: (now.time() - time::Duration::days(days)).into(),
            part,
            error: None,
            is_manual: false,
        };
        assert_eq!(due_part(None, None, now), Some(0));
        assert_eq!(due_part(None, Some(&check(6, 3)), now), None);
        assert_eq!(due_part(None, Some(&check(8, 3)), now), Some(4));
        assert_eq!(due_part(None, Some(&check(8, PARTS - 1)), now), Some(0));
        assert_eq!(
            due_part(Some(&check(1, 3)), Some(&check(0, 4)), now),
            Some(3)
        );
    }
}
