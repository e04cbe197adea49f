//! Which files of a volume are as a sync has left them.
//!
//! The record is in the volume, beside the mounted files. So it moves and is backed up with them, and no container sees it.
//!
//! **Invariant.** A sync lists every path that it will touch before it touches one. After an interruption, the disk says
//! how far it got with each, so the next sync can go to any version.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use skep_files::Durability;
use skep_objects::copied_files::{LISTING, ListedFile, Listing};

use super::plan::Plan;
use super::tree::Tree;

/// The directory in the volume that has a sync's new entries until it has ended.
pub(super) const STAGING: &str = "staging";
/// In [`STAGING`], both contents of a file that is overwritten in place.
pub(super) const OLD_CONTENT: &str = "old";
pub(super) const NEW_CONTENT: &str = "new";
pub(super) const DIRECTORY_MODE: u32 = 0o755;
const PERMISSION_BITS: u32 = 0o1777;

/// Paths are relative to the volume.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Record {
    pub synced: Listing,
    /// What the running or interrupted sync writes.
    pending: Listing,
    /// What it removes.
    #[serde(default)]
    removing: BTreeSet<PathBuf>,
    /// The file that it overwrites in place.
    #[serde(default)]
    overwriting: Option<PathBuf>,
}

impl Record {
    /// Also takes in what an interrupted sync has done.
    pub(super) fn load(volume: &Path, tree: &Tree) -> io::Result<Self> {
        let mut record: Self = match fs::read(volume.join(LISTING)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self::default()),
            // Without a record every file counts as data, which loses nothing.
            bytes => serde_json::from_slice(&bytes?).unwrap_or_default(),
        };
        if !record.pending.is_empty() || !record.removing.is_empty() {
            record.recover(volume, tree)?;
            // The next sync clears the staging directory, and containers may change the files.
            record.store(volume)?;
        }
        Ok(record)
    }

    /// Call it before the first change of the mount.
    pub(super) fn begin(&mut self, volume: &Path, plan: &Plan) -> io::Result<()> {
        for (path, change) in &plan.changes {
            if let Some(wanted) = &change.wanted {
                self.pending.insert(path.clone(), wanted.clone());
            } else {
                self.removing.insert(path.clone());
            }
        }
        self.overwriting.clone_from(&plan.overwritten);
        self.store(volume)
    }

    /// Call it when all changes are on the disk.
    pub(super) fn commit(mut self, volume: &Path) -> io::Result<()> {
        let removed = std::mem::take(&mut self.removing);
        self.synced.retain(|path, _| !removed.contains(path));
        self.synced.append(&mut self.pending);
        self.overwriting = None;
        self.store(volume)
    }

    fn recover(&mut self, volume: &Path, tree: &Tree) -> io::Result<()> {
        for path in std::mem::take(&mut self.removing) {
            if tree.find(&path)?.is_none() {
                self.synced.remove(&path);
            }
        }
        let overwritten = self.overwriting.take();
        for (path, wanted) in std::mem::take(&mut self.pending) {
            let Some(found) = tree.find(&path)? else {
                // It may have made room for another type.
                self.synced.remove(&path);
                continue;
            };
            let is_own = found.has_content_of(&wanted)
                || overwritten.as_ref() == Some(&path) && is_torn(volume, tree, &path, &found)?;
            if is_own {
                let reached = reached(self.synced.get(&path), &wanted, found);
                self.synced.insert(path, reached);
            }
        }
        Ok(())
    }

    fn store(&self, volume: &Path) -> io::Result<()> {
        let json = serde_json::to_vec(self)?;
        skep_files::replace(&volume.join(LISTING), &json, 0o600, Durability::Full)
    }
}

/// The owner and permissions of a directory that was created for a missing source.
pub(super) fn unlisted() -> ListedFile {
    ListedFile {
        mode: DIRECTORY_MODE,
        ..ListedFile::default()
    }
}

pub(super) fn permissions(file: &ListedFile) -> u32 {
    file.mode & PERMISSION_BITS
}

/// What a sync has made of a path. The owner and the permissions are steps of their own, and count only if they were taken.
fn reached(synced: Option<&ListedFile>, wanted: &ListedFile, found: ListedFile) -> ListedFile {
    let before = synced.cloned().unwrap_or_else(unlisted);
    let has_owner = (found.uid, found.gid) == (wanted.uid, wanted.gid);
    let owner = if has_owner { wanted } else { &before };
    let has_permissions = permissions(&found) == permissions(wanted) || found.is_symlink();
    let mode = if has_permissions { wanted } else { &before };
    ListedFile {
        mode: (wanted.mode & !PERMISSION_BITS) | permissions(mode),
        uid: owner.uid,
        gid: owner.gid,
        digest: found.digest,
        is_ignored: wanted.is_ignored,
    }
}

/// Whether each byte of a file is from its old or its new content. Anything else is a container's.
fn is_torn(volume: &Path, tree: &Tree, path: &Path, found: &ListedFile) -> io::Result<bool> {
    if !found.is_file() {
        return Ok(false);
    }
    let open_staged = |name| match File::open(volume.join(STAGING).join(name)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        opened => opened.map(Some),
    };
    let (Some(old), Some(new)) = (open_staged(OLD_CONTENT)?, open_staged(NEW_CONTENT)?) else {
        return Ok(false);
    };
    let mut old = BufReader::new(old).bytes();
    let mut new = BufReader::new(new).bytes();
    for byte in BufReader::new(tree.open_file(path)?).bytes() {
        let candidates = [old.next().transpose()?, new.next().transpose()?];
        if !candidates.contains(&Some(byte?)) {
            return Ok(false);
        }
    }
    // A sync never makes it shorter than both.
    Ok(old.next().is_none() || new.next().is_none())
}
