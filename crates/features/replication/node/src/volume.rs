//! What the threads of one volume share, and what of it is on disk.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use skep_blocks::ReplicaImage;
use skep_engine::volume::ReplicatedVolume;
use skep_files::Durability;
use skep_lease::messages::{NodeMessage, ReplicaReport, Report, Scrub, VolumeAssignment};
use skep_lease::{LeaseState, Request, Saved, SyncMode, VolumeOptions, Writing};
use skep_runtime::image_disk::watchdog::{self, Watchdog};
use tokio_util::sync::CancellationToken;
use tracing::error;

use super::context::Context;
use super::disk_probe::{self, DiskHealth};
use super::flushing::FlushControl;
use super::notify::Notify;

/// With less free space, the host's disk counts as full. The tasks' own writes may use the reserve.
const MIN_FREE_BYTES: u64 = 64 << 20;
/// Flushes wait for a stalled standby until it exceeds the maximum lag, so this limits that.
const MAX_STALL: Duration = Duration::from_secs(10);

/// By their ids.
pub(super) type AllVolumes = Arc<Mutex<BTreeMap<String, Arc<Volume>>>>;

/// What a node keeps of a volume across restarts: `<data root>/volume-copies/<id>.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    #[serde(rename = "sheet")]
    pub assignment: VolumeAssignment,
    #[serde(rename = "loan")]
    lease: Saved,
    /// This node has written to the image, and has not made sure since that others have all of it.
    pub is_original: bool,
    /// The image was last mounted as a synchronous volume, so a standby has every write that was acknowledged.
    pub is_synchronous: bool,
    /// The primary last said that the replica here exceeds the maximum lag.
    pub is_behind: bool,
    /// Of the replicas that this node has sent to, by node.
    pub scrubs: BTreeMap<String, Scrub>,
}

pub(super) struct Volume {
    pub context: Arc<Context>,
    pub id: String,
    pub name: String,
    options: Mutex<VolumeOptions>,
    pub place: ReplicatedVolume,
    all: Weak<Mutex<BTreeMap<String, Arc<Volume>>>>,
    /// Never held for long: grants wait for it.
    pub state: Mutex<State>,
    pub facts: Mutex<Facts>,
    /// The report for the managers. None before the reconciler's first pass.
    pub report: Mutex<Option<Report>>,
    /// Held while the files of a replica are changed.
    pub files: Mutex<()>,
    pub notify: Notify,
    /// A container may have ended since the reconciler last looked.
    pub has_user_left: AtomicBool,
    is_ending: AtomicBool,
    pub ready_to_end: CancellationToken,
    pub stop: CancellationToken,
}

pub(super) struct State {
    pub record: Record,
    on_disk: Option<Record>,
    pub lease_state: LeaseState,
    /// The managers name this node for the volume, or have not been heard yet.
    pub is_listed: bool,
    pub watchdog: Option<Watchdog>,
    pub flushes: FlushControl,
    /// Set while the image is a replica that may be written over. Cancelling it ends the round that is being received.
    pub round: Option<CancellationToken>,
    /// When the primary last asked for a grant.
    pub heard: Option<Duration>,
}

/// What the threads have found out.
#[derive(Debug, Default)]
pub(super) struct Facts {
    pub has_image: bool,
    /// That of the replica here, if it is whole.
    pub snapshot_time: Option<u64>,
    /// The id of the group snapshot that the replica here has.
    pub group_snapshot: Option<u64>,
    pub disk: DiskHealth,
    /// Why the last changes could not be applied.
    pub refusal: Option<String>,
    /// Syncing or reading the image has failed since the reconciler last looked.
    pub has_disk_error: bool,
    /// The replicas on other nodes, each with the time at which it had everything.
    pub replicas: BTreeMap<String, (ReplicaReport, Option<Duration>)>,
}

impl Record {
    pub fn new(assignment: VolumeAssignment) -> Self {
        Self {
            assignment,
            ..Self::default()
        }
    }

    pub fn load_all(dir: &Path) -> Vec<Self> {
        let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
        let files = files.map(|entry| entry.path());
        let load = |path: PathBuf| {
            let text = std::fs::read(&path).map_err(|error| error.to_string());
            let read = |text: Vec<u8>| serde_json::from_slice(&text).map_err(|it| it.to_string());
            let told = |error: &String| error!(%error, "cannot read the state file of a replicated volume, waiting for the managers");
            text.and_then(read).inspect_err(told).ok()
        };
        let files = files.filter(|path| path.extension().is_some_and(|it| it == "json"));
        files.filter_map(load).collect()
    }
}

impl Volume {
    pub fn new(
        context: &Arc<Context>,
        all: &AllVolumes,
        record: Record,
    ) -> Result<Arc<Self>, String> {
        let assignment = &record.assignment;
        // It is a part of paths.
        if assignment.id.len() < 12 || !assignment.id.bytes().all(|it| it.is_ascii_alphanumeric()) {
            return Err("its id is invalid".to_owned());
        }
        let place = context.volumes.replicated(&assignment.id, &assignment.name);
        let place = place.map_err(|error| error.to_string())?;
        place.set_gate(Err("this node has just started".to_owned()));
        let mut lease_state = LeaseState::new(&context.node, record.lease.clone(), watchdog::now());
        assignment
            .replica_set
            .lease
            .iter()
            .for_each(|it| lease_state.learn(it));
        Ok(Arc::new(Self {
            context: Arc::clone(context),
            id: assignment.id.clone(),
            name: assignment.name.clone(),
            options: Mutex::new(VolumeOptions::parse(&assignment.options)?),
            place,
            all: Arc::downgrade(all),
            state: Mutex::new(State {
                record,
                on_disk: None,
                lease_state,
                is_listed: true,
                watchdog: None,
                flushes: FlushControl::default(),
                round: None,
                heard: None,
            }),
            facts: Mutex::default(),
            report: Mutex::default(),
            files: Mutex::default(),
            notify: Notify::default(),
            has_user_left: AtomicBool::new(false),
            is_ending: AtomicBool::new(false),
            ready_to_end: CancellationToken::new(),
            stop: context.stop.child_token(),
        }))
    }

    /// Applies an assignment from the managers.
    pub fn take(&self, assignment: VolumeAssignment) {
        let mut state = self.state.lock();
        state.is_listed = true;
        let epoch = |assignment: &VolumeAssignment| {
            assignment
                .replica_set
                .lease
                .as_ref()
                .map(|lease| lease.epoch)
        };
        // Managers that were restored from a backup are behind, until they have had this node's report.
        if epoch(&assignment) >= epoch(&state.record.assignment) {
            assignment
                .replica_set
                .lease
                .iter()
                .for_each(|it| state.lease_state.learn(it));
            if let Ok(options) = VolumeOptions::parse(&assignment.options) {
                *self.options.lock() = options;
            }
            state
                .record
                .scrubs
                .retain(|node, _| assignment.replica_set.has(node));
            state.record.assignment = assignment;
        }
        // If it fails, the lease's thread tries again and says why.
        let _ = self.save(&mut state);
        state.update_watchdog();
        drop(state);
        self.notify.notify_all();
    }

    /// The other volumes of its consistency group that this node has. The caller must not hold the state's lock.
    pub fn siblings(&self) -> Vec<Arc<Self>> {
        let ids = self
            .state
            .lock()
            .record
            .assignment
            .replica_set
            .siblings
            .clone();
        let all = self.all.upgrade().unwrap_or_default();
        let all = all.lock();
        ids.iter().filter_map(|id| all.get(id).cloned()).collect()
    }

    pub fn options(&self) -> VolumeOptions {
        let mut options = self.options.lock().clone();
        if options.sync != SyncMode::Off {
            options.every = options.every.min(MAX_STALL);
        }
        options
    }

    /// Records that the image is about to be written to, so that it is no longer taken for a replica.
    pub fn become_original(&self) -> Result<(), String> {
        let mut state = self.state.lock();
        state.record.is_original = true;
        state.record.is_synchronous = false;
        self.save(&mut state)?;
        drop(state);
        self.facts.lock().snapshot_time = None;
        let replica = ReplicaImage::at(&self.place.dir());
        replica.become_original().map_err(|error| error.to_string())
    }

    /// Records whether this node's disk takes a write. Blocks.
    pub fn probe_disk(&self) {
        self.facts.lock().disk.begin_probe(watchdog::now());
        let result = disk_probe::probe(&self.context.records);
        self.facts.lock().disk.end_probe(&result);
    }

    /// Why this node's disk counts as lost, if it does.
    pub fn disk_failure(&self) -> Option<String> {
        self.facts.lock().disk.failure(watchdog::now())
    }

    pub fn unlist(&self) {
        self.state.lock().is_listed = false;
        self.notify.notify_all();
    }

    pub fn note_user_left(&self) {
        self.has_user_left.store(true, Ordering::Relaxed);
        self.notify.notify_all();
    }

    /// Whether the host's disk keeps its reserve if this much more is written, as for a whole replica.
    pub fn has_space(&self, bytes: u64) -> bool {
        let space = skep_files::reserve::Space::of(&self.place.dir());
        self.has_space_for_changes(bytes) && space.is_ok_and(|space| space.check(bytes).is_ok())
    }

    /// The same for a task's writes, on the primary or on their way to a replica. They may use the reserve.
    pub fn has_space_for_changes(&self, bytes: u64) -> bool {
        skep_files::reserve::Space::of(&self.place.dir())
            .is_ok_and(|space| space.free_bytes >= bytes.saturating_add(MIN_FREE_BYTES))
    }

    /// The agent is about to end.
    pub fn begin_end(&self) {
        self.is_ending.store(true, Ordering::Relaxed);
        self.notify.notify_all();
    }

    pub fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::Relaxed)
    }

    pub fn record_file(&self) -> PathBuf {
        self.context.records.join(format!("{}.json", self.id))
    }

    pub fn watchdog_socket(&self) -> PathBuf {
        // Socket paths are limited to about a hundred bytes.
        self.context.sockets.join(&self.id[..12])
    }

    pub fn mirror_socket(&self) -> PathBuf {
        self.watchdog_socket().with_extension("m")
    }

    /// Saves the state to disk, if it has changed.
    pub fn save(&self, state: &mut State) -> Result<(), String> {
        state.record.lease.clone_from(state.lease_state.saved());
        if state.on_disk.as_ref() == Some(&state.record) {
            return Ok(());
        }
        // The file may be that of the next agent by now, or is to stay removed.
        if self.stop.is_cancelled() {
            return Err("the agent has ended".to_owned());
        }
        let write = || {
            std::fs::create_dir_all(&self.context.records)?;
            let text = serde_json::to_vec(&state.record)?;
            skep_files::replace(&self.record_file(), &text, 0o600, Durability::Full)
        };
        write().map_err(|error| format!("cannot write its state file: {error}"))?;
        state.on_disk = Some(state.record.clone());
        Ok(())
    }

    /// Asks the managers to change the lease.
    pub fn request(&self, request: Request) {
        self.context.tell_soon(NodeMessage::Change {
            volume: self.id.clone(),
            request,
            snapshot_time: self.facts.lock().snapshot_time,
        });
    }

    /// The replicas on other nodes as they are now.
    pub fn replicas(&self) -> BTreeMap<String, ReplicaReport> {
        let facts = self.facts.lock();
        // Replicas do not age while the disk takes no writes. Otherwise the standby would be cleared before a failover.
        let now = facts.disk.doubted_since.unwrap_or_else(watchdog::now);
        let is_synchronous = self.options().sync != skep_lease::SyncMode::Off;
        let replicas = facts.replicas.iter().map(|(node, (replica, whole))| {
            let is_fresh = whole.is_some_and(|whole| now <= whole + self.options().every);
            let replica = replica.clone();
            (
                node.clone(),
                ReplicaReport {
                    is_fresh,
                    is_relayed: is_synchronous && self.context.identity.dialer().is_relayed(node),
                    ..replica
                },
            )
        });
        replicas.collect()
    }
}

impl State {
    pub fn may_write(&self) -> bool {
        self.lease_state.writing(watchdog::now()) != Writing::Forbidden
    }

    /// Gives the watchdog the deadline for writing, and the mirror its replica. Without a watchdog
    /// nothing is mounted, or the reconciler fences it.
    pub fn update_watchdog(&mut self) {
        if self.flushes.update(&self.lease_state).is_err() {
            self.watchdog = None;
        }
        let Some(watchdog) = &mut self.watchdog else {
            return;
        };
        let has_heard = match self.lease_state.writing(watchdog::now()) {
            Writing::Allowed => watchdog.limit(None),
            Writing::Until(until) => watchdog.limit(Some(until)),
            // The previous deadline still applies.
            Writing::Forbidden if self.lease_state.is_primary() => true,
            Writing::Forbidden => watchdog.limit(Some(Duration::ZERO)),
        };
        // The daemon then fences the volume itself.
        if !has_heard || watchdog.has_ended() || watchdog.is_overdue() {
            self.watchdog = None;
        }
    }
}
