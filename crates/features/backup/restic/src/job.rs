//! The backup worker's protocol: a job and its events, as JSON, one line each.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::check::{Checked, Subset, check};
use crate::destination::{Credentials, Destination};
use crate::error::{BackupError, FailureKind, Result};
use crate::ids::IdMap;
use crate::progress::Pause;
use crate::repository::{Choice, Repository, Snapshot};
use crate::retention::Retention;
use crate::write::{NewBackup, Progress};
use crate::{host_name, prune, read, write};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Job {
    #[serde(rename = "place")]
    pub destination: String,
    pub credentials: Credentials,
    pub task: Task,
    /// Variables for its process: proxies.
    #[serde(skip)]
    pub environment: Vec<(String, String)>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Task {
    Backup(NewBackup),
    /// Stores the backup with this id once more, as this host's newest, and lists that. No data is copied.
    Repeat {
        id: String,
        local_id: String,
    },
    /// Lists the one backup that a restore would take.
    Find(Choice),
    /// Restores a backup to a path that does not exist yet.
    Restore {
        choice: Choice,
        /// A file or folder of the volume; empty for all.
        part: PathBuf,
        into: PathBuf,
        ids: IdMap,
    },
    List,
    /// Verifies the repository, and reads these packs.
    Check(Option<Subset>),
    /// Removes the backups of a volume that are not kept.
    Forget {
        /// The id of the volume's backup that was just made.
        made: String,
        /// What [`Outcome::Made`] has.
        earlier: Vec<String>,
        keep: String,
        retention: Retention,
        /// Whether to prune unused data.
        prune: bool,
    },
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Event {
    Progress {
        files: u64,
        bytes: u64,
    },
    /// The job waits for the exclusive lock of this process.
    Waiting(String),
    /// The job waits for [`crate::Running::answer`].
    Pause(Pause),
    /// The last event of a successful job.
    Done(Box<Outcome>),
    /// The last event of a failed job.
    Failed {
        kind: FailureKind,
        message: String,
    },
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Outcome {
    Made {
        backup: Backup,
        repository: String,
        /// The repository is new.
        is_first: bool,
        /// Names files that could not be read, with the reasons.
        missing: Option<String>,
        /// If the backup is not of one instant: a file that was written to meanwhile.
        torn: Option<String>,
        /// How many packs the index names that the repository lacks. Older backups may need them.
        missing_packs: usize,
        /// The ids of the snapshots that were listed when the backup began. A prune checks its own listing against them.
        earlier: Vec<String>,
    },
    Restored {
        backup: Backup,
        /// How many snapshots could not be read. One of them may be a later backup of the volume.
        damaged: usize,
        /// The other volumes of the same snapshot.
        companions: Vec<String>,
    },
    Checked(Checked),
    /// Of all volumes, the oldest first.
    List(Vec<Backup>),
    Forgot {
        backups: usize,
        /// Unused data was pruned.
        is_pruned: bool,
    },
}

/// A backup as users see it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Backup {
    #[serde(rename = "ID")]
    pub id: String,
    pub volume: String,
    pub host: String,
    pub time: String,
    pub files: u64,
    /// Bytes of the files.
    pub size: u64,
    /// Bytes that were sent to the destination.
    pub added: u64,
    /// It lacks files that could not be read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub incomplete: bool,
    /// Its files are not of one instant.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub inconsistent: bool,
    /// Its snapshot cannot be read, so only its id is known.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub damaged: bool,
    /// Of a volume of the driver `skep` that is not replicated: its option `size`, which may be empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_size: Option<String>,
    /// The identity of the local volume that it is of.
    #[serde(rename = "VolumeID", default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<String>,
    /// If it has a dump: the preset or command that loads it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load: Option<String>,
}

impl Backup {
    fn of(snapshot: &Snapshot) -> Self {
        let summary = snapshot.summary.clone().unwrap_or_default();
        let volume = snapshot.volume().map(str::to_owned);
        Self {
            id: snapshot.id.to_string(),
            // restic made it, of any folder.
            volume: volume.unwrap_or_else(|| snapshot.paths.join(" ")),
            host: snapshot.hostname.clone(),
            time: snapshot.time.to_string(),
            files: summary.total_files_processed,
            size: summary.total_bytes_processed,
            added: summary.data_added_packed,
            incomplete: snapshot.is_incomplete(),
            inconsistent: snapshot.is_inconsistent(),
            damaged: false,
            image_size: snapshot.image_size().map(str::to_owned),
            identity: snapshot.identity().map(str::to_owned),
            load: snapshot.load().map(str::to_owned),
        }
    }
}

impl Job {
    /// Runs the job. Only a backup reads `input`: its dump, or the answers about a pause. Blocks.
    pub(crate) fn run(&self, input: &mut dyn Read, progress: &Progress) -> Result<Outcome> {
        let destination = Destination::parse(&self.destination)?;
        match &self.task {
            Task::Backup(new) => self.back_up(&destination, new, input, progress),
            Task::Restore {
                choice,
                part,
                into,
                ids,
            } => self.restore(&destination, choice, (part, into), ids, progress),
            Task::Find(choice) => {
                let all = Snapshot::readable(&Repository::open(&destination, &self.credentials)?)?;
                let found = choice.find(&all.files, &host_name())?;
                Ok(Outcome::List(vec![Backup::of(found)]))
            }
            Task::Repeat { id, local_id } => {
                let repository = Arc::new(Repository::open(&destination, &self.credentials)?);
                let repeated = write::repeat(&repository, id, local_id, &host_name(), progress)?;
                Ok(Outcome::List(vec![Backup::of(&repeated)]))
            }
            Task::List => self.list(&destination),
            Task::Check(data) => {
                let repository = Arc::new(Repository::open(&destination, &self.credentials)?);
                Ok(Outcome::Checked(check(&repository, *data, progress)?))
            }
            Task::Forget {
                made,
                earlier,
                keep,
                retention,
                prune,
            } => {
                let repository = Arc::new(Repository::open(&destination, &self.credentials)?);
                let backups = prune::forget(&repository, made, &keep.parse()?, retention)?;
                let is_pruned = *prune && prune::prune(&repository, made, earlier, progress)?;
                Ok(Outcome::Forgot { backups, is_pruned })
            }
        }
    }

    fn list(&self, destination: &Destination) -> Result<Outcome> {
        let all = Snapshot::readable(&Repository::open(destination, &self.credentials)?)?;
        let damaged = all.damaged.into_iter().map(|(id, _)| Backup {
            id,
            damaged: true,
            ..Backup::default()
        });
        let readable = all.files.iter().map(Backup::of);
        Ok(Outcome::List(damaged.chain(readable).collect()))
    }

    fn back_up(
        &self,
        destination: &Destination,
        new: &NewBackup,
        dump: &mut dyn Read,
        progress: &Progress,
    ) -> Result<Outcome> {
        let (repository, is_first) = match new.repository {
            None => Repository::open_or_create(destination, &self.credentials)?,
            Some(_) => match Repository::open(destination, &self.credentials) {
                // As when a share is not mounted: the disk below it would fill with backups.
                Err(BackupError::NoRepository(destination)) => {
                    return Err(BackupError::Gone(destination));
                }
                opened => (opened?, false),
            },
        };
        let repository = Arc::new(repository);
        let made = write::backup(&repository, new, &host_name(), dump, progress)?;
        Ok(Outcome::Made {
            backup: Backup::of(&made.snapshot),
            repository: repository.id().to_string(),
            is_first,
            missing: made.missing,
            torn: made.torn,
            missing_packs: made.missing_packs,
            earlier: made.earlier,
        })
    }

    fn restore(
        &self,
        destination: &Destination,
        choice: &Choice,
        (part, into): (&Path, &Path),
        ids: &IdMap,
        progress: &Progress,
    ) -> Result<Outcome> {
        let repository = Arc::new(Repository::open(destination, &self.credentials)?);
        let (snapshot, damaged) = read::restore(&repository, choice, part, into, ids, progress)?;
        let backup = Backup::of(&snapshot);
        Ok(Outcome::Restored {
            backup,
            damaged,
            companions: snapshot.companions().map(str::to_owned).collect(),
        })
    }
}
