//! Replaces the content of a volume with restored files, completely or not at all.
//!
//! The files are staged on the volume's file system: beside the content of a plain volume, and inside any other, so that
//! the journal reaches a replica together with the changes that it describes.
//!
//! **Invariant.** [`Volumes::mount`] waits for a running swap and rolls back an interrupted one, or fails.

mod directory;
mod transaction;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use skep_files::Durability;

pub use self::transaction::RESTORE_DIRECTORIES;
use self::transaction::{NEW, Transaction};
use super::{VolumeRecord, Volumes, device, no_such};
use crate::error::{EngineError, Result};

/// Like [`RESTORE_DIRECTORIES`], but beside the content.
const BESIDE: [&str; 3] = ["_restore", "_restoring", "_restoring.parents"];
/// In the volume's directory on this host: the restore on its shared storage was begun here.
const MARKER: &str = "restore.begun";
/// The name under which a restore uses the volume.
const USER: &str = "restore";

/// Whether a [`Restore`] of the volume exists. Locked during a swap or rollback.
pub(super) type RestoreLock = Arc<Mutex<bool>>;

/// A restore in progress. Dropping it removes the content that is not in the volume, and blocks.
#[derive(Debug)]
pub struct Restore {
    volumes: Volumes,
    name: String,
    lock: RestoreLock,
    paths: Paths,
}

#[derive(Debug)]
struct Paths {
    data: PathBuf,
    /// The staging directory, then those of earlier releases.
    staging: [PathBuf; 3],
    /// Set for a device or a plugin's volume, which other hosts may have mounted too.
    marker: Option<PathBuf>,
}

impl Paths {
    fn of(record: &VolumeRecord, dir: &Path, data: &Path) -> Self {
        let has_device = record.options.as_ref().and_then(device::of).is_some();
        let is_plain = record.driver.is_empty() && !has_device;
        Self {
            data: data.to_owned(),
            staging: match is_plain {
                true => BESIDE.map(|name| dir.join(name)),
                false => RESTORE_DIRECTORIES.map(|name| data.join(name)),
            },
            marker: (!is_plain && !record.is_image()).then(|| dir.join(MARKER)),
        }
    }

    fn transaction(&self) -> io::Result<Option<Transaction<'static>>> {
        Transaction::open(&self.staging[0], &self.data, &|| Ok(()))
    }

    fn roll_back(&self) -> Result<()> {
        let found = self.transaction();
        let done = found.and_then(|it| it.map_or(Ok(()), |it| it.roll_back()));
        done.map_err(EngineError::io("roll back the restore of", &self.data))
    }

    /// Only after a rollback: before it, the staging directory may have files of the volume.
    fn discard(&self) -> Result<()> {
        for path in self.staging.iter().chain(&self.marker) {
            let removed = match path.symlink_metadata() {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                Ok(found) if found.is_dir() => skep_image::tree::remove_all(path),
                _ => std::fs::remove_file(path),
            };
            removed.map_err(EngineError::io("remove", path))?;
        }
        Ok(())
    }

    /// Succeeds only if the content is not partly swapped.
    fn recover(&self, name: &str, is_restoring: bool) -> Result<()> {
        if self.marker.as_ref().is_some_and(|it| !it.exists()) {
            let found = self.transaction();
            let is_open = found.and_then(|it| it.map_or(Ok(false), |it| it.has_journal()));
            return match is_open.map_err(EngineError::io("read", &self.data))? {
                false => Ok(()),
                true => Err(EngineError::conflict(format!(
                    "another host has not finished restoring volume {name}: if it was interrupted, restore the volume again"
                ))),
            };
        }
        self.roll_back()?;
        if !is_restoring && let Err(error) = self.discard() {
            tracing::warn!(volume.name = %name, %error, "removing the staged content of a volume failed");
        }
        Ok(())
    }

    /// A failure is repeated by the next mount, which returns it.
    fn recover_or_log(&self, name: &str) {
        if let Err(error) = self.recover(name, false) {
            tracing::warn!(volume.name = %name, %error, "checking a volume for an interrupted restore failed");
        }
    }
}

/// For the daemon's start, which must not wait for a file server.
pub(super) fn settle(record: &VolumeRecord, dir: &Path) {
    let paths = Paths::of(record, dir, &dir.join("_data"));
    if paths.marker.is_none() {
        paths.recover_or_log(&record.name);
    }
}

impl Volumes {
    /// Makes a volume's content available in the directory that is returned, until `user` releases it. Blocks.
    pub(crate) fn mount(&self, name: &str, user: &str) -> Result<PathBuf> {
        // First, so that a swap either sees this user, or ends before the lock is free.
        let data = self.mount_storage(name, user)?;
        let (lock, paths) = self.restore_state(name, &data)?;
        let recovered = paths.recover(name, *lock.lock());
        recovered.inspect_err(|_| self.unmount(name, user))?;
        Ok(data)
    }

    /// Mounts a volume and creates an empty staging directory. The caller runs one restore of a volume at a time. Blocks.
    ///
    /// # Errors
    /// There is no such volume, or it cannot be mounted or written to.
    pub fn begin_restore(&self, name: &str) -> Result<Restore> {
        self.hold(name, USER);
        let data = self.mount_storage(name, USER);
        let state = data.and_then(|data| self.restore_state(name, &data));
        let (lock, paths) = state.inspect_err(|_| self.release(name, USER))?;
        let restore = Restore {
            volumes: self.clone(),
            name: name.to_owned(),
            lock,
            paths,
        };
        restore.prepare()?;
        Ok(restore)
    }

    fn restore_state(&self, name: &str, data: &Path) -> Result<(RestoreLock, Paths)> {
        let known = self.known();
        let entry = known.get(name).ok_or_else(|| no_such(name))?;
        let paths = Paths::of(&entry.record, &self.dir(name), data);
        Ok((entry.restoring.clone(), paths))
    }
}

impl Restore {
    fn prepare(&self) -> Result<()> {
        let mut is_restoring = self.lock.lock();
        *is_restoring = true;
        self.paths.roll_back()?;
        self.paths.discard()?;
        if let Some(marker) = &self.paths.marker {
            let written = skep_files::replace(marker, b"", 0o600, Durability::Full);
            written.map_err(EngineError::io("write", marker))?;
        }
        let staging = &self.paths.staging[0];
        let made = rustix::fs::mkdir(staging, rustix::fs::Mode::RWXU);
        made.map_err(|error| EngineError::io("create", staging)(error.into()))
    }

    /// Where the caller creates and syncs the new content. For a part of the volume, the same path with the extension
    /// `parents` has the directories above that part, empty and numbered from 0.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        self.paths.staging[0].join(NEW)
    }

    /// Durably replaces the volume's content, or `part` of it. Blocks.
    ///
    /// # Errors
    /// The volume is in use and `force` is not set, or a file cannot be replaced.
    pub fn commit(&self, part: &Path, force: bool) -> Result<()> {
        let _no_mounts = self.lock.lock();
        let users = match self.volumes.plugin_mounts(&self.name)? {
            Some(mounts) => mounts.users.lock().clone(),
            None => self.volumes.users_of(&self.name),
        };
        if let Some(user) = users.iter().find(|it| !force && *it != USER) {
            return Err(EngineError::conflict(format!(
                "volume {} is in use by {user:.12}: stop it, or use --force",
                self.name
            )));
        }
        let found = self.paths.transaction();
        let done = found.and_then(|it| it.ok_or(io::ErrorKind::NotFound)?.commit(part));
        done.or_else(|error| {
            self.paths.roll_back()?;
            Err(EngineError::io("replace the files of", &self.paths.data)(
                error,
            ))
        })
    }
}

impl Drop for Restore {
    fn drop(&mut self) {
        let mut is_restoring = self.lock.lock();
        *is_restoring = false;
        self.paths.recover_or_log(&self.name);
        drop(is_restoring);
        self.volumes.unmount(&self.name, USER);
        self.volumes.release(&self.name, USER);
    }
}

#[cfg(test)]
mod tests;
