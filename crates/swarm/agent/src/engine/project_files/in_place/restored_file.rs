//! Rolls back a writable text file for the containers, while the project keeps the user's edit.
//!
//! The mounted inode is moved out of the project and gets the old content, and a new file with the edit takes its name. The next
//! deployment moves the inode back. So running tasks share one file with those that replace them. The inode is only written while
//! it is outside the project, so that a crash or a full disk cannot damage the edit.

use std::fs::{self, File};
use std::io::{ErrorKind, Result};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use skep_files::Durability;
use skep_image::digest_of;
use skep_objects::project_files::Entry;

use super::copier::{read, read_text, write};
use super::deployments::Time;

const EDITED: &str = "edited";

/// What the project's file has after it was moved back.
pub(super) enum Content {
    /// With the restored content, unless an attempt before a crash has overwritten it.
    Edit { replaced: Option<Vec<u8>> },
    /// What a container has written. The user has undone the edit.
    Data,
    /// What a container has written. The edit is saved at this path.
    Conflict(PathBuf),
}

/// Stored as JSON in a file, its `record`, whose directory only root may enter.
#[derive(Serialize, Deserialize)]
pub(super) struct RestoredFile {
    pub path: PathBuf,
    source: PathBuf,
    /// Of the release's version.
    pub digest: String,
    /// Of the content that was restored instead, because containers had also written to the file.
    pub written_digest: Option<String>,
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
    /// `None` if a container has written to the file since `edit` was read.
    pub(super) fn create(
        record: &Path,
        source: &Path,
        old: &Entry,
        content: Vec<u8>,
        edit: &Entry,
        deployed_at: Time,
    ) -> Result<Option<Self>> {
        let source = source.canonicalize()?;
        // The data root may be on another file system.
        let path =
            link(&source, record, "restored").or_else(|_| link(&source, &source, "restored"))?;
        write(&source, edit, edit, false)?;
        sync_parent(&source)?;
        if read_text(&path).as_ref() != Some(&edit.data) {
            fs::rename(&path, &source)?;
            return sync_parent(&source).map(|()| None);
        }
        let restored = Entry {
            mode: old.mode,
            data: content,
            ..Entry::default()
        };
        write(&path, &restored, edit, true)?;
        let own = Self {
            path,
            source,
            digest: digest_of(&old.data),
            written_digest: (restored.data != old.data).then(|| digest_of(&restored.data)),
            deployed_at,
        };
        skep_files::replace(record, &serde_json::to_vec(&own)?, 0o600, Durability::Full)?;
        Ok(Some(own))
    }

    /// Whether a task with this version needs it, because the project still has another one.
    pub(super) fn is_needed_for(&self, version: &Entry) -> bool {
        self.digest == digest_of(&version.data)
            && read_text(&self.source).is_some_and(|it| it != version.data)
    }

    /// Writes the project's content to the inode, and moves it back. If a container has changed it, it is not written.
    /// It can be repeated after a crash at any step.
    pub(super) fn move_back(&self, record: &Path) -> Result<Content> {
        let edit = read(&self.source)?.ok_or(ErrorKind::NotFound)?;
        let old = self.written_digest.as_ref().unwrap_or(&self.digest);
        let is_old = |content: &[u8]| digest_of(content) == *old;
        let save_edit = || link(&self.source, &self.source, EDITED).map(Content::Conflict);
        let content = match read_text(&self.path) {
            // Too large to be read, or no regular file.
            _ if edit.mode == 0 || edit.is_symlink() => save_edit()?,
            Some(now) if now == edit.data || is_old(&now) => {
                write(&self.path, &edit, &edit, true)?;
                Content::Edit {
                    replaced: is_old(&now).then_some(now),
                }
            }
            _ if is_old(&edit.data) => Content::Data,
            _ => save_edit()?,
        };
        fs::rename(&self.path, &self.source)?;
        sync_parent(&self.source)?;
        fs::remove_file(record)?;
        Ok(content)
    }
}

/// Where [`RestoredFile::move_back`] has saved this version, for another task or before a crash.
pub(super) fn saved_edit(source: &Path, version: &Entry) -> Option<PathBuf> {
    let mut all = saved_versions(source, EDITED)?.into_iter();
    all.find(|it| read_text(it).as_ref() == Some(&version.data))
}

/// The files `SOURCE.LABEL-*`.
pub(super) fn saved_versions(source: &Path, label: &str) -> Option<Vec<PathBuf>> {
    let source = source.canonicalize().ok().filter(|it| it.is_file())?;
    let prefix = format!("{}.{label}-", source.file_name()?.to_str()?);
    let all = fs::read_dir(source.parent()?).ok()?.flatten();
    let saved = all.filter(|it| it.file_name().to_string_lossy().starts_with(&prefix));
    Some(saved.map(|it| it.path()).collect())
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

pub(super) fn sync_parent(path: &Path) -> Result<()> {
    File::open(path.parent().ok_or(ErrorKind::InvalidInput)?)?.sync_all()
}
