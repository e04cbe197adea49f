//! Makes a backup of a volume: runs its hooks in the volume's container, and records the result.

use skep_engine::{Filters, ListOptions};
use skep_image::Progress;
use skep_restic::{Destination, Outcome, Replicas, Retention, Task, Timestamp};
use tokio_util::sync::CancellationToken;

use super::policy::BackupPolicy;
use super::records::{PendingHook, Record};
use super::{
    BackupFailure, Backups, Made, Result, Target, close, command, process, report_progress,
};

/// How often the space of old backups is freed: that reads all folders of all backups.
const PRUNE_SECONDS: i64 = 20 * 60 * 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum By {
    /// A user, who may intend to use a new destination.
    User,
    /// The destination has to be as it was.
    Schedule,
}

impl Backups {
    /// Backs up the volume's current content. On `cancelled` it stops and cleans up.
    ///
    /// # Errors
    /// There is no such volume, or its content cannot be read or stored.
    pub async fn make(
        &self,
        volume: &str,
        target: Target,
        progress: &Progress,
        cancelled: CancellationToken,
    ) -> Result<Made> {
        let (labels, config) = (self.labels_of(volume).await, self.0.host.config());
        let policy = BackupPolicy::read(&labels, config.backup_to.as_deref());
        let policy = policy.unwrap_or_default();
        self.make_by(By::User, volume, &policy, Ok(target), progress, cancelled)
            .await
    }

    /// Records every attempt on a volume that exists and is not busy, also one without a `target`: the schedule retries
    /// by the record, and would otherwise do so at once.
    pub(super) async fn make_by(
        &self,
        by: By,
        volume: &str,
        policy: &BackupPolicy,
        target: Result<Target>,
        progress: &Progress,
        cancelled: CancellationToken,
    ) -> Result<Made> {
        let _lock = self.lock_volume(volume)?;
        let mut before = self.record_of(volume).await?;
        if before.local_id.is_empty() {
            before.local_id = Timestamp::now().to_string();
        }
        let mut record = Record {
            begun: Some(Timestamp::now()),
            ..before.clone()
        };
        // The schedule and the status are about the labels' destination only.
        let is_elsewhere = by == By::User
            && Destination::parse(&policy.destination).is_ok()
            && (target.as_ref())
                .is_ok_and(|it| !Destination::is_same(&it.destination, &policy.destination));
        let attempt = async {
            let target = target?;
            if !Destination::is_same(&record.destination, &target.destination) {
                (record.repository, record.pruned) = (String::new(), None);
            }
            record.destination.clone_from(&target.destination);
            let known = record.repository.clone();
            let expected = Some(known.clone()).filter(|it| by == By::Schedule && !it.is_empty());
            let replicas = self.replicas(volume).await?;
            let local_id = before.local_id.clone();
            let store = self.store(
                (volume, &local_id),
                replicas.clone(),
                &target,
                expected,
                progress,
                cancelled.clone(),
            );
            let (mut made, repository) = self
                .with_commands(volume, policy, &mut before, store)
                .await?;
            let retention = Retention {
                replicas,
                created: Timestamp::parse(&record.volume_created),
                is_known_repository: known == repository,
            };
            record.repository = repository;
            if Destination::is_same(&target.destination, &policy.destination)
                && made.missing.is_none()
            {
                let forgot = self.forget(&made, policy, retention, target, &mut record);
                if let Err(error) = forgot.await {
                    tracing::error!(volume.name = %volume, %error, "removing old backups of a volume failed");
                    made.retention_error = Some(format!("removing old backups failed: {error}"));
                }
            }
            Ok::<_, BackupFailure>(made)
        };
        let made = attempt.await;
        match &made {
            Ok(made) => {
                record.failures = 0;
                record.error = made.missing.clone().or(made.retention_error.clone());
                record.backup = Some(made.backup.clone());
            }
            Err(error) => {
                record.failures = record.failures.saturating_add(1);
                record.error = Some(error.to_string());
            }
        }
        let is_cancelled = by == By::User && made.is_err() && cancelled.is_cancelled();
        (record.owed, record.hook_error) = (before.owed.clone(), before.hook_error.clone());
        let record = if is_elsewhere || is_cancelled {
            before
        } else {
            record
        };
        self.0.records.set(volume, record);
        if made.is_ok() {
            self.0.status.succeeded();
        }
        self.update_metrics();
        made
    }

    async fn store(
        &self,
        (volume, local_id): (&str, &str),
        replicas: Option<Replicas>,
        target: &Target,
        repository: Option<String>,
        progress: &Progress,
        cancelled: CancellationToken,
    ) -> Result<(Made, String)> {
        let content = self.open(volume).await?;
        let task = Task::Backup {
            volume: volume.to_owned(),
            local_id: local_id.to_owned(),
            replicas,
            folder: content.path().to_owned(),
            ids: self.ids(),
            repository,
        };
        let tell = |files, bytes| report_progress(progress, "Backing up", volume, files, bytes);
        let done = process::run(self.job(target.clone(), task), tell, progress, cancelled).await;
        close(content).await;
        match done? {
            Outcome::Made {
                backup,
                is_first,
                missing,
                missing_packs,
                earlier,
                repository,
            } => {
                if missing_packs > 0 {
                    tracing::warn!(volume.name = %volume, "backup repository lacks pack files, restoring older backups may fail");
                }
                let made = Made {
                    backup,
                    is_first,
                    missing,
                    missing_packs,
                    earlier,
                    retention_error: None,
                };
                Ok((made, repository))
            }
            _ => Err(BackupFailure::Broken),
        }
    }

    /// Runs the hooks from the volume's labels before and after `work`. If the first fails, `work` is skipped. The
    /// second always runs, even after a crash of this daemon.
    async fn with_commands<T>(
        &self,
        volume: &str,
        policy: &BackupPolicy,
        record: &mut Record,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let has_any = !policy.before.is_empty() || !policy.after.is_empty();
        let container = match has_any {
            true => self.container_of(volume).await?,
            false => None,
        };
        // The files of an unused volume are consistent.
        let Some(container) = container else {
            record.hook_error = None;
            return work.await;
        };
        if !policy.after.is_empty() {
            record.owed = Some(PendingHook {
                container: container.clone(),
                command: policy.after.clone(),
            });
            self.0.records.set(volume, record.clone());
        }
        let prepared = match policy.before.as_str() {
            "" => Ok(()),
            before => command::run(&self.0.engine, &container, before).await,
        };
        let done = match prepared {
            Ok(()) => work.await,
            Err(why) => Err(BackupFailure::Command {
                which: "before",
                why,
            }),
        };
        let after = self.run_pending_hook(volume, record).await;
        done.and_then(|done| after.map(|()| done))
    }

    /// Runs the after hook, if one is pending, and notes its result in the record.
    pub(super) async fn run_pending_hook(&self, volume: &str, record: &mut Record) -> Result<()> {
        record.hook_error = None;
        let Some(owed) = record.owed.take() else {
            return Ok(());
        };
        let Err(why) = command::run(&self.0.engine, &owed.container, &owed.command).await else {
            return Ok(());
        };
        let error = BackupFailure::Command {
            which: "after",
            why,
        };
        tracing::warn!(volume.name = %volume, %error, "the after hook of a backup failed");
        // A container that has exited holds no lock.
        let container = self.0.engine.inspect(&owed.container, false).await;
        if container.is_ok_and(|it| it.state.running) {
            record.hook_error = Some(error.to_string());
        }
        Err(error)
    }

    /// The container that has run longest with a volume.
    async fn container_of(&self, volume: &str) -> Result<Option<String>> {
        let options = ListOptions {
            filters: Filters::default().with("volume", volume),
            ..ListOptions::default()
        };
        let users = self.0.engine.list(&options).await?;
        let first = users.into_iter().min_by_key(|container| container.created);
        Ok(first.map(|container| container.id))
    }

    /// Removes backups that are not kept.
    async fn forget(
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
