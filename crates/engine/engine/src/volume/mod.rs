//! Volumes of the local driver and of plugins.
//!
//! ```text
//! <data root>/volumes/<name>/
//!   volume.json   driver, labels, options, time of creation; synced before the volume exists for anyone
//!   mounts.json   of a plugin's volume: for whom the plugin has mounted it (see `plugin_mounts`)
//!   _data/        its content, or where its device is mounted while containers run with it (see `device`)
//!   image         of the driver `skep`: the file system that is mounted at `_data` (see `image`), or a replica
//!                 (see `replicated`)
//!   _filling/     what is copied out of an image; `_filled/` when that is whole (see `fill`)
//!   _converting/  content that is to replace the present one (see `staging`, `swap`)
//!   _restore/     files from a backup, and the journal of their swap (see `restore`)
//! .removed-*/     what a removal has still to delete
//! ```
//!
//! **Invariant.** A volume that a container's record refers to is never removed. The users are counted
//! from the records, so the count is right after a crash.

mod create;
mod device;
mod fill;
mod identity;
mod image;
mod measure;
mod mirror;
mod options;
mod plugin_mounts;
mod plugin_view;
mod record;
mod remove;
mod rename;
mod replicated;
mod restore;
mod set_aside;
mod staging;
mod swap;
mod turns;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use sha2::{Digest as _, Sha256};
use skep_objects::ErrorKind;
use skep_plugin::Plugins;
use tokio::sync::broadcast;

use self::plugin_mounts::PluginMounts;
use self::remove::{DOOMED, remove_behind};
use self::turns::Turns;
use crate::error::{EngineError, Result};
use crate::events::Events;

pub use identity::RESTORED;
pub(crate) use measure::bytes_below;
pub(crate) use record::VolumeRecord;
pub use replicated::{Gate, ReplicatedVolume, SET_ASIDE_LABEL};
pub use restore::{RESTORE_DIRECTORIES, Restore};
pub use set_aside::AsideReason;
pub use skep_lease::DRIVER;
pub use staging::Staging;

/// Marks an anonymous volume; Docker's own label.
pub const ANONYMOUS: &str = "com.docker.volume.anonymous";

const MAX_UNREAD_CHANGES: usize = 512;

/// The volumes of one host. A cheap clone.
#[derive(Debug, Clone)]
pub struct Volumes(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    root: PathBuf,
    events: Events,
    plugins: Plugins,
    /// Volumes are also released by threads outside the runtime.
    runtime: tokio::runtime::Handle,
    known: Mutex<BTreeMap<String, Entry>>,
    turns: Turns,
    changes: broadcast::Sender<String>,
    replication: replicated::Replication,
}

#[derive(Debug, Clone)]
struct Entry {
    record: VolumeRecord,
    /// Ids of the containers that mount it.
    users: BTreeSet<String>,
    /// Held while it is filled from an image.
    filling: Arc<Mutex<()>>,
    restoring: restore::RestoreLock,
    mounted: device::VolumeUsers,
    /// Nothing for a volume of the local driver.
    by_plugin: Option<Arc<PluginMounts>>,
}

impl Entry {
    fn of(record: VolumeRecord) -> Self {
        Self {
            record,
            by_plugin: None,
            users: BTreeSet::new(),
            filling: Arc::default(),
            restoring: Arc::default(),
            mounted: device::VolumeUsers::default(),
        }
    }
}

impl Volumes {
    /// Reads the volumes below `root`.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub(crate) fn open(root: PathBuf, events: Events, plugins: Plugins) -> Result<Self> {
        std::fs::create_dir_all(&root).map_err(EngineError::io("create", &root))?;
        // First, because a swap adds a directory.
        for entry in std::fs::read_dir(&root).into_iter().flatten().flatten() {
            skep_runtime::image_disk::unmount_leftovers(&entry.path().join("image"));
            if let Err(error) = swap::settle(&entry.path()).and(rename::settle(&entry.path())) {
                tracing::error!(volume.dir = %entry.path().display(), %error, "completing the conversion or renaming of a volume failed");
            }
        }
        let (mut known, mut doomed) = (BTreeMap::new(), Vec::new());
        for entry in std::fs::read_dir(&root).map_err(EngineError::io("read", &root))? {
            let entry = entry.map_err(EngineError::io("read", &root))?;
            let dir = entry.path();
            if entry.file_name().to_string_lossy().starts_with(DOOMED) {
                doomed.push(dir);
                continue;
            }
            match VolumeRecord::load(&dir) {
                Ok(record) if record.is_image() => {
                    if let Err(error) = image::settle(&dir) {
                        tracing::error!(volume.dir = %dir.display(), %error, "recovering the image of a volume failed");
                    }
                    restore::settle(&record, &dir);
                    known.insert(record.name.clone(), Entry::of(record));
                }
                Ok(record) if !record.driver.is_empty() => {
                    let mut entry = Entry::of(record);
                    let driver = &entry.record.driver;
                    entry.by_plugin = Some(PluginMounts::load(&plugins, driver, &dir));
                    known.insert(entry.record.name.clone(), entry);
                }
                Ok(record) => {
                    // A removal that was cut short: the volume is there, and empty.
                    let _ = std::fs::create_dir_all(dir.join("_data"));
                    restore::settle(&record, &dir);
                    if let Err(error) = fill::settle(&dir) {
                        tracing::error!(volume.name = %record.name, %error, "populating a volume from its image did not complete");
                    }
                    known.insert(record.name.clone(), Entry::of(record));
                }
                // A directory without a complete record was left by a crash. The volume was never
                // visible to anyone.
                Err(EngineError::Io { source, .. })
                    if source.kind() == std::io::ErrorKind::NotFound
                        && is_empty(&dir.join("_data"))
                        && !dir.join("image").exists() =>
                {
                    image::forget_made(&dir);
                    // The first is an earlier release's name for the second.
                    for left in [
                        "volume.json.new",
                        "volume.json.tmp",
                        "volume.json.damaged",
                        record::SPARE,
                    ] {
                        let _ = std::fs::remove_file(dir.join(left));
                    }
                    let _ = std::fs::remove_dir(dir.join("_data"));
                    let _ = std::fs::remove_dir(&dir);
                }
                Err(error) => {
                    let Some(record) = VolumeRecord::rebuilt(&dir) else {
                        tracing::error!(volume.dir = %dir.display(), %error, "reading a volume failed; it is ignored");
                        continue;
                    };
                    tracing::error!(volume.name = %record.name, %error, "reading the record of a volume failed; the volume is loaded without its labels and options");
                    known.insert(record.name.clone(), Entry::of(record));
                }
            }
        }
        remove_behind(doomed);
        Ok(Self(Arc::new(Inner {
            root,
            events,
            plugins,
            runtime: tokio::runtime::Handle::current(),
            known: Mutex::new(known),
            turns: Turns::default(),
            changes: broadcast::Sender::new(MAX_UNREAD_CHANGES),
            replication: replicated::Replication::default(),
        })))
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<String, Entry>> {
        self.0.known.lock()
    }

    fn dir(&self, name: &str) -> PathBuf {
        // Plugins may take any name, such as `server/path`.
        match validate_name(name) {
            Ok(()) => self.0.root.join(name),
            Err(_) => {
                let digest = hex::encode(Sha256::digest(name));
                self.0.root.join(format!(".named-{digest}"))
            }
        }
    }

    /// Does `work` while no other volume of that name is made or removed.
    fn in_turn<T>(&self, name: &str, work: impl FnOnce() -> T) -> T {
        self.0.turns.take(name, work)
    }

    fn data_dir(&self, name: &str) -> PathBuf {
        self.dir(name).join("_data")
    }

    /// Counts a container among the users of a volume, when its record is read.
    pub(crate) fn hold(&self, name: &str, container: &str) {
        if let Some(entry) = self.known().get_mut(name) {
            entry.users.insert(container.to_owned());
        }
    }

    /// Counts a container whose record is unreadable among the users of every local volume: it may mount any of them.
    pub(crate) fn hold_all(&self, container: &str) {
        let mut known = self.known();
        for entry in known.values_mut().filter(|it| it.record.driver.is_empty()) {
            entry.users.insert(container.to_owned());
        }
    }

    /// Undoes [`Self::hold_all`].
    pub(crate) fn release_all(&self, container: &str) {
        for entry in self.known().values_mut() {
            entry.users.remove(container);
        }
    }

    /// Removes a container from the users of a volume.
    pub(crate) fn release(&self, name: &str, container: &str) {
        if let Some(entry) = self.known().get_mut(name) {
            entry.users.remove(container);
        }
        self.forget_leftover(name);
    }

    /// The names of the volumes that are created, removed, mounted or unmounted from now on.
    #[must_use]
    pub fn changes(&self) -> broadcast::Receiver<String> {
        self.0.changes.subscribe()
    }

    /// Tells the readers of [`Self::changes`] to look at a volume again.
    pub fn note_change(&self, name: &str) {
        let _ = self.0.changes.send(name.to_owned());
    }

    /// Publishes an event of a volume.
    pub(crate) fn event(&self, action: &str, name: &str, mut attributes: BTreeMap<String, String>) {
        let driver = self
            .known()
            .get(name)
            .map(|entry| entry.driver().to_owned());
        let driver = driver.unwrap_or_else(|| "local".to_owned());
        attributes.entry("driver".to_owned()).or_insert(driver);
        let _ = self.0.changes.send(name.to_owned());
        self.0.events.publish("volume", action, name, attributes);
    }
}

impl Entry {
    fn driver(&self) -> &str {
        match self.record.driver.as_str() {
            "" => "local",
            driver => driver,
        }
    }

    fn labels(&self) -> &BTreeMap<String, String> {
        static NONE: BTreeMap<String, String> = BTreeMap::new();
        self.record.labels.as_ref().unwrap_or(&NONE)
    }
}

fn no_such(name: &str) -> EngineError {
    EngineError::not_found(format!("get {name}: no such volume"))
}

fn joined(error: tokio::task::JoinError) -> EngineError {
    EngineError::refused(ErrorKind::Internal, error.to_string())
}

/// Refuses what could leave the directory of volumes.
pub(crate) fn validate_name(name: &str) -> Result<()> {
    let mut chars = name.chars();
    let first = chars.next().is_some_and(|c| c.is_ascii_alphanumeric());
    let rest = chars.all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-'));
    if name.len() == 1 {
        return Err(EngineError::invalid(
            "volume name is too short, names should be at least two alphanumeric characters",
        ));
    }
    if first && rest {
        return Ok(());
    }
    Err(EngineError::invalid(format!(
        "create {name}: \"{name}\" includes invalid characters for a local volume name, only \
         \"[a-zA-Z0-9][a-zA-Z0-9_.-]\" are allowed. A directory of the host must begin with /"
    )))
}

/// Nothing in it, or not there.
fn is_empty(dir: &Path) -> bool {
    std::fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_none()) || !dir.exists()
}

#[cfg(test)]
mod tests;
