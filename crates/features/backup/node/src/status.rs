//! Backup status for `volume inspect` and the metrics.

use serde::Serialize;
use skep_objects::api::volume::Volume;
use skep_restic::{Backup, Timestamp};
use time::OffsetDateTime;

use super::policy::BackupPolicy;
use super::records::{Record, RestoreTest};
use super::{Backups, LastBackup, credentials};

/// `Status.Backup` of a volume.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Status {
    #[serde(skip_serializing_if = "String::is_empty")]
    schedule: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    to: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    keep: String,
    /// Why the last one failed, or there will be none.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_test: Option<RestoreTest>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_try: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last: Option<Backup>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_check: Option<Timestamp>,
    /// The start of a backup or restore that has not ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    running_since: Option<Timestamp>,
}

impl Backups {
    /// Adds the backup status to a volume's description.
    pub async fn describe(&self, volume: &mut Volume) {
        let mut policy = self.policy_of(volume);
        let mut record = self.0.records.get(&volume.name, &volume.created_at);
        // Only the primary backs a replicated volume up. A former one has outdated containers and an outdated record.
        let is_replica = self.0.engine.volumes().is_closed(&volume.name);
        if is_replica {
            let of_leader = &volume.status.clone().unwrap_or_default()["Backup"];
            policy = self.own_policy(volume);
            record = Record {
                error: of_leader["Error"].as_str().map(str::to_owned),
                backup: serde_json::from_value(of_leader["Last"].clone()).ok(),
                ..Record::default()
            };
        }
        if policy.is_none() && record.begun.is_none() && record.hook_error.is_none() {
            return;
        }
        let policy = policy.unwrap_or_default();
        let now = OffsetDateTime::now_utc();
        let next = self.next_run(&volume.name, &policy, now).await;
        let error = record
            .problem()
            .or_else(|| self.credentials_error(&policy).filter(|_| !is_replica));
        let status = Status {
            error: policy.problem.or(error),
            to: match policy.destination.is_empty() {
                true => record.destination,
                false => policy.destination,
            },
            schedule: policy.schedule,
            keep: policy.keep,
            last_test: record.test,
            last_try: record.begun,
            last: record.backup,
            last_check: record.check.map(|check| check.time),
            next: next
                .ok()
                .flatten()
                .filter(|_| !is_replica)
                .map(Timestamp::from),
            running_since: self.0.busy.lock().get(&volume.name).copied(),
        };
        // Plugins say other things there.
        let all = volume.status.get_or_insert_with(|| serde_json::json!({}));
        if let Some(all) = all.as_object_mut() {
            let status = serde_json::to_value(status).unwrap_or_default();
            all.insert("Backup".to_owned(), status);
        }
    }

    /// Why the scheduled backups of a policy will not start.
    pub(super) fn credentials_error(&self, policy: &BackupPolicy) -> Option<String> {
        policy.due.as_ref().filter(|_| !policy.has_secret)?;
        let file = self.0.host.config().backup_credentials.clone()?;
        Some(credentials::read(&file).err()?.to_string())
    }

    /// A new volume can be inspected or backed up before the scheduler has handled the event of its creation.
    fn policy_of(&self, volume: &Volume) -> Option<BackupPolicy> {
        if self.0.labels.lock().contains_key(&volume.name) {
            return self.0.policies.lock().get(&volume.name).cloned();
        }
        self.own_policy(volume)
    }

    fn own_policy(&self, volume: &Volume) -> Option<BackupPolicy> {
        let config = self.0.host.config();
        BackupPolicy::read(volume.labels.as_ref()?, config.backup_to.as_deref())
    }

    /// Updates the metrics and the service's status, for all volumes that have backups, or should.
    pub(super) fn update_metrics(&self) {
        let policies = self.0.policies.lock().clone();
        let is_here = |volume: &str| !self.0.engine.volumes().is_closed(volume);
        (self.0.waiting.lock()).retain(|it, _| policies.contains_key(it) && is_here(it));
        let (mut all, busy) = (self.0.records.all(), self.0.busy.lock().clone());
        // A restore leaves a record too.
        all.retain(|volume, it| {
            it.begun.is_some() || it.problem().is_some() || busy.contains_key(volume)
        });
        for volume in policies.keys() {
            all.entry(volume.clone()).or_default();
        }
        let mut failures = Vec::new();
        let last = all.into_iter().map(|(volume, record)| {
            let policy = policies.get(&volume);
            // Only the primary backs a replicated volume up. An earlier one would repeat its last failure for ever.
            let failure = record
                .problem()
                .or_else(|| self.credentials_error(policy?))
                .filter(|_| !self.0.engine.volumes().is_closed(&volume));
            let error = policy.and_then(|it| it.problem.clone()).or(failure);
            // The user who starts a manual backup sees its error directly.
            let is_problem = policy.is_some() || record.test_error().is_some();
            if let Some(error) = error.as_ref().filter(|_| is_problem) {
                let failure = self.0.status.degrade(format!("volume {volume}: {error}"));
                failures.push(failure.about("volumes", &volume));
            }
            let time = record
                .backup
                .and_then(|backup| Timestamp::parse(&backup.time));
            LastBackup {
                time: time.map_or(0, Timestamp::seconds),
                running_since: busy.get(&volume).copied().map(Timestamp::seconds),
                has_failed: error.is_some(),
                volume,
            }
        });
        self.0.host.set_last_backups(last.collect());
        *self.0.failures.lock() = failures;
    }
}
