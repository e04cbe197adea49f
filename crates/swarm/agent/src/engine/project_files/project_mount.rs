//! Decides which version of its project files one mount of a task gets, and copies them.

use std::fs::{DirBuilder, File};
use std::io::{ErrorKind, Result};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use parking_lot::Mutex;
use skep_image::digest_of;
use skep_objects::project_files::Entry;

use super::copier::{Copier, read_text};
use super::writers::{Writer, watch};
use super::{COPY_TIMEOUT, Scope, file_name};

/// The mounts of different tasks may overlap.
static COPYING: Mutex<()> = Mutex::new(());

pub(super) struct ProjectMount {
    pub source: PathBuf,
    pub target: PathBuf,
    /// Where the task's own copy is, if it gets one.
    pub private: PathBuf,
    pub markers: PathBuf,
    pub is_writable: bool,
    /// This or another service can write to the source.
    pub is_shared: bool,
    pub is_rollback: bool,
}

impl ProjectMount {
    /// Returns the paths that should have got the project's version, and have not.
    pub(super) fn copy(&self, entry: &Entry, scope: Scope) -> Result<Vec<PathBuf>> {
        let is_private = scope == Scope::Missing
            && match self.is_shared {
                true => self.is_rollback && self.is_edited_configuration(entry)?,
                false => self.is_rollback || !self.source.exists(),
            };
        if is_private {
            return self.copy_privately(entry);
        }
        if self.private.exists() {
            return Ok(Vec::new());
        }
        let _turn = COPYING
            .try_lock_for(COPY_TIMEOUT)
            .ok_or(ErrorKind::TimedOut)?;
        if scope == Scope::Missing && self.source.exists() {
            return Ok(Vec::new());
        }
        let kept = Copier::run(&self.markers, &self.source, entry, self.is_writable)?;
        let is_data = self.is_shared
            && watch(&self.source, &self.target, &entry.data) == Some(Writer::Container);
        Ok(if is_data && self.is_rollback {
            Vec::new()
        } else {
            kept
        })
    }

    /// Whether the source is the node's own text file, and differs from `old` only by edits on the node. A marker keeps
    /// that finding for the tasks after a reboot.
    fn is_edited_configuration(&self, old: &Entry) -> Result<bool> {
        let text = read_text(&self.source)
            .filter(|it| !old.is_dir() && !Copier::has_written(&self.markers, &self.source, it));
        let Some(text) = text else {
            return Ok(false);
        };
        let edit = format!(
            "{} {} {}",
            digest_of(&old.data),
            digest_of(&text),
            self.source.display()
        );
        let marker = self.markers.join(file_name(&edit));
        match watch(&self.source, &self.target, &old.data) {
            Some(Writer::Host) => File::create(marker)?.sync_all().map(|()| true),
            Some(_) => Ok(false),
            None => Ok(marker.exists()),
        }
    }

    /// The copy's parent holds nothing else, and only root may enter it.
    fn copy_privately(&self, entry: &Entry) -> Result<Vec<PathBuf>> {
        let parent = self.private.parent().ok_or(ErrorKind::InvalidInput)?;
        // An earlier attempt may have left a part.
        let _ = std::fs::remove_dir_all(parent);
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(parent)?;
        Copier::run(&parent.join("markers"), &self.private, entry, false)
    }
}
