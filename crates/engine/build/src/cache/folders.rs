//! Client directories, cached so that only changes are transferred the next time.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use super::record::now;
use super::store::NAME_DIGITS;
use crate::BuildError;

/// A folder that no build used for so long is removed.
const MAX_UNUSED_SECONDS: u64 = 7 * 24 * 3600;
/// Each new tag or client directory adds one.
const MAX_FOLDERS: usize = 64;

#[derive(Debug)]
pub(super) struct Folders {
    root: PathBuf,
    used: Arc<Mutex<BTreeSet<String>>>,
}

/// A folder that a build has for itself.
#[derive(Debug)]
pub(crate) struct FolderLease {
    name: String,
    path: PathBuf,
    used: Arc<Mutex<BTreeSet<String>>>,
}

impl FolderLease {
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for FolderLease {
    fn drop(&mut self) {
        self.used.lock().remove(&self.name);
    }
}

impl Folders {
    pub fn new(root: PathBuf) -> Self {
        let used = Arc::default();
        Self { root, used }
    }

    /// The folder of this name, or another while a build has it.
    pub fn lease(&self, name: &str) -> Result<FolderLease, BuildError> {
        let mut used = self.used.lock();
        let names = (0..).map(|number: u32| {
            let digest = Sha256::digest(format!("{name}\0{number}"));
            hex::encode(digest)[..NAME_DIGITS].to_owned()
        });
        let mut free = names.filter(|name| !used.contains(name));
        let name = free.next().unwrap_or_default();
        let path = self.root.join(&name);
        std::fs::create_dir_all(&path).map_err(BuildError::io("create", &path))?;
        // Its time tells when it was used last.
        let file = std::fs::File::open(&path).map_err(BuildError::io("open", &path))?;
        let _ = file.set_modified(std::time::SystemTime::now());
        used.insert(name.clone());
        Ok(FolderLease {
            name,
            path,
            used: self.used.clone(),
        })
    }

    /// Removes folders that no build has, by `remove`. Recently used ones stay unless `all` is set.
    pub fn sweep(&self, all: bool, remove: impl Fn(&Path) -> Result<(), BuildError>) {
        let used = self.used.lock();
        let entries = std::fs::read_dir(&self.root).into_iter().flatten();
        let mut entries: Vec<_> = entries.flatten().collect();
        let last_used =
            |entry: &std::fs::DirEntry| entry.metadata().and_then(|it| it.modified()).ok();
        entries.sort_by_cached_key(last_used);
        for (newer, entry) in entries.iter().rev().enumerate() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let modified = last_used(entry);
            let modified = modified.and_then(|at| at.duration_since(std::time::UNIX_EPOCH).ok());
            let age = now().saturating_sub(modified.map_or(0, |at| at.as_secs()));
            if used.contains(&name) || !(all || age > MAX_UNUSED_SECONDS || newer >= MAX_FOLDERS) {
                continue;
            }
            if let Err(error) = remove(&entry.path()) {
                tracing::warn!(%error, "removing an unused build context failed");
            }
        }
    }
}

impl super::Cache {
    /// See [`Folders::lease`].
    pub fn folder(&self, name: &str) -> Result<FolderLease, BuildError> {
        self.folders.lease(name)
    }
}
