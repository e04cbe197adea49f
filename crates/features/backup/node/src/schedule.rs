//! Runs the backups that labels schedule. Only the host that has a volume backs it up.
//!
//! Backups that failed, or were missed while the host was off, run as soon as possible.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use skep_async::boxed;
use skep_engine::EngineError;
use skep_image::Progress;
use skep_restic::Timestamp;
use skep_schedule::Attempts;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use tokio::sync::broadcast::error::RecvError;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::last_mounts::LastMounts;
use super::make::By;
use super::policy::BackupPolicy;
use super::policy_labels::PolicyLabels;
use super::{BackupFailure, Backups};

/// The limit of concurrent backups. More would only slow each other down.
const MAX_CONCURRENT: usize = 2;
/// A backup that takes longer no longer counts, so that a command or a server that hangs does not stop the others.
const SLOT_TIME: Duration = Duration::from_secs(5 * 60);
/// The clock may be changed or the host suspended, so due times are checked again at this interval.
const MAX_SLEEP: Duration = Duration::from_secs(60 * 60);
/// How often a credentials file that cannot be used is read again.
const CREDENTIALS_INTERVAL: Duration = Duration::from_secs(5);
/// How long backups may take to stop when the daemon shuts down.
const END_TIMEOUT: Duration = Duration::from_secs(8);

/// Runs scheduled backups until `stop`.
pub(super) async fn run(backups: Backups, stop: CancellationToken) {
    let engine = &backups.0.engine;
    let (_, mut events) = engine.events().subscribe();
    let last_mounts = LastMounts::load(
        &backups.0.host.config().engine.data_root,
        backups.0.status.clone(),
    );
    let mut sources = PolicyLabels::load(engine, last_mounts).await;
    let mut gates = engine.volumes().gates();
    let started = OffsetDateTime::now_utc();
    let mut running = JoinSet::new();
    let mut busy = BTreeMap::new();
    backups.run_pending_hooks().await;
    backups.adopt_identities().await;
    backups.read(&sources);
    let mut credentials_error = None;
    loop {
        let scheduled = backups
            .0
            .policies
            .lock()
            .values()
            .find(|it| it.due.is_some())
            .cloned();
        let error = scheduled.and_then(|policy| backups.credentials_error(&policy));
        if std::mem::replace(&mut credentials_error, error) != credentials_error {
            backups.update_metrics();
        }
        let due = backups.due(started, &busy, &mut sources.synchronized).await;
        let now = OffsetDateTime::now_utc();
        let next = due.first().map(|(time, _)| *time);
        for (time, volume) in due {
            if time > now || !until_free_slot(&busy, Instant::now()).is_zero() {
                break;
            }
            busy.insert(volume.clone(), Instant::now());
            sources.synchronized.insert(volume.clone());
            running.spawn(boxed(backups.clone().run_due(
                volume,
                started,
                stop.clone(),
            )));
        }
        let pause = match next {
            Some(next) => Duration::try_from(next - now).unwrap_or_default(),
            None => MAX_SLEEP,
        };
        let pause = pause.max(until_free_slot(&busy, Instant::now()));
        // What has just been started is still the first one.
        let longest = credentials_error
            .as_ref()
            .map_or(MAX_SLEEP, |_| CREDENTIALS_INTERVAL);
        let pause = pause.clamp(Duration::from_millis(200), longest);
        tokio::select! {
            () = stop.cancelled() => break,
            () = tokio::time::sleep(pause) => {}
            Ok(()) = gates.changed() => backups.update_metrics(),
            Some(ended) = running.join_next() => {
                if let Ok(volume) = ended {
                    busy.remove(&volume);
                }
            }
            event = events.recv() => match event {
                Ok(event) => {
                    if sources.on_event(engine, &event).await {
                        if event.kind == "volume" && event.action == "destroy" {
                            backups.0.records.remove(&event.actor.id);
                        }
                        backups.read(&sources);
                    }
                }
                Err(RecvError::Lagged(_)) => {
                    sources = sources.reload(engine).await;
                    backups.read(&sources);
                }
                Err(RecvError::Closed) => break,
            },
        }
    }
    // They release their locks and run their post-backup hooks.
    let ended = async { while running.join_next().await.is_some() {} };
    let _ = tokio::time::timeout(END_TIMEOUT, ended).await;
}

/// Zero if another backup may start. `busy` has the starts of those that run; one that ends frees its slot sooner.
fn until_free_slot(busy: &BTreeMap<String, Instant>, now: Instant) -> Duration {
    let left = busy
        .values()
        .map(|begun| (*begun + SLOT_TIME).saturating_duration_since(now));
    let left: Vec<Duration> = left.filter(|left| !left.is_zero()).collect();
    match left.len() < MAX_CONCURRENT {
        true => Duration::ZERO,
        false => left.into_iter().min().unwrap_or_default(),
    }
}

impl Backups {
    /// Applies the policies from labels.
    fn read(&self, sources: &PolicyLabels) {
        let config = self.0.host.config();
        let destination = config.backup_to.as_deref();
        let labels = sources.labels();
        let read = labels.iter().filter_map(|(volume, labels)| {
            Some((volume.clone(), BackupPolicy::read(labels, destination)?))
        });
        let read: BTreeMap<String, BackupPolicy> = read.collect();
        let mut known = self.0.policies.lock();
        for (volume, policy) in &read {
            if let Some(problem) = &policy.problem
                && known.get(volume) != Some(policy)
            {
                tracing::error!(
                    volume.name = %volume,
                    error = %problem,
                    "volume backup failed: its labels are invalid"
                );
            }
        }
        *known = read;
        drop(known);
        *self.0.labels.lock() = labels;
        self.update_metrics();
    }

    /// Volumes with the times at which their backups are due, the next one first. One that has just arrived is due for
    /// a request to the managers.
    async fn due(
        &self,
        started: OffsetDateTime,
        busy: &BTreeMap<String, Instant>,
        synchronized: &mut BTreeSet<String>,
    ) -> Vec<(OffsetDateTime, String)> {
        let policies = self.0.policies.lock().clone();
        synchronized
            .retain(|it| policies.contains_key(it) && !self.0.engine.volumes().is_closed(it));
        let mut due = Vec::new();
        for (volume, policy) in policies {
            // The node that writes to a replicated volume backs it up.
            if busy.contains_key(&volume) || self.0.engine.volumes().is_closed(&volume) {
                continue;
            }
            if !synchronized.contains(&volume) {
                due.push((OffsetDateTime::UNIX_EPOCH, volume));
            } else if let Ok(time) = self.next_run(&volume, &policy, started).await {
                due.extend(time.map(|time| (time, volume)));
            }
        }
        due.sort();
        due
    }

    /// When a volume is backed up next.
    pub(super) async fn next_run(
        &self,
        volume: &str,
        policy: &BackupPolicy,
        started: OffsetDateTime,
    ) -> Result<Option<OffsetDateTime>, EngineError> {
        let Some(schedule) = &policy.due else {
            return Ok(None);
        };
        let record = self.record_of(volume).await?;
        let made = OffsetDateTime::parse(&record.volume_created, &Rfc3339).unwrap_or(started);
        let last = record.begun.map_or(made, Timestamp::time);
        let name = format!("{}/{volume}", self.0.host.host_name());
        let attempts = Attempts {
            last,
            failures: record.failures,
            daemon_started: started,
        };
        Ok(attempts.next(schedule, &name, OffsetDateTime::now_utc()))
    }

    /// The current policy, if a backup is due also after the last run of another node.
    async fn policy_if_due(&self, volume: &str, started: OffsetDateTime) -> Option<BackupPolicy> {
        self.synchronize(volume).await;
        let known = self.0.policies.lock().get(volume).cloned()?;
        let next = self.next_run(volume, &known, started).await.ok()??;
        if next > OffsetDateTime::now_utc() {
            return None;
        }
        let (labels, config) = (self.labels_of(volume).await, self.0.host.config());
        let current = BackupPolicy::read(&labels, config.backup_to.as_deref());
        if current.as_ref().is_some_and(|it| it.due.is_some()) {
            return current;
        }
        // Backups were turned off, or their labels are invalid. The volume must not stay due.
        match current {
            Some(invalid) => self.0.policies.lock().insert(volume.to_owned(), invalid),
            None => self.0.policies.lock().remove(volume),
        };
        self.update_metrics();
        None
    }

    /// Makes a backup that is due, and returns the volume's name.
    async fn run_due(
        self,
        volume: String,
        started: OffsetDateTime,
        stop: CancellationToken,
    ) -> String {
        let policy = stop
            .run_until_cancelled(self.policy_if_due(&volume, started))
            .await;
        let Some(policy) = policy.flatten() else {
            self.0.waiting.lock().remove(&volume);
            return volume;
        };
        let target = self
            .target(Some(&volume), "", skep_restic::Credentials::default())
            .await;
        let now = OffsetDateTime::now_utc();
        let next = policy.due.as_ref().and_then(|due| due.next_after(now));
        let interval = next.and_then(|next| Duration::try_from(next - now).ok());
        let cause =
            format!("volume {volume}: a backup is overdue, because the last one is still running");
        let _overdue = self
            .0
            .status
            .degrade_after(interval.unwrap_or_default().max(SLOT_TIME), cause);
        let progress = Progress::none();
        let made = self.make_by(
            By::Schedule,
            &volume,
            &policy,
            target,
            &progress,
            stop.clone(),
        );
        let mut made = std::pin::pin!(made);
        let made = match tokio::time::timeout(SLOT_TIME, &mut made).await {
            Ok(made) => made,
            Err(_) => {
                tracing::warn!(volume.name = %volume, duration = ?SLOT_TIME, "volume backup is still running");
                made.await
            }
        };
        if made.is_ok() && policy.database.is_tested_weekly {
            self.test_if_due(&volume, stop).await;
        }
        match made {
            Ok(made) => match made.missing.or(made.inconsistency) {
                None => tracing::info!(volume.name = %volume, "volume backup completed"),
                Some(missing) => {
                    tracing::error!(volume.name = %volume, error = %missing, "volume backup failed for some files");
                }
            },
            // Another backup or a restore is running, or the task is moving.
            Err(why @ (BackupFailure::Busy(_) | BackupFailure::CompanionUnavailable(_))) => {
                let cause = format!("volume {volume}: its backup waits: {why}");
                let report = || self.0.status.degrade_after(SLOT_TIME, cause);
                let waiting = self.0.waiting.lock().remove(&volume).unwrap_or_else(report);
                self.0.waiting.lock().insert(volume.clone(), waiting);
                tokio::time::sleep(Duration::from_secs(5)).await;
                return volume.clone();
            }
            Err(error) => {
                tracing::error!(volume.name = %volume, %error, "volume backup failed, and is retried");
            }
        }
        self.0.waiting.lock().remove(&volume);
        volume.clone()
    }

    /// Runs the commands that a killed daemon could not run after its backups.
    async fn run_pending_hooks(&self) {
        for (volume, mut record) in self.0.records.owing() {
            // The error is logged and in the record.
            let _ = self.run_pending_hook(&volume, &mut record).await;
            self.0.records.set(&volume, record);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backups_that_hang_do_not_keep_their_slots() {
        let begun = Instant::now();
        let mut busy = BTreeMap::from([("a".to_owned(), begun)]);
        assert_eq!(until_free_slot(&busy, begun), Duration::ZERO);
        let later = begun + SLOT_TIME / 5;
        busy.insert("b".to_owned(), later);
        assert_eq!(until_free_slot(&busy, later), SLOT_TIME * 4 / 5);
        assert_eq!(until_free_slot(&busy, begun + SLOT_TIME), Duration::ZERO);
    }
}
