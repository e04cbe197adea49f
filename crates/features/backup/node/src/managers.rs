//! Gets a volume's current policy and last run from the managers. The node's own may be outdated: the volume may have
//! been elsewhere, and its containers here may be of an earlier deployment.

use skep_objects::BACKUP_KEEP_LABEL;
use skep_objects::backup_state::{Deployed, Report, Run, State};
use skep_restic::{Backup, Timestamp};

use super::policy::{BackupPolicy, Labels};
use super::records::Record;
use super::{Answer, Backups};

/// Whether the policy of a backup that has just ended still applies.
#[derive(Debug)]
pub(super) enum Confirmation {
    Current {
        /// The ids of the backups that releases need.
        of_releases: Vec<String>,
    },
    Outdated,
}

impl Backups {
    pub(super) async fn exchange(
        &self,
        volume: &str,
        record: Option<&Record>,
        is_new: bool,
    ) -> Answer {
        let report = Report {
            volume: volume.to_owned(),
            replicated: self.replicated_id(volume),
            run: record.and_then(run_of),
            is_new,
        };
        self.0.host.exchange(report).await
    }

    /// The current labels of a volume, or those that this node knows if the managers do not answer.
    pub(super) async fn labels_of(&self, volume: &str) -> Labels {
        let answer = self.exchange(volume, None, false).await;
        self.labels_with(volume, &answer).await
    }

    async fn labels_with(&self, volume: &str, answer: &Answer) -> Labels {
        let found = self.0.engine.volumes().inspect(volume).await;
        let own = found.ok().and_then(|it| it.labels).unwrap_or_default();
        // A new volume can be backed up before the scheduler has handled the event of its creation.
        let known = self.0.labels.lock().get(volume).cloned();
        let known = known.unwrap_or_else(|| own.clone());
        match answer {
            Answer::State(state) => current(&state.deployed, own, known),
            Answer::NoSwarm | Answer::Unsupported | Answer::Failed(_) => known,
        }
    }

    /// Takes over the last run from the node that had the volume before. Returns `false` if it is unknown whether there is one.
    pub(super) async fn synchronize(&self, volume: &str) -> bool {
        let Ok(own) = self.record_of(volume).await else {
            return false;
        };
        let answer = self.exchange(volume, Some(&own), false).await;
        if let Answer::State(State { run: Some(run), .. }) = &answer {
            self.0
                .records
                .edit(volume, &own.volume_created, |it| adopt(it, run));
            self.update_metrics();
        }
        !matches!(answer, Answer::Failed(_))
    }

    /// Reports a new backup, and returns whether `used` still has the current retention and destination. The error says
    /// why that is unknown.
    pub(super) async fn confirm(
        &self,
        volume: &str,
        used: &BackupPolicy,
        record: &Record,
    ) -> Result<Confirmation, String> {
        let answer = self.exchange(volume, Some(record), true).await;
        match &answer {
            Answer::Failed(why) => return Err(why.clone()),
            // Only the labels of a running task are known to come from the current deployment.
            Answer::Unsupported if self.replicated_id(volume).is_some() => {
                if !matches!(self.container_of(volume).await, Ok(Some(_))) {
                    return Ok(Confirmation::Outdated);
                }
            }
            Answer::State(State {
                deployed: Deployed::Unmounted(keeps),
                ..
            }) => {
                if let Some(other) = keeps.iter().find(|it| it.trim() != used.keep) {
                    return Err(format!(
                        "a service without a task on this node mounts {volume} with {BACKUP_KEEP_LABEL}={other}"
                    ));
                }
            }
            Answer::State(_) | Answer::NoSwarm | Answer::Unsupported => {}
        }
        let (labels, config) = (
            self.labels_with(volume, &answer).await,
            self.0.host.config(),
        );
        let is_current = match BackupPolicy::read(&labels, config.backup_to.as_deref()) {
            Some(now) => now.keep == used.keep && now.destination == used.destination,
            // It has the policy of a volume that it is backed up with.
            None => used.schedule.is_empty(),
        };
        if !is_current {
            return Ok(Confirmation::Outdated);
        }
        let of_releases = match answer {
            Answer::State(state) => state.of_releases,
            Answer::NoSwarm | Answer::Unsupported | Answer::Failed(_) => Vec::new(),
        };
        Ok(Confirmation::Current { of_releases })
    }
}

/// `own` are the volume's labels, and `known` also has those of this node's containers.
fn current(deployed: &Deployed, own: Labels, known: Labels) -> Labels {
    match deployed {
        Deployed::Replicated(all) => all.clone(),
        Deployed::Mounted(mount) if !mount.is_empty() => {
            own.into_iter().chain(mount.clone()).collect()
        }
        Deployed::Mounted(_) | Deployed::Unmounted(_) => known,
    }
}

fn run_of(record: &Record) -> Option<Run> {
    let backup = record
        .backup
        .as_ref()
        .filter(|_| !record.repository.is_empty())?;
    Some(Run {
        destination: record.destination.clone(),
        repository: record.repository.clone(),
        backup: serde_json::to_value(backup).ok()?,
    })
}

/// Applies another node's run, unless the record has a later backup. A later failure stays.
fn adopt(record: &mut Record, run: &Run) {
    let time_of = |backup: &Option<Backup>| Timestamp::parse(&backup.as_ref()?.time);
    let backup = serde_json::from_value(run.backup.clone()).ok();
    let time = time_of(&backup);
    if time <= time_of(&record.backup) {
        return;
    }
    if time > record.begun {
        (record.begun, record.failures, record.error) = (time, 0, None);
    }
    if record.repository != run.repository {
        (record.pruned, record.check) = (None, None);
    }
    record.backup = backup;
    record.destination.clone_from(&run.destination);
    record.repository.clone_from(&run.repository);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deployed_labels_replace_those_of_old_containers() {
        let keep = |it: &str| Labels::from([(BACKUP_KEEP_LABEL.to_owned(), it.to_owned())]);
        for (deployed, expected) in [
            (Deployed::Replicated(keep("30")), keep("30")),
            (Deployed::Replicated(Labels::new()), Labels::new()),
            (Deployed::Mounted(keep("30")), keep("30")),
            (Deployed::Mounted(Labels::new()), keep("2")),
            (Deployed::Unmounted(vec!["30".to_owned()]), keep("2")),
        ] {
            assert_eq!(current(&deployed, keep("1"), keep("2")), expected);
        }
    }

    #[test]
    fn only_a_later_run_is_adopted_and_it_hides_no_later_failure() {
        let of_day = |day: u8| {
            let time = format!("2026-05-0{day}T03:00:00Z");
            Record {
                begun: Timestamp::parse(&time),
                repository: day.to_string(),
                backup: Some(Backup {
                    time,
                    ..Backup::default()
                }),
                ..Record::default()
            }
        };
        let failed = |record| Record {
            begun: of_day(4).begun,
            failures: 1,
            ..record
        };
        for (mut record, expected) in [
            (Record::default(), of_day(2)),
            (
                Record {
                    failures: 1,
                    ..of_day(1)
                },
                of_day(2),
            ),
            (of_day(3), of_day(3)),
            (failed(Record::default()), failed(of_day(2))),
        ] {
            adopt(&mut record, &run_of(&of_day(2)).unwrap());
            assert_eq!(record, expected);
        }
    }
}
