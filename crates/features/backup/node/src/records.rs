//! The result of each volume's last backup, in one file that survives daemon restarts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use skep_files::{Durability, replace};
use skep_restic::{Backup, Timestamp};

/// A hook that still has to run in a container after a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingHook {
    pub container: String,
    #[serde(default)]
    pub name: String,
    #[serde(default)]
    pub mount_path: String,
    pub command: String,
}

/// The last scheduled check of a repository, or a manual one that found damage or its repair.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastCheck {
    pub time: Timestamp,
    /// The part of the data that was read.
    pub part: u8,
    pub error: Option<String>,
    #[serde(default)]
    pub is_manual: bool,
}

/// The result of a restore test, as users see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RestoreTest {
    pub time: Timestamp,
    /// The id of the backup. Empty if none was found.
    pub backup: String,
    pub seconds: u64,
    /// Why it has failed, or was skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The backup record of one volume.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// When the volume was made: another one of its name has other backups.
    pub volume_created: String,
    /// Tags the snapshots of a local volume: the time of its first attempt on this host.
    pub local_id: String,
    /// The start time of the last attempt.
    pub begun: Option<Timestamp>,
    /// Why the last attempt failed or is incomplete.
    pub error: Option<String>,
    /// The number of failures since the last success.
    pub failures: u32,
    /// The last backup that was created.
    pub backup: Option<Backup>,
    #[serde(rename = "place")]
    pub destination: String,
    /// Tells whether the destination still has the same backups.
    pub repository: String,
    /// The time of the last prune.
    pub pruned: Option<Timestamp>,
    /// Written before a backup begins, so that a crash does not leave a database locked.
    pub owed: Option<PendingHook>,
    /// Why the last after hook failed. It may have left a database locked, whoever began the backup and however that ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hook_error: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<LastCheck>,
    /// A test runs beside backups, so only [`Records::edit`] changes this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub test: Option<RestoreTest>,
    /// The volumes that were last backed up with it. They still belong together while no container runs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub companions: Vec<String>,
}

impl Record {
    /// What is wrong with the volume's backups, if anything.
    pub fn problem(&self) -> Option<String> {
        let all = [
            self.error.as_deref(),
            self.hook_error.as_deref(),
            self.check_error(),
            self.test_error(),
        ];
        let mut all: Vec<&str> = all.into_iter().flatten().collect();
        all.dedup();
        (!all.is_empty()).then(|| all.join("; "))
    }

    pub fn test_error(&self) -> Option<&str> {
        self.test.as_ref()?.error.as_deref()
    }

    pub fn check_error(&self) -> Option<&str> {
        self.check.as_ref()?.error.as_deref()
    }
}

#[derive(Debug)]
pub(super) struct Records {
    path: PathBuf,
    all: Mutex<BTreeMap<String, Record>>,
}

impl Records {
    /// A file that is not there, or damaged, has none: the next backups write it again.
    pub(super) fn load(data_root: &Path) -> Self {
        let path = data_root.join("backups.json");
        let all = match std::fs::read(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => BTreeMap::new(),
            read => {
                let read = read.map_err(|error| error.to_string());
                let all = read.and_then(|text| {
                    serde_json::from_slice(&text).map_err(|error| error.to_string())
                });
                all.unwrap_or_else(|error| {
                    tracing::warn!(
                        path = %path.display(),
                        %error,
                        "reading the backup records failed, volumes are backed up again"
                    );
                    BTreeMap::new()
                })
            }
        };
        Self {
            path,
            all: Mutex::new(all),
        }
    }

    /// The record of a volume that was made at a time.
    pub(super) fn get(&self, volume: &str, created: &str) -> Record {
        let all = self.all.lock();
        let found = all.get(volume).filter(|it| it.volume_created == created);
        found.cloned().unwrap_or_else(|| Record {
            volume_created: created.to_owned(),
            ..Record::default()
        })
    }

    /// The record of whichever volume had this name last.
    pub(super) fn last(&self, volume: &str) -> Record {
        self.all.lock().get(volume).cloned().unwrap_or_default()
    }

    pub(super) fn set(&self, volume: &str, mut record: Record) {
        let mut all = self.all.lock();
        let stored = all.get(volume);
        let stored = stored.filter(|it| it.volume_created == record.volume_created);
        record.test = stored.and_then(|it| it.test.clone());
        all.insert(volume.to_owned(), record);
        self.save(&all);
    }

    /// Changes the record that `get` returns. A concurrent `set` is not lost.
    pub(super) fn edit(&self, volume: &str, created: &str, change: impl FnOnce(&mut Record)) {
        let mut all = self.all.lock();
        let record = all.entry(volume.to_owned()).or_default();
        if record.volume_created != created {
            *record = Record::default();
            created.clone_into(&mut record.volume_created);
        }
        change(record);
        self.save(&all);
    }

    pub(super) fn all(&self) -> BTreeMap<String, Record> {
        self.all.lock().clone()
    }

    /// Records with commands that did not run.
    pub(super) fn owing(&self) -> Vec<(String, Record)> {
        let all = self.all.lock();
        let owing = all.iter().filter(|(_, record)| record.owed.is_some());
        owing
            .map(|(volume, record)| (volume.clone(), record.clone()))
            .collect()
    }

    /// Forgets volumes that are gone.
    pub(super) fn remove(&self, volume: &str) {
        let mut all = self.all.lock();
        if all.remove(volume).is_some() {
            self.save(&all);
        }
    }

    fn save(&self, all: &BTreeMap<String, Record>) {
        let text = serde_json::to_vec(all).unwrap_or_default();
        if let Err(error) = replace(&self.path, &text, 0o600, Durability::Content) {
            tracing::error!(path = %self.path.display(), %error, "writing a backup record failed");
        }
    }
}
