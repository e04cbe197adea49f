//! Cluster volumes on this node: their drivers mount them for tasks, and release them afterwards.
//!
//! - [`Drivers`]: the storage drivers that run here.
//! - [`step`]: what a volume needs next, as a pure function.
//! - [`mounting`]: one actor for each volume, which does that.
//! - [`records`]: the state that must survive a crash.
//!
//! **Invariants.** A record is on disk before a driver is called for a volume, and is removed once the driver has
//! released it. No volume is unmounted while a container uses it. Secrets are only in memory.

mod drivers;
mod folder_watch;
mod mounting;
mod records;
mod shared_mount;
mod step;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use skep_async_trait::async_trait;
use skep_csi::names::is_same;
use skep_objects::swarmkit::update_volume_status_request::VolumeStatusUpdate;
use skep_objects::swarmkit::{NodeDescription, VolumeAssignment};
use skep_plugin::Plugins;
use skep_supervisor::StatusHandle;
use tokio::sync::{Notify, watch};
use tracing::warn;

pub use self::drivers::Drivers;
use self::mounting::{Mounting, Progress};
use self::records::Records;
use self::step::Desired;
pub use self::step::Secrets;

/// How long a task waits for a volume before it says why it waits.
const MOUNT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a node that leaves the swarm waits for volumes whose driver does not answer.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long after a driver's stop request the news of the node's drain may still arrive.
const DRAIN_NOTICE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a driver outlives the tasks that it mounted volumes for.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(60);

/// Knows which containers use a volume.
#[async_trait]
pub trait VolumeUsers: Send + Sync + 'static {
    /// Waits until no running container uses this volume.
    async fn have_ended(&self, volume_id: &str);
}

/// The cluster volumes of a node. A cheap clone.
#[derive(Clone)]
pub struct NodeVolumes(Arc<Inner>);

struct Inner {
    drivers: Drivers,
    records: Records,
    users: Arc<dyn VolumeUsers>,
    volumes: Mutex<BTreeMap<String, Volume>>,
    /// Releases and expansions that have not been reported to a manager yet.
    reports: Mutex<Vec<VolumeStatusUpdate>>,
    /// Signals a change of `reports` or of the set of volumes.
    changed: Notify,
    /// Whether the node releases all volumes, because it is drained or leaves the swarm.
    is_emptied: watch::Sender<bool>,
    status: Mutex<Option<StatusHandle>>,
}

/// A volume with an actor.
struct Volume {
    driver: String,
    wanted: watch::Sender<Desired>,
    progress: watch::Receiver<Progress>,
}

impl std::fmt::Debug for NodeVolumes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NodeVolumes")
    }
}

impl NodeVolumes {
    /// Recovers the volumes that an earlier daemon left. `root` is where volumes are mounted, `sockets` where
    /// non-plugin drivers listen. Must be called within a runtime.
    pub fn open(
        root: PathBuf,
        sockets: PathBuf,
        plugins: Plugins,
        users: Arc<dyn VolumeUsers>,
    ) -> Self {
        let records = Records::new(root.join("records"));
        let known = records.load();
        let volumes = Self(Arc::new(Inner {
            drivers: Drivers::spawn(sockets, root, plugins),
            records,
            users,
            volumes: Mutex::default(),
            reports: Mutex::default(),
            changed: Notify::new(),
            is_emptied: watch::Sender::new(false),
            status: Mutex::default(),
        }));
        for assignment in known {
            let id = assignment.id.clone();
            // Nothing changes until a manager sends assignments.
            let volume = volumes.spawn(&id, Desired::Unknown, Some(assignment));
            volumes.0.volumes.lock().insert(id, volume);
        }
        volumes
    }

    /// Sets where failing calls to drivers are reported, for `swarm doctor`.
    pub fn report_to(&self, status: StatusHandle) {
        *self.0.status.lock() = Some(status);
    }

    pub fn drivers(&self) -> &Drivers {
        &self.0.drivers
    }

    /// Adds the drivers' node info to the node's description.
    pub fn describe(&self, description: &mut NodeDescription) {
        self.0.drivers.describe(description);
    }

    fn spawn(&self, id: &str, wanted: Desired, record: Option<VolumeAssignment>) -> Volume {
        let driver = match &wanted {
            Desired::Volume(volume) => volume.assignment.driver.as_ref(),
            Desired::Unknown | Desired::Nothing => record.as_ref().and_then(|r| r.driver.as_ref()),
        };
        let driver = driver.map_or(String::new(), |driver| driver.name.clone());
        let (wanted, orders) = watch::channel(wanted);
        let (reports, progress) = watch::channel(Progress::default());
        let mounting = Mounting::new(id.to_owned(), self.clone(), orders, reports, record);
        skep_async::spawn(mounting.run());
        Volume {
            driver,
            wanted,
            progress,
        }
    }

    /// Applies an assignment message: each volume is assigned (true) or unassigned (false). A complete message
    /// unassigns all others.
    pub fn apply(
        &self,
        is_complete: bool,
        changes: Vec<(VolumeAssignment, bool)>,
        secrets: Secrets<'_>,
    ) {
        let mut volumes = self.0.volumes.lock();
        if is_complete {
            for (id, volume) in volumes.iter() {
                if !changes.iter().any(|(change, _)| change.id == *id) {
                    volume.wanted.send_replace(Desired::Nothing);
                }
            }
        }
        for (assignment, is_set) in changes {
            let id = assignment.id.clone();
            if !records::is_id(&id) {
                warn!("volume with an invalid id is ignored");
                continue;
            }
            let wanted = match is_set {
                true => Desired::assigned(assignment, secrets),
                false => Desired::Nothing,
            };
            match volumes.get(&id) {
                Some(volume) => drop(volume.wanted.send_replace(wanted)),
                // Also for one that is not here: the manager waits for the report.
                None => drop(volumes.insert(id.clone(), self.spawn(&id, wanted, None))),
            }
        }
        drop(volumes);
        self.0.changed.notify_waiters();
    }

    /// Waits until a volume is mounted, and returns its path on this host. On timeout, the error has the reason.
    pub async fn mounted(&self, id: &str) -> Result<PathBuf, String> {
        let waited = async {
            loop {
                let changed = self.0.changed.notified();
                let progress = self.0.volumes.lock().get(id).map(|v| v.progress.clone());
                match progress {
                    Some(mut progress) => {
                        let mounted = progress.wait_for(|progress| progress.path.is_some()).await;
                        if let Ok(path) = mounted.map(|progress| progress.path.clone()) {
                            return path;
                        }
                    }
                    None => changed.await,
                }
            }
        };
        if let Ok(Some(path)) = tokio::time::timeout(MOUNT_TIMEOUT, waited).await {
            return Ok(path);
        }
        let volumes = self.0.volumes.lock();
        let problem = volumes.get(id).map(|v| v.progress.borrow().problem.clone());
        Err(match problem.as_deref() {
            None => "the volume is not attached to this node yet".to_owned(),
            Some("") => "the volume is being mounted".to_owned(),
            Some(problem) => problem.to_owned(),
        })
    }

    /// Stops the actor of a volume that is neither wanted nor here, and queues a report. Returns false if the volume is
    /// wanted again.
    fn give_back(&self, id: &str) -> bool {
        let mut volumes = self.0.volumes.lock();
        let is_wanted = |volume: &Volume| !matches!(*volume.wanted.borrow(), Desired::Nothing);
        if volumes.get(id).is_some_and(is_wanted) {
            return false;
        }
        volumes.remove(id);
        self.report(VolumeStatusUpdate {
            id: id.to_owned(),
            unpublished: true,
            ..VolumeStatusUpdate::default()
        });
        true
    }

    fn report(&self, update: VolumeStatusUpdate) {
        let mut reports = self.0.reports.lock();
        // Retries repeat their error while no manager takes it.
        reports.retain(|it| *it != update);
        reports.push(update);
        drop(reports);
        self.0.changed.notify_waiters();
    }

    /// Waits for volumes that were released or expanded.
    pub async fn take_reports(&self) -> Vec<VolumeStatusUpdate> {
        loop {
            // From here on no signal is missed.
            let changed = self.0.changed.notified();
            let reports = std::mem::take(&mut *self.0.reports.lock());
            if !reports.is_empty() {
                return reports;
            }
            changed.await;
        }
    }

    /// Requeues reports that were not delivered. A stale one is harmless: the managers send the volume's removal again.
    pub fn put_back(&self, reports: Vec<VolumeStatusUpdate>) {
        self.0.reports.lock().extend(reports);
    }

    /// Sets whether the node should have no tasks, and so no volumes.
    pub fn set_emptied(&self, is_emptied: bool) {
        self.0.is_emptied.send_replace(is_emptied);
    }

    /// Keeps the driver whose sockets are in this folder running while volumes need it for their release. This applies
    /// when the node is drained, because the driver's task then stops with the others. Otherwise the volumes wait for
    /// its replacement.
    pub async fn outlive_volumes(&self, sockets: &Path) {
        let needs_it = || {
            let name = self.0.drivers.name_in(sockets);
            let volumes = self.0.volumes.lock();
            name.is_some_and(|name| volumes.values().any(|v| is_same(&v.driver, &name)))
        };
        if !needs_it() {
            return;
        }
        // The managers may report the drain slightly after they stop the task.
        let mut is_emptied = self.0.is_emptied.subscribe();
        let told = is_emptied.wait_for(|is_emptied| *is_emptied);
        if tokio::time::timeout(DRAIN_NOTICE_TIMEOUT, told)
            .await
            .is_err()
        {
            return;
        }
        let released = async {
            loop {
                let changed = self.0.changed.notified();
                if !needs_it() {
                    return;
                }
                changed.await;
            }
        };
        if tokio::time::timeout(RELEASE_TIMEOUT, released)
            .await
            .is_err()
        {
            warn!("storage driver stops before all of its volumes are released");
        }
    }

    /// Starts releasing all volumes, because this node leaves the swarm.
    pub fn begin_clearing(&self) {
        self.set_emptied(true);
        self.apply(true, Vec::new(), &|_| None);
    }

    /// Waits until all volumes are released.
    pub async fn cleared(&self) {
        let cleared = async {
            loop {
                let changed = self.0.changed.notified();
                if self.0.volumes.lock().is_empty() {
                    return;
                }
                changed.await;
            }
        };
        if tokio::time::timeout(LEAVE_TIMEOUT, cleared).await.is_err() {
            warn!("cluster volumes are still mounted after this node has left its swarm");
        }
        self.0.reports.lock().clear();
        self.set_emptied(false);
    }

    /// Makes the parent folder of all volumes a shared mount, for drivers' containers. Returns the folder.
    pub fn share_root(&self) -> std::io::Result<&Path> {
        let root = self.0.drivers.root();
        shared_mount::ensure(root)?;
        Ok(root)
    }
}
