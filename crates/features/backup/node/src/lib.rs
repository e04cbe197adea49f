//! Backups of this host's volumes. Each runs in a separate process ([`skep_restic`]); this crate is the engine's side.

pub mod api;
mod check;
mod command;
mod companions;
mod credentials;
mod database;
mod failure;
mod hooks;
mod host;
mod identity;
mod last_mounts;
mod load;
mod make;
mod managers;
mod pause;
mod policy;
mod policy_labels;
mod process;
mod records;
mod recovery;
mod replicated_restore;
mod restore;
mod restore_request;
mod restore_test;
mod retention;
mod sandbox;
mod schedule;
mod scratch;
mod set_aside;
mod snapshot;
mod source;
mod status;
mod store;
mod swarm_images;
mod swarm_state;
mod template;
mod usage;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use skep_engine::{Engine, EngineError, VolumeContent};
use skep_image::Progress;
use skep_objects::ErrorKind;
use skep_restic::{Backup, Credentials, IdMap, IdRange, Job, Outcome, Replicas, Task, Timestamp};
use skep_supervisor::{Degradation, StatusHandle, supervise};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use self::policy::{BackupPolicy, Labels};
use self::records::{Record, Records};

pub use failure::{BackupFailure, Result};
pub use host::{Answer, BackupConfig, BackupHost, LastBackup};
pub use pause::{PAUSE_ROLE, pause_main};
pub use process::{ROLE, main};
pub use skep_agent::Executor;
pub use swarm_state::{FetchedSwarm, SwarmHistory, SwarmState};

/// The name that is listed as the volume's user during the operation.
const USER: &str = "backup";

/// A backup destination and its credentials.
#[derive(Debug, Clone)]
pub struct Target {
    pub destination: String,
    pub credentials: Credentials,
}

/// A backup that was made.
#[derive(Debug, Clone)]
pub struct Made {
    pub backup: Backup,
    /// It is the first one at its destination.
    pub is_first: bool,
    /// Names files that could not be read, with the reasons.
    missing: Option<String>,
    /// Why its files are not of one instant.
    inconsistency: Option<String>,
    /// What a backup of the swarm's images has left out.
    pub warning: Option<String>,
    /// The repository's id.
    pub repository: String,
    /// How many pack files the repository has lost. This backup needs none of them.
    pub missing_packs: usize,
    /// The ids of the snapshots that the repository had before.
    pub earlier: Vec<String>,
    /// Why old backups were not removed.
    retention_error: Option<String>,
}

impl Made {
    /// What is wrong, although the backup exists.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        let all = [&self.missing, &self.inconsistency, &self.retention_error];
        all.into_iter().find_map(Clone::clone)
    }
}

/// A cheap clone.
#[derive(Debug, Clone)]
pub struct Backups(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    engine: Engine,
    host: Arc<dyn BackupHost>,
    status: StatusHandle,
    /// One for each volume whose last backup failed.
    failures: Mutex<Vec<Degradation>>,
    /// One for each volume whose scheduled backup could not start.
    waiting: Mutex<BTreeMap<String, Degradation>>,
    /// Volumes that are backed up or restored.
    busy: Mutex<BTreeMap<String, Timestamp>>,
    /// Held during a pause of writers, because the end of one would also thaw the containers of another.
    pause: Arc<tokio::sync::Mutex<()>>,
    /// Notified when volumes are no longer busy.
    unlocked: Notify,
    /// The backup policies from labels, by volume.
    policies: Mutex<BTreeMap<String, BackupPolicy>>,
    /// The backup labels that have been read, also of volumes without a policy.
    labels: Mutex<BTreeMap<String, Labels>>,
    records: Records,
    /// Held while a swarm is restored, which goes on without its client.
    swarm_restore: Arc<tokio::sync::Mutex<()>>,
}

/// Holds exclusive access to volumes until it is dropped.
#[derive(Debug)]
struct VolumeLock(Backups, Vec<String>);

impl Drop for VolumeLock {
    fn drop(&mut self) {
        self.0.0.busy.lock().retain(|it, _| !self.1.contains(it));
        self.0.0.unlocked.notify_waiters();
        self.0.update_metrics();
    }
}

impl Backups {
    pub fn new(engine: Engine, host: Arc<dyn BackupHost>, status: StatusHandle) -> Self {
        let data_root = host.config().engine.data_root;
        snapshot::remove_leftovers(&data_root);
        swarm_state::remove_leftovers(&host.config().engine.exec_root);
        scratch::remove_leftovers(&engine);
        let records = Records::load(&data_root);
        Self(Arc::new(Inner {
            engine,
            host,
            status,
            failures: Mutex::default(),
            waiting: Mutex::default(),
            busy: Mutex::default(),
            pause: Arc::default(),
            unlocked: Notify::new(),
            policies: Mutex::default(),
            labels: Mutex::default(),
            records,
            swarm_restore: Arc::default(),
        }))
    }

    /// Makes the backups that labels ask for, until `stop`.
    pub fn spawn(&self, stop: CancellationToken) -> JoinHandle<()> {
        let backups = self.clone();
        skep_async::spawn(async move {
            let run = || async {
                schedule::run(backups.clone(), stop.clone()).await;
                Ok(())
            };
            supervise(&backups.0.status, &stop, run).await;
        })
    }

    /// Locks all or none.
    fn lock_volumes<'a>(&self, volumes: impl IntoIterator<Item = &'a str>) -> Result<VolumeLock> {
        let volumes: Vec<String> = volumes.into_iter().map(str::to_owned).collect();
        let mut busy = self.0.busy.lock();
        if let Some(volume) = volumes.iter().find(|it| busy.contains_key(*it)) {
            return Err(BackupFailure::Busy(volume.clone()));
        }
        busy.extend(volumes.iter().map(|it| (it.clone(), Timestamp::now())));
        drop(busy);
        self.update_metrics();
        Ok(VolumeLock(self.clone(), volumes))
    }

    /// Waits for a running backup or restore. If the volume stays locked, the caller's own attempt says so.
    async fn await_unlocked(&self, volume: &str, timeout: Duration) {
        let unlocked = async {
            loop {
                let changed = self.0.unlocked.notified();
                if !self.0.busy.lock().contains_key(volume) {
                    return;
                }
                changed.await;
            }
        };
        drop(tokio::time::timeout(timeout, unlocked).await);
    }

    /// Resolves the destination: the caller's, or else that of the labels or daemon.json. Credentials that the caller
    /// does not pass are taken from the volume's secret, or the daemon's file.
    ///
    /// # Errors
    /// No destination is configured, or the daemon's file cannot be used.
    pub async fn target(
        &self,
        volume: Option<&str>,
        destination: &str,
        credentials: Credentials,
    ) -> Result<Target> {
        let labels = match volume {
            Some(volume) => self.destination_labels(volume).await,
            None => Labels::new(),
        };
        let config = self.0.host.config();
        let of_labels = labels
            .get(skep_objects::BACKUP_TO_LABEL)
            .map(|it| it.trim());
        let destination = Some(destination)
            .filter(|destination| !destination.is_empty())
            .or(of_labels.filter(|it| !it.is_empty()));
        let destination = destination.or(config.backup_to.as_deref());
        let destination = destination.ok_or(BackupFailure::NoDestination)?;
        let has = |name| credentials.get(name).is_some();
        let needs_no_file = has("RESTIC_PASSWORD")
            && (!destination.starts_with("s3:") || has("AWS_SECRET_ACCESS_KEY"));
        let secret = labels.get(skep_objects::BACKUP_SECRET_LABEL);
        let stored = match secret.map(|it| it.trim()).filter(|it| !it.is_empty()) {
            Some(secret) => Some(credentials::of_secret(&*self.0.host, secret).await),
            None => config.backup_credentials.as_deref().map(credentials::read),
        };
        let credentials = match stored {
            Some(Ok(stored)) => credentials.or(&stored),
            Some(Err(error)) if !needs_no_file => return Err(error),
            _ => credentials,
        };
        Ok(Target {
            destination: destination.to_owned(),
            credentials,
        })
    }

    /// All backups at a destination, the oldest first.
    ///
    /// # Errors
    /// There are none, or they cannot be read.
    pub async fn list(&self, target: Target) -> Result<Vec<Backup>> {
        match self.run_quietly(target, Task::List).await? {
            Outcome::List(all) => Ok(all),
            _ => Err(BackupFailure::Broken),
        }
    }

    /// The record of a volume. While its plugin fails, this is the last one of that name.
    async fn record_of(&self, volume: &str) -> std::result::Result<Record, EngineError> {
        match self.0.engine.volumes().inspect(volume).await {
            Ok(found) => Ok(self.0.records.get(volume, &found.created_at)),
            Err(error) if error.kind() == ErrorKind::NotFound => Err(error),
            Err(_) => Ok(self.0.records.last(volume)),
        }
    }

    /// `None` unless this node has a replicated volume of this name.
    fn replicated_id(&self, volume: &str) -> Option<String> {
        let volumes = self.0.engine.volumes();
        let ids: Vec<String> = volumes.gates().borrow().keys().cloned().collect();
        let is_its = |id: &String| {
            volumes
                .replicated(id, volume)
                .is_ok_and(|it| it.is_placed())
        };
        ids.into_iter().find(is_its)
    }

    async fn replicas(&self, volume: &str) -> Result<Option<Replicas>> {
        let volumes = self.0.engine.volumes();
        let Some(id) = self.replicated_id(volume) else {
            return Ok(None);
        };
        let status = volumes.inspect(volume).await?.status.unwrap_or_default();
        let copies = status["Copies"].as_array().into_iter().flatten();
        let hosts = copies.filter_map(|copy| Some(copy["Node"].as_str()?.to_owned()));
        let hosts = hosts.collect();
        Ok(Some(Replicas { id, hosts }))
    }

    async fn open(&self, volume: &str) -> Result<VolumeContent> {
        self.open_as(volume, USER).await
    }

    async fn open_as(&self, volume: &str, user: &'static str) -> Result<VolumeContent> {
        let (volumes, volume) = (self.0.engine.volumes().clone(), volume.to_owned());
        blocking(move || Ok(volumes.open_content(&volume, user)?)).await
    }

    fn job(&self, target: Target, task: Task) -> Job {
        let config = self.0.host.config();
        let proxies = &config.engine.registries.proxies;
        let variables = [
            ("HTTP_PROXY", &proxies.http),
            ("HTTPS_PROXY", &proxies.https),
            ("NO_PROXY", &proxies.none_for),
        ];
        let given = variables.into_iter().filter(|(_, value)| !value.is_empty());
        Job {
            destination: target.destination,
            credentials: target.credentials,
            task,
            environment: given
                .map(|(name, value)| (name.to_owned(), value.clone()))
                .collect(),
        }
    }

    /// How ids of containers differ from the host's.
    fn ids(&self) -> IdMap {
        let config = self.0.host.config();
        let Some(map) = &config.engine.remap else {
            return IdMap::default();
        };
        let ranges = |ranges: &[skep_image::archive::IdRange]| {
            let ranges = ranges.iter().map(|range| IdRange {
                inside: range.inside,
                outside: range.outside,
                count: range.count,
            });
            ranges.collect()
        };
        IdMap {
            uids: ranges(&map.uids),
            gids: ranges(&map.gids),
        }
    }
}

fn report_progress(progress: &Progress, what: &str, volume: &str, files: u64, bytes: u64) {
    progress.bytes(volume, &format!("{what}, {files} files"), bytes, 0);
}

/// Says which backup is taken, and how old it is.
fn announce(progress: &Progress, what: &str, backup: &Backup) {
    let made = Timestamp::parse(&backup.time).map_or(0, Timestamp::seconds);
    let age = match Timestamp::now().seconds() - made {
        seconds @ ..120 => format!("{} seconds", seconds.max(0)),
        seconds @ ..7200 => format!("{} minutes", seconds / 60),
        seconds @ ..172_800 => format!("{} hours", seconds / 3600),
        seconds => format!("{} days", seconds / 86_400),
    };
    let Backup {
        id, volume, host, ..
    } = backup;
    progress.status(format!(
        "{what}: backup {id:.8} of {volume}, made on {host} {age} ago"
    ));
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let done = skep_async::spawn_blocking(work).await;
    done.map_err(|_| BackupFailure::Broken)?
}

/// Unmounting may block.
async fn close(content: impl Send + 'static) {
    let closed = skep_async::spawn_blocking(move || drop(content)).await;
    debug_assert!(closed.is_ok());
}
