//! Fills a new volume with the image's content at its mount point, completely or not at all.
//!
//! The content is first copied to a temporary directory, then moved into the volume entry by entry,
//! because a container may already use the volume's directory. After a crash during the copy the volume
//! is empty. After a crash during the move the next start completes it. A subpath of a volume is filled
//! in the same way.

use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;
use skep_files::ignore_not_found;
use skep_image::tree::TreeCopy;
use skep_image::tree::file::{Policy, take_attributes};

use super::{Volumes, is_empty, no_such};
use crate::error::{EngineError, Result};
use crate::paths;

/// The copy in progress; useless until it is complete.
const FILLING: &str = "_filling";
/// What is whole, and is being moved into the volume.
const FILLED: &str = "_filled";
/// Which part of the volume it is for, where it is not for the whole.
const PLACE: &str = "_filled_place";

impl Volumes {
    /// Has `copy` fill a directory whose content becomes that of the volume, or of the part of it at
    /// `subpath`, if that is empty. One at a time for each volume.
    pub(crate) fn fill(
        &self,
        name: &str,
        subpath: &str,
        copy: impl FnOnce(&Path) -> Result<()>,
    ) -> Result<()> {
        let turn = match self.known().get(name) {
            Some(entry) => entry.filling.clone(),
            None => return Err(no_such(name)),
        };
        let _turn = turn.lock();
        let dir = self.dir(name);
        // Finish a fill that failed last time, for example on a full disk.
        settle(&dir)?;
        let place = paths::open(&self.data_dir(name), subpath)?;
        if !is_empty(&path_of(&place)) {
            return Ok(());
        }
        let filling = dir.join(FILLING);
        remove(&filling)?;
        std::fs::create_dir(&filling).map_err(EngineError::io("create", &filling))?;
        if let Err(error) = copy(&filling) {
            // Free the space again, in case the disk is full.
            remove(&filling)?;
            return Err(error);
        }
        if !subpath.is_empty() {
            let place = dir.join(PLACE);
            std::fs::write(&place, subpath).map_err(EngineError::io("write", &place))?;
        }
        // Otherwise a power loss could leave empty files in a volume that counts as filled.
        if !is_empty(&filling) {
            let synced = std::fs::File::open(&filling).and_then(|it| Ok(rustix::fs::syncfs(it)?));
            synced.map_err(EngineError::io("sync", &filling))?;
        }
        let filled = dir.join(FILLED);
        std::fs::rename(&filling, &filled).map_err(EngineError::io("rename", &filling))?;
        settle(&dir)
    }
}

/// Completes or undoes an interrupted fill.
pub(super) fn settle(dir: &Path) -> Result<()> {
    remove(&dir.join(FILLING))?;
    let (filled, note) = (dir.join(FILLED), dir.join(PLACE));
    let entries = match std::fs::read_dir(&filled) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return forget(&note),
        entries => entries.map_err(EngineError::io("read", &filled))?,
    };
    let subpath = std::fs::read_to_string(&note).unwrap_or_default();
    let place = paths::open(&dir.join("_data"), &subpath)?;
    let data = path_of(&place);
    for entry in entries {
        let entry = entry.map_err(EngineError::io("read", &filled))?;
        let place = data.join(entry.file_name());
        match renameat_with(CWD, entry.path(), CWD, &place, RenameFlags::NOREPLACE) {
            // A container has written that meanwhile, and keeps it.
            Err(Errno::EXIST) => {}
            // The content was redirected elsewhere by a link or a mount.
            Err(Errno::XDEV) => {
                let copied = TreeCopy::lenient().copy(&entry.path(), &place);
                copied.inspect_err(|_| {
                    // A partial fill must not be mistaken for a container's data.
                    let _ = skep_image::tree::remove_all(&place)
                        .or_else(|_| std::fs::remove_file(&place));
                })?;
            }
            moved => moved.map_err(|error| EngineError::io("rename", place)(error.into()))?,
        }
    }
    let meta = std::fs::symlink_metadata(&filled).map_err(EngineError::io("stat", &filled))?;
    take_attributes(&filled, &data, &meta, Policy::Lenient)?;
    remove(&filled)?;
    forget(&note)
}

/// A path of what a descriptor stands for; the dot makes it the directory, not the link that `/proc` has.
fn path_of(dir: &impl AsRawFd) -> PathBuf {
    format!("/proc/self/fd/{}/.", dir.as_raw_fd()).into()
}

fn forget(note: &Path) -> Result<()> {
    ignore_not_found(std::fs::remove_file(note)).map_err(EngineError::io("remove", note))
}

fn remove(dir: &Path) -> Result<()> {
    ignore_not_found(skep_image::tree::remove_all(dir)).map_err(EngineError::io("remove", dir))
}
