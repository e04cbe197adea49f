//! Swarm backups in a repository of volume backups, so that one password restores everything.
//!
//! The backup's file and its key are stored as if they were a volume. Meanwhile they are in a folder of the exec root.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use skep_image::Progress;
use skep_objects::ids::new_hex_id;
use skep_restic::{Backup, Choice, IdMap, Outcome, Task};
use tokio_util::sync::CancellationToken;

use super::{BackupFailure, Backups, Result, Target, process};

/// No volume can have this name.
const NAME: &str = "_swarm";
const FOLDER: &str = "swarm-backups";
const FILE: &str = "swarm.bak";
const KEY: &str = "key";

/// Dropping it removes it.
struct Folder(PathBuf);

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Removes what a killed daemon has left.
pub(super) fn remove_leftovers(exec_root: &Path) {
    drop(Folder(exec_root.join(FOLDER)));
}

fn failed(source: std::io::Error) -> BackupFailure {
    let what = "stage";
    BackupFailure::Files { what, source }
}

impl Backups {
    /// Stores a swarm backup with its key.
    ///
    /// # Errors
    /// The repository cannot be written to.
    pub async fn store_swarm(&self, file: &[u8], key: &str, target: Target) -> Result<Backup> {
        let folder = self.private_folder()?;
        let written = tokio::fs::write(folder.0.join(FILE), file).await;
        let written = written.and(tokio::fs::write(folder.0.join(KEY), key).await);
        written.map_err(failed)?;
        let task = Task::Backup {
            volume: NAME.to_owned(),
            local_id: NAME.to_owned(),
            replicas: None,
            folder: folder.0.clone(),
            ids: IdMap::default(),
            repository: None,
            snapshot: None,
            image_size: None,
            is_manual: true,
        };
        match self.run_quietly(target, task).await? {
            Outcome::Made {
                backup,
                missing: None,
                ..
            } => Ok(backup),
            _ => Err(BackupFailure::Broken),
        }
    }

    /// The file and key of the swarm backup with this id, or else of the newest, whichever manager made it.
    ///
    /// # Errors
    /// The repository has none, or cannot be read.
    pub async fn fetch_swarm(&self, id: &str, target: Target) -> Result<(Vec<u8>, String)> {
        let all = self.list(target.clone()).await?;
        let is_meant = |it: &Backup| it.volume == NAME && it.id.starts_with(id);
        let chosen = all.into_iter().rfind(is_meant);
        let chosen = chosen.ok_or(BackupFailure::NoSwarmBackup)?;
        let folder = self.private_folder()?;
        let into = folder.0.join("restored");
        let task = Task::Restore {
            choice: Choice {
                volume: NAME.to_owned(),
                moment: chosen.id,
                ..Choice::default()
            },
            part: PathBuf::new(),
            into: into.clone(),
            ids: IdMap::default(),
        };
        self.run_quietly(target, task).await?;
        let file = tokio::fs::read(into.join(FILE)).await.map_err(failed)?;
        let key = tokio::fs::read_to_string(into.join(KEY)).await;
        Ok((file, key.map_err(failed)?))
    }

    fn private_folder(&self) -> Result<Folder> {
        let root = self.0.host.config().engine.exec_root.join(FOLDER);
        let (path, mut builder) = (root.join(new_hex_id()), fs::DirBuilder::new());
        let made = builder.recursive(true).mode(0o700).create(&path);
        made.map(|()| Folder(path)).map_err(failed)
    }

    pub(super) async fn run_quietly(&self, target: Target, task: Task) -> Result<Outcome> {
        let (job, progress) = (self.job(target, task), Progress::default());
        process::run(job, |_, _| {}, &progress, CancellationToken::new()).await
    }
}
