//! Decides which version of its project files one mount of a task gets, and copies them.

use std::fs::DirBuilder;
use std::io::{Error, ErrorKind, Result};
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use skep_objects::project_files::Entry;
use tracing::warn;

use super::copier::{Copier, read, read_text};
use super::deployments::Time;
use super::history::Writer;
use super::restored_file::{Content, RestoredFile, saved_edit};
use super::snapshot::{Snapshot, read_source};
use super::writable_directory::WritableDirectory;
use super::writers::{note_moved_back, watch, with_history};
use super::{COPY_TIMEOUT, Scope};

/// The mounts of different tasks may overlap.
static COPYING: Mutex<()> = Mutex::new(());

pub(super) struct ProjectMount {
    pub source: PathBuf,
    pub target: PathBuf,
    /// Where the task's own copy is, if it gets one. For a shared file that may be rolled back, it is a link instead, because
    /// that is decided only when the previous task has stopped.
    pub private: PathBuf,
    /// Of the source's [`RestoredFile`].
    pub record: PathBuf,
    pub markers: PathBuf,
    pub is_writable: bool,
    /// This or another service can write to the source.
    pub is_shared: bool,
    pub is_rollback: bool,
    pub deployed_at: Time,
}

#[derive(Debug, PartialEq)]
pub(super) enum Outcome {
    /// With the paths that should have got the project's version, and have not.
    Copied(Vec<PathBuf>),
    /// The task mounts the [`RestoredFile`] at this path.
    Restored(PathBuf),
    /// A container has changed the restored file, so the user's edit was moved to this path.
    EditSaved(PathBuf),
    /// The node lacks the [`Snapshot`] for a rollback, so the task gets the source as it is.
    NoSnapshot,
    /// The rollback of a [`WritableDirectory`].
    Directory {
        restored: Vec<PathBuf>,
        /// Text files that may have both an edit and data.
        kept: Vec<PathBuf>,
        /// Added, deleted or binary files, which count as data.
        unknown: Vec<PathBuf>,
    },
}

impl ProjectMount {
    pub(super) fn copy(&self, entry: &Entry, scope: Scope) -> Result<Outcome> {
        if scope == Scope::Missing && !self.is_shared && (self.is_rollback || !self.source.exists())
        {
            self.reset_private()?;
            let markers = self.private.with_file_name("markers");
            return Copier::run(&markers, &self.private, entry, false).map(Outcome::Copied);
        }
        if self.private.exists() && !self.private.is_symlink() {
            return Ok(Outcome::Copied(Vec::new()));
        }
        let _turn = COPYING
            .try_lock_for(COPY_TIMEOUT)
            .ok_or(ErrorKind::TimedOut)?;
        if scope == Scope::Missing && self.source.exists() {
            if (self.is_rollback || self.record.exists()) && self.is_foreign_text(entry) {
                self.link_private(&self.source)?;
            } else if self.is_rollback
                && entry.is_dir()
                && let Some(directory) = WritableDirectory::open(self)
            {
                self.reset_private()?;
                directory.restore(entry)?;
            }
            return Ok(Outcome::Copied(Vec::new()));
        }
        if let Some(outcome) = self.update_restored(entry)? {
            return Ok(outcome);
        }
        let kept = Copier::run(&self.markers, &self.source, entry, self.is_writable)?;
        if let Some(directory) =
            WritableDirectory::open(self).filter(|_| self.is_rollback && entry.is_dir())
        {
            return directory.outcome(entry, kept);
        }
        let kept = match self.writer_since(entry).filter(|_| self.is_rollback) {
            Some(Writer::Container) => Vec::new(),
            Some(Writer::Host | Writer::Mixed) => {
                vec![self.source.clone()]
            }
            _ if with_history(&self.source, |it| Some(it.is_based_on(&entry.data)))
                == Some(true) =>
            {
                Vec::new()
            }
            Some(Writer::Nobody) | None => kept,
        };
        let saved = kept.first().and_then(|_| saved_edit(&self.source, entry));
        Ok(saved.map_or(Outcome::Copied(kept), Outcome::EditSaved))
    }

    /// For a mount without project files, such as Docker's CLI deploys. Takes its snapshot, or restores that in a rollback.
    pub(super) fn use_source(
        &self,
        snapshot: Option<&Snapshot>,
        scope: Scope,
        report: &dyn Fn(&Error),
    ) -> Result<Outcome> {
        if self.is_rollback
            && let Some(snapshot) = snapshot
            && let Some(entry) = snapshot.load()?
        {
            return self.copy(&entry, scope);
        }
        if scope == Scope::Missing {
            return Ok(Outcome::Copied(Vec::new()));
        }
        let _turn = COPYING
            .try_lock_for(COPY_TIMEOUT)
            .ok_or(ErrorKind::TimedOut)?;
        // The task must not miss what was written to a restored file.
        let mut outcome = self.update_restored(&Entry::default())?;
        if self.is_rollback {
            let is_data = matches!(read_source(self), Ok(None));
            outcome = outcome.or((!is_data).then_some(Outcome::NoSnapshot));
        } else if let Some(snapshot) = snapshot {
            // The task does not need it. A rollback reports that it is missing.
            let entry = snapshot.take(self).unwrap_or_else(|error| {
                warn!(%error, path = %self.source.display(), "taking a snapshot of project files failed");
                // Exceeding a limit is no fault of the node.
                if error.kind() != ErrorKind::Other {
                    report(&error);
                }
                None
            });
            self.writer_since(&entry.unwrap_or_default());
        }
        Ok(outcome.unwrap_or(Outcome::Copied(Vec::new())))
    }

    /// Creates the restored file, or moves it back. `None` if the source is to be updated as usual.
    fn update_restored(&self, entry: &Entry) -> Result<Option<Outcome>> {
        if !self.source.is_file() {
            return Ok(None);
        }
        let has_link = self.private.is_symlink();
        let mut restored = RestoredFile::load(&self.record)?;
        let is_obsolete = |it: &mut RestoredFile| {
            it.deployed_at < self.deployed_at && !(has_link && it.is_needed_for(entry))
        };
        if let Some(file) = restored.take_if(is_obsolete) {
            let content = file.move_back(&self.record)?;
            self.writer_since(entry);
            note_moved_back(&self.source, file, &content);
            if let Content::Conflict(saved) = content {
                Copier::forget_version(&self.markers, &self.source);
                return Ok(Some(Outcome::EditSaved(saved)));
            }
        }
        if !has_link {
            return Ok(None);
        }
        if restored.is_none()
            && self.is_rollback
            && let Some(edit) = read(&self.source.canonicalize()?)?
            && let Some(content) = self.without_edits(entry, &edit)
        {
            create_parent(&self.record)?;
            restored = RestoredFile::create(
                &self.record,
                &self.source,
                entry,
                content,
                &edit,
                self.deployed_at,
            )?;
        }
        self.link_private(restored.as_ref().map_or(&self.source, |it| &it.path))?;
        Ok(restored.map(|it| Outcome::Restored(it.path)))
    }

    /// Whether the source is a text file that the node has not copied itself.
    fn is_foreign_text(&self, entry: &Entry) -> bool {
        !entry.is_dir()
            && read_text(&self.source)
                .is_some_and(|it| !Copier::has_written(&self.markers, &self.source, &it))
    }

    fn without_edits(&self, version: &Entry, now: &Entry) -> Option<Vec<u8>> {
        self.writer_since(version)?;
        with_history(&self.source, |it| {
            it.without_edits(&version.data, &now.data)
        })
    }

    /// Also records the source's current version.
    fn writer_since(&self, version: &Entry) -> Option<Writer> {
        self.is_shared
            .then(|| watch(&self.markers, &self.source, &self.target, &version.data))?
    }

    fn link_private(&self, to: &Path) -> Result<()> {
        self.reset_private()?;
        symlink(to, &self.private)
    }

    /// Its parent holds nothing else, but an earlier attempt may have left a part.
    fn reset_private(&self) -> Result<()> {
        let _ = self.private.parent().map(std::fs::remove_dir_all);
        create_parent(&self.private)
    }
}

/// Only root may enter it.
pub(super) fn create_parent(path: &Path) -> Result<()> {
    let parent = path.parent().ok_or(ErrorKind::InvalidInput)?;
    DirBuilder::new().recursive(true).mode(0o700).create(parent)
}
