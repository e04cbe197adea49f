//! Makes a backup of a volume and of those that belong with it, and records the results.

use skep_image::Progress;
use skep_restic::{Consistency, Destination, NewBackup, Replicas, Retention, Timestamp};
use tokio_util::sync::CancellationToken;

use super::database::Database;
use super::managers::Confirmation;
use super::policy::{BackupPolicy, is_live};
use super::records::Record;
use super::source::Source;
use super::{BackupFailure, Backups, Made, Result, Target, close};

/// The name that is listed as a volume's user while hooks run.
const HOOK_USER: &str = "backup-hook";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum By {
    /// A user, who may intend to use a new destination.
    User,
    /// The destination has to be as it was.
    Schedule,
}

/// The backup of one volume.
struct Attempt {
    volume: String,
    policy: BackupPolicy,
    /// The record to keep if the attempt does not count. It also has the state of the hooks.
    before: Record,
    record: Record,
    replicas: Option<Replicas>,
    /// Another node may have made backups that the record lacks.
    may_be_outdated: bool,
    /// The backups that releases need, as the managers have said after this one.
    of_releases: Vec<String>,
}

impl Attempt {
    /// The schedule and the status are about the labels' destination only.
    fn is_elsewhere(&self, destination: &str) -> bool {
        let own = &self.policy.destination;
        Destination::parse(own).is_ok() && !Destination::is_same(destination, own)
    }

    /// Whether a missing repository may be a share that is not mounted, so that a schedule must not create one.
    fn expects_repository(&self) -> bool {
        !self.record.repository.is_empty()
            || self.may_be_outdated && self.record.destination.starts_with('/')
    }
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
        let policy = policy.unwrap_or_else(|| BackupPolicy {
            is_live: is_live(&labels),
            database: Database::read(&labels),
            ..BackupPolicy::default()
        });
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
        let group = self.group_of(volume, policy).await?;
        let names: Vec<String> = group.iter().map(|(volume, _)| volume.clone()).collect();
        let _lock = self.lock_volumes(names.iter().map(String::as_str))?;
        let mut attempts = Vec::new();
        for (volume, policy) in group {
            attempts.push(self.begin(volume, policy, &names).await?);
        }
        let destination = target.as_ref().ok().map(|it| it.destination.clone());
        let made = match target {
            Ok(target) => {
                self.run(by, &mut attempts, &target, progress, &cancelled)
                    .await
            }
            Err(error) => Err(error),
        };
        let is_cancelled = made.is_err() && cancelled.is_cancelled();
        for (number, attempt) in attempts.into_iter().enumerate() {
            let is_elsewhere = destination
                .as_ref()
                .is_some_and(|it| attempt.is_elsewhere(it));
            let counts = by == By::Schedule || !(is_elsewhere || is_cancelled);
            self.record(attempt, made.as_ref().map(|all| &all[number]), counts);
        }
        if made.is_ok() {
            self.0.status.succeeded();
        }
        self.update_metrics();
        let mut others = made?;
        let mut own = others.remove(0);
        for other in others {
            let volume = &other.backup.volume;
            progress.status(format!("Backed up {volume} with it: {}", other.backup.id));
            let problem = other.problem().map(|it| format!("volume {volume}: {it}"));
            own.retention_error = own.retention_error.or(problem);
        }
        Ok(own)
    }

    /// `group` has the names of all volumes of this backup.
    async fn begin(
        &self,
        volume: String,
        policy: BackupPolicy,
        group: &[String],
    ) -> Result<Attempt> {
        let may_be_outdated = !self.synchronize(&volume).await;
        let mut before = self.record_of(&volume).await?;
        before.companions = group.iter().filter(|it| **it != volume).cloned().collect();
        if before.local_id.is_empty() {
            before.local_id = Timestamp::now().to_string();
        }
        let record = Record {
            begun: Some(Timestamp::now()),
            ..before.clone()
        };
        Ok(Attempt {
            volume,
            policy,
            before,
            record,
            replicas: None,
            may_be_outdated,
            of_releases: Vec::new(),
        })
    }

    fn record(
        &self,
        attempt: Attempt,
        made: std::result::Result<&Made, &BackupFailure>,
        counts: bool,
    ) {
        let (before, mut record) = (attempt.before, attempt.record);
        match made {
            Ok(made) => {
                (record.failures, record.error) = (0, made.problem());
                record.backup = Some(made.backup.clone());
            }
            Err(error) => {
                record.failures = record.failures.saturating_add(1);
                record.error = Some(error.to_string());
            }
        }
        (record.owed, record.hook_error) = (before.owed.clone(), before.hook_error.clone());
        self.0
            .records
            .set(&attempt.volume, if counts { record } else { before });
    }

    /// Old backups are removed only if all volumes have a complete new one. An inconsistent one replaces only its like.
    async fn run(
        &self,
        by: By,
        attempts: &mut [Attempt],
        target: &Target,
        progress: &Progress,
        cancelled: &CancellationToken,
    ) -> Result<Vec<Made>> {
        for attempt in attempts.iter_mut() {
            let record = &mut attempt.record;
            if !Destination::is_same(&record.destination, &target.destination) {
                (record.repository, record.pruned, record.check) = (String::new(), None, None);
            }
            record.destination.clone_from(&target.destination);
            attempt.replicas = self.replicas(&attempt.volume).await?;
        }
        let mut all = self
            .with_hooks(by, attempts, target, progress, cancelled)
            .await?;
        let is_current = self.confirm_all(by, attempts, &mut all).await;
        let is_complete = is_current
            && all
                .iter()
                .all(|made| made.missing.is_none() && made.retention_error.is_none());
        for (attempt, made) in attempts.iter_mut().zip(&mut all) {
            let (record, policy) = (&mut attempt.record, &attempt.policy);
            let retention = Retention {
                replicas: attempt.replicas.clone(),
                created: Timestamp::parse(&record.volume_created),
                of_releases: attempt.of_releases.clone(),
                manual_hours: self.0.host.config().keep_manual_hours,
                is_known_repository: record.repository == made.repository
                    && record
                        .backup
                        .as_ref()
                        .is_some_and(|it| it.host == made.backup.host),
            };
            record.repository.clone_from(&made.repository);
            if is_complete && Destination::is_same(&target.destination, &policy.destination) {
                let forgot = self.forget(made, policy, retention, target.clone(), record);
                if let Err(error) = forgot.await {
                    tracing::error!(volume.name = %attempt.volume, %error, "removing old backups of a volume failed");
                    made.retention_error = Some(format!("removing old backups failed: {error}"));
                }
            }
        }
        // A failed check is repeated by the volume whose record has it.
        let checker = attempts
            .iter_mut()
            .min_by_key(|it| it.record.check_error().is_none());
        if let Some(checker) = checker.filter(|_| by == By::Schedule) {
            self.check_if_due(&mut checker.record, target, cancelled)
                .await;
        }
        Ok(all)
    }

    /// Reports new backups to the managers, and returns whether all policies are current. A backup can take hours.
    async fn confirm_all(&self, by: By, attempts: &mut [Attempt], all: &mut [Made]) -> bool {
        let mut is_current = true;
        for (attempt, made) in attempts.iter_mut().zip(all) {
            let mut record = attempt.record.clone();
            if attempt.is_elsewhere(&record.destination) {
                continue;
            }
            let known = std::mem::replace(&mut record.repository, made.repository.clone());
            if by == By::Schedule && !known.is_empty() && known != made.repository {
                made.retention_error = Some(format!(
                    "{} has another repository than at the last backup: is it mounted?",
                    record.destination
                ));
            }
            record.backup = Some(made.backup.clone());
            let confirmed = self
                .confirm(&attempt.volume, &attempt.policy, &record)
                .await;
            is_current &= matches!(confirmed, Ok(Confirmation::Current { .. }));
            match confirmed {
                Ok(Confirmation::Current { of_releases }) => attempt.of_releases = of_releases,
                Err(why) if !attempt.policy.keep.is_empty() => {
                    made.retention_error.get_or_insert(format!(
                        "no old backup was removed, because the retention policy is not confirmed: {why}"
                    ));
                }
                Ok(Confirmation::Outdated) | Err(_) => {}
            }
        }
        is_current
    }

    /// If a before hook fails, no backup is made. The after hooks always run, as soon as the volumes are no longer read.
    async fn with_hooks(
        &self,
        by: By,
        attempts: &mut [Attempt],
        target: &Target,
        progress: &Progress,
        cancelled: &CancellationToken,
    ) -> Result<Vec<Made>> {
        let volumes: Vec<String> = attempts.iter().map(|it| it.volume.clone()).collect();
        let wants_snapshot = attempts.iter().all(|it| it.policy.database.dump.is_none());
        // A move waits for the users of a volume, and would otherwise stop the container in the middle of a hook.
        let mut reserved = Vec::new();
        for attempt in attempts.iter().filter(|it| it.replicas.is_none()) {
            reserved.push(self.open_as(&attempt.volume, HOOK_USER).await?);
        }
        let prepared = async {
            for it in attempts.iter_mut() {
                self.run_before_hook(&it.volume, &it.policy, &mut it.before)
                    .await?;
            }
            self.source(&volumes, wants_snapshot, progress, cancelled)
                .await
        };
        let source = prepared.await;
        let is_live = matches!(source, Ok(Source::Live { .. }));
        let mut after = Ok(());
        if !is_live {
            after = self.run_after_hooks(attempts).await;
            close(std::mem::take(&mut reserved)).await;
        }
        let source = source?;
        let held = if is_live { &volumes[..] } else { &[] };
        let (all, from) = (&*attempts, &source);
        let store = |stop| self.store_all(by, all, from, target, progress, stop);
        let made = self.unless_moved(held, cancelled, store).await;
        close(source).await;
        if is_live {
            after = self.run_after_hooks(attempts).await;
        }
        close(reserved).await;
        made.and_then(|made| after.map(|()| made))
    }

    async fn run_after_hooks(&self, attempts: &mut [Attempt]) -> Result<()> {
        let mut result = Ok(());
        for it in attempts.iter_mut().rev() {
            result = result.and(self.run_pending_hook(&it.volume, &mut it.before).await);
        }
        result
    }

    async fn store_all(
        &self,
        by: By,
        attempts: &[Attempt],
        source: &Source,
        target: &Target,
        progress: &Progress,
        cancelled: CancellationToken,
    ) -> Result<Vec<Made>> {
        let has_hook = attempts.iter().any(|it| !it.policy.before.is_empty());
        // A pause brings each volume to an instant of its own.
        let mut torn_group = None;
        if let Source::Live {
            failure: Some(why), ..
        } = source
            && attempts.len() > 1
            && !has_hook
            && self.container_of(&attempts[0].volume).await?.is_some()
        {
            torn_group = Some(format!(
                "the backup is kept as inconsistent, because the volumes are in use and have no snapshot: {why}"
            ));
        }
        let mut all = Vec::new();
        for (number, attempt) in attempts.iter().enumerate() {
            let (volume, record) = (&attempt.volume, &attempt.record);
            let known = Some(record.repository.clone());
            let new = NewBackup {
                volume: volume.clone(),
                local_id: record.local_id.clone(),
                identity: self.identify(volume, &record.local_id).await,
                replicas: attempt.replicas.clone(),
                folder: source.path(number, volume),
                repository: known.filter(|_| by == By::Schedule && attempt.expects_repository()),
                snapshot: source.snapshot(),
                is_manual: by == By::User,
                consistency: torn_group
                    .as_ref()
                    .map_or(Consistency::Given, |_| Consistency::Lost),
                ..NewBackup::default()
            };
            let stored = self.store(new, &attempt.policy, target, progress, cancelled.clone());
            let mut made = stored.await?;
            made.inconsistency = made.inconsistency.or_else(|| torn_group.clone());
            all.push(made);
        }
        Ok(all)
    }
}
