//! Rolls back a writable text file for the containers, while the project keeps the user's edit.
//!
//! The mounted inode is moved out of the project and gets the old content, and a new file with the edit takes its name. The next
//! deployment moves the inode back. So old and new tasks always share one file, and no write of theirs is lost.

use std::fs::{self, File};
use std::io::{ErrorKind, Result};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use skep_files::Durability;
use skep_image::digest_of;
use skep_objects::project_files::Entry;

use super::copier::{read, read_text, write};
use super::versions::Time;

/// Stored as JSON in a file, its `record`, whose directory only root may enter.
#[derive(Serialize, Deserialize)]
pub(super) struct RestoredFile {
    pub path: PathBuf,
    source: PathBuf,
    digest: String,
    /// That of the task that needed it. Tasks of the failed deployment may start later, and must not move it back.
    pub deployed_at: Time,
}

impl RestoredFile {
    pub(super) fn load(record: &Path) -> Result<Option<Self>> {
        match fs::read(record) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            json => Ok(Some(serde_json::from_slice::<Self>(&json?)?).filter(|it| it.path.exists())),
        }
    }

    /// The record is written last. After a crash before that, the project's file has the edit, and is mounted.
    pub(super) fn create(
        record: &Path,
        source: &Path,
        old: &Entry,
        deployed_at: Time,
    ) -> Result<Self> {
        let source = source.canonicalize()?;
        let edit = read(&source)?.ok_or(ErrorKind::NotFound)?;
        // The data root may be on another file system.
        let path =
            link(&source, record, "restored").or_else(|_| link(&source, &source, "restored"))?;
        write(&source, &edit, &edit, false)?;
        sync_parent(&source)?;
        write(&path, old, &edit, true)?;
        let own = Self {
            path,
            source,
            digest: digest_of(&old.data),
            deployed_at,
        };
        skep_files::replace(record, &serde_json::to_vec(&own)?, 0o600, Durability::Full)?;
        Ok(own)
    }

    /// Whether a task with this version needs it, because the project still has another one.
    pub(super) fn is_needed_for(&self, version: &Entry) -> bool {
        self.digest == digest_of(&version.data)
            && read_text(&self.source).is_some_and(|it| it != version.data)
    }

    /// Moves the inode back, calls `on_return`, and writes the project's content to it. If a container has changed it, it stays
    /// as it is, and the result is the path at which the user's edit is saved.
    pub(super) fn move_back(
        self,
        record: &Path,
        on_return: impl FnOnce(),
    ) -> Result<Option<PathBuf>> {
        let edit = read(&self.source)?.ok_or(ErrorKind::NotFound)?;
        let saved = link(&self.source, &self.source, "edited")?;
        fs::rename(&self.path, &self.source)?;
        sync_parent(&self.source)?;
        fs::remove_file(record)?;
        on_return();
        let is_old = |content: &[u8]| digest_of(content) == self.digest;
        match read_text(&self.source) {
            // Too large to be read, or no regular file.
            _ if edit.mode == 0 || edit.is_symlink() => return Ok(Some(saved)),
            Some(now) if is_old(&now) => write(&self.source, &edit, &edit, true)?,
            now if is_old(&edit.data) || now.as_ref() == Some(&edit.data) => {}
            _ => return Ok(Some(saved)),
        }
        fs::remove_file(saved).map(|()| None)
    }
}

/// Makes the hard link `BASE.LABEL-INODE`.
fn link(file: &Path, base: &Path, label: &str) -> Result<PathBuf> {
    let inode = file.symlink_metadata()?.ino();
    let path = base.with_added_extension(format!("{label}-{inode}"));
    // An attempt before a crash may have made it.
    if !path.symlink_metadata().is_ok_and(|it| it.ino() == inode) {
        fs::hard_link(file, &path)?;
    }
    Ok(path)
}

fn sync_parent(path: &Path) -> Result<()> {
    File::open(path.parent().ok_or(ErrorKind::InvalidInput)?)?.sync_all()
}
