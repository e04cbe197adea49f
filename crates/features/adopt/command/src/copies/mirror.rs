//! [`Mirror`]: synchronises one folder to another, copying only what changed since the last pass.
//!
//! A file has changed if its ctime is later than that pass, or if the copy's metadata differs. A folder with old files
//! may have replaced another, so the inodes of matching folders are recorded, and in other folders every file is
//! copied.

use std::collections::{HashMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, Metadata};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::fs::{CWD, FileType, Mode};
use serde::{Deserialize, Serialize};
use skep_files::FileError;
use skep_files::reserve::CopyBudget;
use skep_image::layered_root::is_whiteout;
use skep_image::tree::file::{self, Policy};

use super::view::{Item, Location, View};
use crate::error::{AdoptError, Result};
use crate::owners::Owners;
use crate::tree;

/// The temporary name of a file while it is copied.
const NEW: &str = ".skep-adopt-new";
/// How far file timestamps may lag behind the clock.
const CLOCK_STEP: Duration = Duration::from_millis(50);

/// The state after the last pass, which tells what has changed since.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Known {
    /// When that began: seconds and nanoseconds of the Unix epoch.
    since: (i64, i64),
    /// Inodes of matching folders, Docker's first.
    folders: HashSet<(u64, u64)>,
}

impl Known {
    /// To be called before anything is read.
    pub fn from_now_on() -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let since = now.unwrap_or_default().saturating_sub(CLOCK_STEP);
        let seconds = i64::try_from(since.as_secs()).unwrap_or(i64::MAX);
        Self {
            since: (seconds, i64::from(since.subsec_nanos())),
            folders: HashSet::new(),
        }
    }
}

pub(super) struct Mirror<'a> {
    pub owners: Owners<'a>,
    pub known: &'a Known,
    /// The state that this pass builds for the next one.
    pub now: Known,
    /// Whether the content goes to skep.
    pub is_inward: bool,
    /// Whether the source may change meanwhile. If so, another pass follows.
    pub runs: bool,
    /// Receives the bytes that were copied.
    pub copied: &'a mut dyn FnMut(u64),
    /// Copies of files with several hard links, by device and inode.
    pub hard_links: HashMap<(u64, u64), PathBuf>,
    pub budget: CopyBudget,
}

impl Mirror<'_> {
    /// Synchronises the folder `to` with `view`, and returns the inodes of both.
    pub fn folder(&mut self, view: &View, to: &Path) -> Result<(u64, u64)> {
        // Private until it gets its own mode.
        match fs::DirBuilder::new().mode(0o700).create(to) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            made => made.map_err(FileError::on("create", to))?,
        }
        let meta = view.meta()?;
        let there = fs::metadata(to).map_err(FileError::on("stat", to))?;
        let pair = match self.is_inward {
            true => (meta.ino(), there.ino()),
            false => (there.ino(), meta.ino()),
        };
        let is_known = self.known.folders.contains(&pair);
        let mut wanted = HashSet::new();
        for name in view.names()? {
            match self.item(view, &name, &to.join(&name), is_known) {
                Err(error) if self.runs && is_changing(&error) => {}
                Err(error) => return Err(with_name(error, view, &name)),
                Ok(true) => {
                    wanted.insert(name);
                }
                Ok(false) => {}
            }
        }
        self.remove_others(to, &wanted)?;
        file::drop_attributes(&view.path(), to)?;
        let policy = policy(&self.owners, view.is_fixed());
        file::take_attributes(&view.path(), to, &meta, policy)?;
        self.now.folders.insert(pair);
        Ok(pair)
    }

    fn remove_others(&self, folder: &Path, wanted: &HashSet<OsString>) -> Result<()> {
        for entry in fs::read_dir(folder).map_err(FileError::on("read", folder))? {
            let entry = entry.map_err(FileError::on("read", folder))?;
            if !wanted.contains(&entry.file_name()) {
                tree::remove(&entry.path())?;
            }
        }
        Ok(())
    }

    /// Whether `to` is wanted.
    fn item(&mut self, view: &View, name: &OsStr, to: &Path, is_known: bool) -> Result<bool> {
        let Some(item) = view.item(name)? else {
            return Ok(false);
        };
        let there = to.symlink_metadata().ok();
        if item.meta.is_dir() && item.location != Location::Nowhere {
            if there.is_some_and(|there| !there.is_dir()) {
                tree::remove(to)?;
            }
            let inner = view.enter(name, &item)?;
            let pair = self.folder(&inner, to)?;
            if inner.is_like_below()? && fs::remove_dir(to).is_ok() {
                // Its inode may be reused.
                self.now.folders.remove(&pair);
                return Ok(false);
            }
            return Ok(true);
        }
        let is_done = match (&there, item.location) {
            (None, _) => false,
            (Some(there), Location::Nowhere) => is_whiteout(there),
            (Some(there), Location::Below) => looks_same(&item.meta, there, Owners::Same),
            (Some(there), _) => {
                let changed = (item.meta.ctime(), item.meta.ctime_nsec());
                let is_old = is_known && changed < self.known.since;
                is_old && looks_same(&item.meta, there, self.owners)
            }
        };
        if !is_done {
            let new = to.with_file_name(NEW);
            tree::remove(&new)?;
            if let Err(error) = self.make(&item, &new) {
                // It may be what has filled the disk.
                tree::remove(&new)?;
                return Err(error);
            }
            if there.is_some_and(|there| there.is_dir()) {
                tree::remove(to)?;
            }
            fs::rename(&new, to).map_err(FileError::on("create", to))?;
        }
        if item.meta.nlink() > 1 && item.location != Location::Nowhere {
            let file = (item.meta.dev(), item.meta.ino());
            self.hard_links.entry(file).or_insert_with(|| to.to_owned());
        }
        Ok(true)
    }

    fn make(&mut self, item: &Item, new: &Path) -> Result<()> {
        if item.location == Location::Nowhere {
            let made = rustix::fs::mknodat(CWD, new, FileType::CharacterDevice, Mode::empty(), 0);
            return Ok(made.map_err(FileError::on("create", new))?);
        }
        let file = (item.meta.dev(), item.meta.ino());
        if let Some(copy) = self.hard_links.get(&file).filter(|_| item.meta.nlink() > 1) {
            return Ok(fs::hard_link(copy, new).map_err(FileError::on("link", copy))?);
        }
        let policy = policy(&self.owners, item.location == Location::Below);
        file::copy(&item.path, new, &item.meta, policy, &mut self.budget)?;
        if item.meta.is_file() {
            (self.copied)(item.meta.blocks() * 512);
        }
        Ok(())
    }
}

/// What is below is Docker's in both folders.
fn policy<'a>(owners: &'a Owners<'_>, is_below: bool) -> Policy<'a> {
    if is_below {
        Policy::Exact
    } else {
        Policy::Mapped(owners)
    }
}

fn looks_same(meta: &Metadata, there: &Metadata, owners: Owners<'_>) -> bool {
    let marks = |meta: &Metadata, owner| {
        let content = (meta.size(), meta.mtime(), meta.mtime_nsec(), meta.rdev());
        (meta.mode(), owner, content)
    };
    let owner = owners.of((meta.uid(), meta.gid()));
    marks(meta, owner) == marks(there, (there.uid(), there.gid()))
}

/// Whether a container that runs may be the cause: it has removed something, or put something else in its place.
fn is_changing(error: &AdoptError) -> bool {
    let AdoptError::File(error) = error else {
        return false;
    };
    matches!(
        error.source.kind(),
        ErrorKind::NotFound | ErrorKind::NotADirectory
    ) || error.source.raw_os_error() == Some(rustix::io::Errno::LOOP.raw_os_error())
}

/// Replaces a `/proc/self/fd` path in an error with one that the user recognises.
fn with_name(mut error: AdoptError, view: &View, name: &OsStr) -> AdoptError {
    if let AdoptError::File(error) = &mut error
        && error.path.starts_with("/proc/self/fd")
    {
        error.path = view.name_of(name);
    }
    error
}
