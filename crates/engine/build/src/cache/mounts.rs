//! Directories of `RUN --mount=type=cache`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use skep_dockerfile::CacheSharing;
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

use super::record::Record;
use super::store::NAME_DIGITS;
use crate::BuildError;

#[derive(Debug)]
pub(super) struct Mounts {
    root: PathBuf,
    locks: Mutex<BTreeMap<String, Arc<RwLock<()>>>>,
}

/// A mount in use. Others may have it too, as far as its users agreed.
#[derive(Debug)]
pub(crate) struct MountLease {
    pub data: PathBuf,
    /// Whether the directory was just created.
    pub is_new: bool,
    _lock: MountLock,
}

#[derive(Debug)]
#[expect(dead_code, reason = "held for their drop")]
enum MountLock {
    Shared(OwnedRwLockReadGuard<()>),
    Exclusive(OwnedRwLockWriteGuard<()>),
}

impl Mounts {
    pub fn open(root: PathBuf) -> Result<Self, BuildError> {
        for entry in fs::read_dir(&root)
            .map_err(BuildError::io("list", &root))?
            .flatten()
        {
            let dir = entry.path();
            if Record::load(&dir.join("record.json")).is_none() {
                skep_image::tree::remove_all(&dir).map_err(BuildError::io("remove", dir))?;
            }
        }
        let locks = Mutex::default();
        Ok(Self { root, locks })
    }

    fn lock(&self, name: &str) -> Arc<RwLock<()>> {
        let mut locks = self.locks.lock();
        locks.retain(|_, lock| Arc::strong_count(lock) > 1);
        locks.entry(name.to_owned()).or_default().clone()
    }

    /// Waits for a mount, as its users share it.
    pub async fn lease(&self, id: &str, sharing: CacheSharing) -> Result<MountLease, BuildError> {
        let mut number = 0;
        loop {
            let id = match number {
                0 => id.to_owned(),
                number => format!("{id}\0{number}"),
            };
            let name = hex::encode(Sha256::digest(&id))[..NAME_DIGITS].to_owned();
            let lock = self.lock(&name);
            let guard = match sharing {
                CacheSharing::Shared => MountLock::Shared(lock.read_owned().await),
                CacheSharing::Locked => MountLock::Exclusive(lock.write_owned().await),
                CacheSharing::Private => match lock.try_write_owned() {
                    Ok(guard) => MountLock::Exclusive(guard),
                    Err(_) => {
                        number += 1;
                        continue;
                    }
                },
            };
            return self.take(&name, &id, guard);
        }
    }

    fn take(&self, name: &str, id: &str, guard: MountLock) -> Result<MountLease, BuildError> {
        let dir = self.root.join(name);
        let (data, path) = (dir.join("data"), dir.join("record.json"));
        let known = Record::load(&path);
        let is_new = known.is_none();
        fs::create_dir_all(&data).map_err(BuildError::io("create", &data))?;
        let mut record = known.unwrap_or_else(|| {
            let id = id.split('\0').next().unwrap_or(id);
            let description = format!("cached mount {id} from exec");
            // Its content may be lost at any time, so it is not synced to disk.
            Record {
                unsynced_since: String::new(),
                uses: 0,
                ..Record::new(id, &description, "")
            }
        });
        record.touch();
        record.save(&path)?;
        Ok(MountLease {
            data,
            is_new,
            _lock: guard,
        })
    }

    /// Name, directory and record of each mount, and whether a build has it.
    pub fn list(&self) -> Vec<(String, PathBuf, Record, bool)> {
        let entries = fs::read_dir(&self.root).into_iter().flatten().flatten();
        let read = |entry: fs::DirEntry| {
            let name = entry.file_name().into_string().ok()?;
            let record = Record::load(&entry.path().join("record.json"))?;
            let is_used = self.lock(&name).try_write().is_err();
            Some((name, entry.path(), record, is_used))
        };
        entries.filter_map(read).collect()
    }

    /// Removes a mount by `remove`, unless a build has it.
    pub fn remove(
        &self,
        name: &str,
        remove: impl FnOnce(&Path) -> Result<(), BuildError>,
    ) -> Result<bool, BuildError> {
        let lock = self.lock(name);
        let Ok(_lock) = lock.try_write() else {
            return Ok(false);
        };
        remove(&self.root.join(name)).map(|()| true)
    }
}

impl super::Cache {
    /// See [`Mounts::lease`].
    pub async fn mount(&self, id: &str, sharing: CacheSharing) -> Result<MountLease, BuildError> {
        self.mounts.lease(id, sharing).await
    }
}
