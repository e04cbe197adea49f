//! Removes a volume's old backups after a new one.

use skep_image::Progress;
use skep_restic::{Outcome, Retention, Task, Timestamp};
use tokio_util::sync::CancellationToken;

use super::policy::BackupPolicy;
use super::records::Record;
use super::{BackupFailure, Backups, Made, Result, Target, process};

/// How often the space of old backups is freed: that reads all folders of all backups.
const PRUNE_SECONDS: i64 = 20 * 60 * 60;

impl Backups {
    /// Removes backups that are not kept.
    pub(super) async fn forget(
        &self,
        made: &Made,
        policy: &BackupPolicy,
        retention: Retention,
        target: Target,
        record: &mut Record,
    ) -> Result<()> {
        let may_remove = retention.is_known_repository || retention.replicas.is_some();
        if policy.keep.is_empty() || !may_remove {
            return Ok(());
        }
        let now = Timestamp::now();
        let age = record.pruned.map(|then| now.seconds() - then.seconds());
        let prune = age.is_none_or(|age| age > PRUNE_SECONDS);
        let task = Task::Forget {
            made: made.backup.id.clone(),
            earlier: made.earlier.clone(),
            keep: policy.keep.clone(),
            retention,
            prune,
        };
        let cancelled = CancellationToken::new();
        match process::run(
            self.job(target, task),
            |_, _| {},
            &Progress::default(),
            cancelled,
        )
        .await?
        {
            Outcome::Forgot { is_pruned, .. } => {
                if is_pruned {
                    record.pruned = Some(now);
                } else if prune {
                    tracing::warn!(volume.name = %made.backup.volume, "pruning skipped: the backup repository is locked, the next backup retries");
                }
                Ok(())
            }
            _ => Err(BackupFailure::Broken),
        }
    }
}
