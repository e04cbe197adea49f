//! A node's kept logs: collects the files that the engine hands over, and applies the retention.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use rustix::fs::inotify;
use skep_engine::log_handover::{LogOwner, create_incoming_dir, incoming_dir, kept_dir};
use skep_files::reserve::{NO_SPACE, Space};
use skep_files::{Durability, FileError, ignore_not_found};
use skep_objects::kept_logs::{LogPolicy, ServiceLogPolicy};
use skep_supervisor::{ServiceError, StatusHandle};
use tokio::net::unix::pipe;

use crate::clock::Clock;
use crate::retention::{Cause, FLOOR_BYTES, Index};
use crate::segment::{Blocks, Segment};

/// No event tells that a segment has become too old, or that the disk fills.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(30);
const POLICY_FILE: &str = "policy.json";
const CLOCK_FILE: &str = "clock.json";
/// For so long `swarm doctor` tells of a deletion for space. The daemon's log has it afterwards.
const LOSS_REPORT_TIME: Duration = Duration::from_secs(3600);

/// Its methods block, except for [`Self::run`].
#[derive(Debug)]
pub struct Archive {
    data_root: PathBuf,
    /// It is read from the disk at its first use, and locked while a file is collected.
    state: Mutex<Option<State>>,
}

#[derive(Debug)]
struct State {
    index: Index,
    /// `None` if the stored one cannot be read. Then nothing expires by age until the leader has sent it again.
    policy: Option<LogPolicy>,
    clock: Clock,
    /// When lines were last deleted for space.
    last_loss: Option<Instant>,
}

impl State {
    fn note_loss(&mut self, service: &str, bytes: u64) {
        tracing::warn!(
            service.id = service,
            bytes,
            "oldest kept logs of a service deleted: no space left on device"
        );
        self.last_loss = Some(Instant::now());
    }
}

impl Archive {
    #[must_use]
    pub fn new(data_root: &Path) -> Self {
        Self {
            data_root: data_root.to_owned(),
            state: Mutex::default(),
        }
    }

    /// Collects and expires until the future is dropped.
    ///
    /// # Errors
    /// The disk fails.
    pub async fn run(self: Arc<Self>, status: &StatusHandle) -> Result<(), ServiceError> {
        create_incoming_dir(&self.data_root)
            .map_err(FileError::on("create", &incoming_dir(&self.data_root)))?;
        // A host may have run out of inotify instances. The interval still collects.
        let arrivals = watch(&incoming_dir(&self.data_root)).ok();
        let mut loss = None;
        loop {
            let archive = self.clone();
            let collect = move || {
                archive.collect(|_| true)?;
                archive.with_state(|state| Ok(state.last_loss))
            };
            let last_loss = skep_async::spawn_blocking(collect).await??;
            if last_loss.is_none_or(|time| time.elapsed() > LOSS_REPORT_TIME) {
                drop(loss.take());
            } else if loss.is_none() {
                loss = Some(status.degrade(format!(
                    "the oldest kept logs were deleted within the last hour: {NO_SPACE}"
                )));
            }
            status.succeeded();
            let arrived = async {
                let arrivals = arrivals.as_ref()?;
                arrivals.readable().await.ok()?;
                while arrivals
                    .try_read(&mut [0; 4096])
                    .is_ok_and(|length| length > 0)
                {}
                Some(())
            };
            tokio::select! {
                Some(()) = arrived => {}
                () = tokio::time::sleep(EXPIRY_INTERVAL) => {}
            }
        }
    }

    /// The ids of the services of which it keeps something.
    ///
    /// # Errors
    /// The disk fails.
    pub fn services(&self) -> Result<Vec<String>, FileError> {
        self.with_state(|state| Ok(state.index.services().cloned().collect()))
    }

    /// Stores the leader's policy, and applies it.
    ///
    /// # Errors
    /// The disk fails.
    pub fn set_policy(&self, mut policy: LogPolicy) -> Result<(), FileError> {
        let kept = self.services()?;
        self.change_policy(|current| {
            // The leader may have answered before a purge that this node has already done.
            for (service, own) in &mut policy.services {
                own.purged_until = own.purged_until.max(current.of(service).purged_until);
            }
            // The leader does not know a service that was created after the backup that it was restored from.
            for service in kept {
                if let Some(own) = current.services.get(&service) {
                    policy.services.entry(service).or_insert(*own);
                }
            }
            *current = policy;
        })
    }

    /// Removes the service's lines up to now, and keeps none of them when their container is removed.
    ///
    /// # Errors
    /// The disk fails.
    pub fn purge(&self, service: &str) -> Result<(), FileError> {
        self.change_policy(|policy| {
            let purged = ServiceLogPolicy {
                purged_until: Some(SystemTime::now()),
                ..policy.of(service)
            };
            policy.services.insert(service.to_owned(), purged);
        })?;
        self.collect(|owner| owner.service == service)
    }

    /// Removes everything, as when the node leaves its swarm.
    ///
    /// # Errors
    /// The disk fails.
    pub fn clear(&self) -> Result<(), FileError> {
        self.change_policy(|policy| {
            policy.keep = Duration::ZERO;
            policy.services.clear();
        })?;
        self.collect(|_| true)
    }

    /// The segments of a service with their paths, the oldest first. They include what was handed over until now.
    pub(crate) fn segments(&self, service: &str) -> Result<Vec<(PathBuf, Segment)>, FileError> {
        self.collect(|owner| owner.service == service)?;
        let dir = self.dir_of(service);
        self.with_state(|state| {
            let segments = state.index.segments(service);
            Ok(segments
                .map(|segment| (dir.join(segment.file_name()), segment.clone()))
                .collect())
        })
    }

    fn change_policy(&self, change: impl FnOnce(&mut LogPolicy)) -> Result<(), FileError> {
        self.with_state(|state| {
            let before = state.policy.clone();
            change(state.policy.get_or_insert_default());
            if state.policy == before {
                return Ok(());
            }
            // This comes first, because it may free the space for the file.
            self.expire(state)?;
            let path = kept_dir(&self.data_root).join(POLICY_FILE);
            let json = serde_json::to_vec(&state.policy).map_err(FileError::on("encode", &path))?;
            skep_files::replace(&path, &json, 0o600, Durability::Full)
                .map_err(FileError::on("write", &path))
        })
    }

    fn collect(&self, is_wanted: impl Fn(&LogOwner) -> bool) -> Result<(), FileError> {
        self.with_state(|state| self.expire(state))?;
        let dir = incoming_dir(&self.data_root);
        for name in names_in(&dir)? {
            if let Some(owner) = LogOwner::of_file(&name).filter(&is_wanted) {
                self.with_state(|state| self.collect_file(state, &dir.join(&name), &owner))?;
            }
        }
        Ok(())
    }

    fn collect_file(
        &self,
        state: &mut State,
        path: &Path,
        owner: &LogOwner,
    ) -> Result<(), FileError> {
        let mut blocks = match Blocks::open(path) {
            // A search has collected it meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            opened => opened.map_err(FileError::on("open", path))?,
        };
        let policy = state.policy.clone().unwrap_or_default().of(&owner.service);
        let dir = self.dir_of(&owner.service);
        let store = |state: &mut State, lines: &[u8]| -> Result<bool, FileError> {
            match Segment::write(&dir, owner, lines, policy.purged_until) {
                Ok(Some(segment)) => state.index.add(&owner.service, segment),
                Ok(None) => {}
                Err(error) if error.kind() == io::ErrorKind::StorageFull => return Ok(false),
                Err(error) => return Err(FileError::on("write to", &dir)(error)),
            }
            Ok(true)
        };
        let mut lines = Vec::new();
        // The newest lines that the disk had no space for, and the size of those before them.
        let mut unstored = Vec::new();
        let mut lost_bytes = 0;
        let mut has_more = !policy.keep.is_zero();
        while has_more {
            let read = blocks.read_segment(&mut lines);
            if let Err(error) = &read {
                tracing::warn!(task.id = %owner.task, %error, "log of a task is damaged, and is kept only in part");
            }
            has_more = read.is_ok() && !lines.is_empty();
            if !store(state, &lines)? {
                lost_bytes += unstored.len();
                unstored = std::mem::take(&mut lines);
            }
        }
        if !unstored.is_empty() && fs::metadata(path).is_ok_and(|file| file.len() <= FLOOR_BYTES) {
            // It frees next to nothing, so it waits until there is space.
            return Ok(());
        }
        ignore_not_found(fs::remove_file(path)).map_err(FileError::on("remove", path))?;
        // Its space counts as free only when it is closed.
        drop(blocks);
        if !store(state, &unstored)? {
            lost_bytes += unstored.len();
        }
        if lost_bytes > 0 {
            state.note_loss(&owner.service, lost_bytes as u64);
        }
        self.expire(state)
    }

    fn expire(&self, state: &mut State) -> Result<(), FileError> {
        let disk = Space::of(&self.data_root).map_err(FileError::on("measure", &self.data_root))?;
        let unknown = LogPolicy {
            keep: Duration::MAX,
            ..LogPolicy::default()
        };
        let policy = state.policy.as_ref().unwrap_or(&unknown);
        let mut result = Ok(());
        let mut lost_bytes = BTreeMap::<String, u64>::new();
        for (service, segment, cause) in state.index.expire(policy, disk, state.clock.read()) {
            let path = self.dir_of(&service).join(segment.file_name());
            if let Err(error) = ignore_not_found(fs::remove_file(&path)) {
                state.index.add(&service, segment);
                result = Err(FileError::on("remove", &path)(error));
            } else if cause == Cause::Space {
                *lost_bytes.entry(service).or_default() += segment.bytes;
            } else if state.index.segments(&service).next().is_none() {
                // It fails until the last file is gone.
                let _ = fs::remove_dir(self.dir_of(&service));
            }
        }
        for (service, bytes) in lost_bytes {
            state.note_loss(&service, bytes);
        }
        result
    }

    fn with_state<T>(
        &self,
        work: impl FnOnce(&mut State) -> Result<T, FileError>,
    ) -> Result<T, FileError> {
        let mut state = self.state.lock();
        match &mut *state {
            Some(state) => work(state),
            None => work(state.insert(self.load()?)),
        }
    }

    fn load(&self) -> Result<State, FileError> {
        let root = kept_dir(&self.data_root);
        create_incoming_dir(&self.data_root).map_err(FileError::on("create", &root))?;
        let mut index = Index::default();
        for service in names_in(&root)? {
            let dir = self.dir_of(&service);
            if dir == incoming_dir(&self.data_root) || !dir.is_dir() {
                continue;
            }
            skep_files::remove_unfinished(&dir);
            for name in names_in(&dir)? {
                let length = fs::metadata(dir.join(&name)).map_or(0, |file| file.len());
                if let Some(segment) = Segment::of_file(&name, length) {
                    index.add(&service, segment);
                }
            }
        }
        let policy = match fs::read(root.join(POLICY_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Some(LogPolicy::default()),
            read => read
                .ok()
                .and_then(|json| serde_json::from_slice(&json).ok()),
        };
        Ok(State {
            clock: Clock::load(root.join(CLOCK_FILE), index.newest_line()),
            index,
            policy,
            last_loss: None,
        })
    }

    fn dir_of(&self, service: &str) -> PathBuf {
        kept_dir(&self.data_root).join(service)
    }
}

fn names_in(dir: &Path) -> Result<Vec<String>, FileError> {
    let entries = fs::read_dir(dir).map_err(FileError::on("list", dir))?;
    Ok(entries
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect())
}

/// It becomes readable when a file arrives.
fn watch(dir: &Path) -> io::Result<pipe::Receiver> {
    let events = inotify::init(inotify::CreateFlags::CLOEXEC | inotify::CreateFlags::NONBLOCK)?;
    inotify::add_watch(
        &events,
        dir,
        inotify::WatchFlags::CREATE | inotify::WatchFlags::MOVED_TO,
    )?;
    pipe::Receiver::from_file_unchecked(fs::File::from(events))
}
