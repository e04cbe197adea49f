//! Stores which versions of a watched file the user has not edited, so that later edits can be undone after a restart of the daemon.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Weak;

use skep_files::Durability;
use tracing::warn;

use super::file_name;
use super::project_mount::create_parent;
use super::save_report::{SaveReport, Saved};

/// A JSON file with the inode number and the digests of these versions.
#[derive(Default)]
pub(super) struct UneditedVersions {
    path: PathBuf,
    stored: (u64, Vec<String>),
    source: PathBuf,
    has_failed: bool,
    reports: Vec<Weak<SaveReport>>,
}

impl UneditedVersions {
    /// It is empty if an editor has replaced the file since.
    pub(super) fn load(dir: &Path, source: &Path, inode: u64) -> Self {
        let path = dir
            .join(file_name(&source.to_string_lossy()))
            .with_extension("unedited");
        let stored: Option<(u64, _)> = fs::read(&path)
            .ok()
            .and_then(|it| serde_json::from_slice(&it).ok());
        Self {
            path,
            stored: stored.filter(|it| it.0 == inode).unwrap_or_default(),
            source: source.to_owned(),
            ..Self::default()
        }
    }

    pub(super) fn digests(&self) -> &[String] {
        &self.stored.1
    }

    /// Writes only a change, so the writes of a container cause none.
    pub(super) fn store<'a>(
        &mut self,
        inode: u64,
        digests: impl Iterator<Item = &'a String> + Clone,
    ) {
        if self.stored.0 == inode && digests.clone().eq(self.digests()) {
            return;
        }
        self.stored = (inode, digests.cloned().collect());
        self.write();
    }

    /// Call it when a task starts. It also repeats a write that has failed.
    pub(super) fn report_to(&mut self, reports: Vec<Weak<SaveReport>>) {
        self.reports = reports;
        if self.has_failed {
            self.write();
        }
    }

    fn write(&mut self) {
        let written = create_parent(&self.path).and_then(|()| {
            skep_files::replace(
                &self.path,
                &serde_json::to_vec(&self.stored)?,
                0o600,
                Durability::Cached,
            )
        });
        self.has_failed = written.is_err();
        for report in self.reports.iter().filter_map(Weak::upgrade) {
            report.set(Saved::Versions, &self.source, written.as_ref().err());
        }
        if let Err(error) = written {
            warn!(%error, path = %self.path.display(), "recording the versions of a project file failed");
            // Without the record a rollback fails, and an outdated one could hide an edit.
            let _ = fs::remove_file(&self.path);
        }
    }
}
