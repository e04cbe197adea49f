//! Swarm backups in a repository of volume backups, so that one password restores everything.
//!
//! The backup's file and its key are stored as if they were a volume. Meanwhile they are in a folder of the exec root.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use skep_image::Progress;
use skep_objects::ids::new_hex_id;
use skep_restic::{Backup, Choice, IdMap, Outcome, Replicas, Retention, Task};
use tokio_util::sync::CancellationToken;

use super::make::made_of;
use super::{BackupFailure, Backups, Made, Result, Target, process};

/// No volume can have this name.
const NAME: &str = "_swarm";
const FOLDER: &str = "swarm-backups";
const FILE: &str = "swarm.bak";
const KEY: &str = "key";

/// The scheduled backups of one swarm. Like those of a replicated volume, they are one history across hosts. Manual
/// backups are not in it, so its retention leaves them.
#[derive(Debug, Clone, Copy)]
pub struct SwarmHistory<'a> {
    /// The swarm's id.
    pub swarm: &'a str,
    /// The id of the repository that was there the last time.
    pub repository: Option<&'a str>,
}

impl SwarmHistory<'_> {
    fn replicas(self) -> Replicas {
        let (id, hosts) = (self.swarm.to_owned(), Vec::new());
        Replicas { id, hosts }
    }
}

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
    pub async fn store_swarm(
        &self,
        file: &[u8],
        key: &str,
        target: Target,
        history: Option<SwarmHistory<'_>>,
    ) -> Result<Made> {
        let folder = self.private_folder()?;
        let written = tokio::fs::write(folder.0.join(FILE), file).await;
        let written = written.and(tokio::fs::write(folder.0.join(KEY), key).await);
        written.map_err(failed)?;
        let task = Task::Backup {
            volume: NAME.to_owned(),
            local_id: NAME.to_owned(),
            replicas: history.map(SwarmHistory::replicas),
            folder: folder.0.clone(),
            ids: IdMap::default(),
            repository: history.and_then(|it| it.repository).map(str::to_owned),
            snapshot: None,
            image_size: None,
            is_manual: history.is_none(),
        };
        let made = made_of(self.run_quietly(target, task).await?)?;
        made.missing
            .is_none()
            .then_some(made)
            .ok_or(BackupFailure::Broken)
    }

    /// Applies a retention policy after the backup with the id `made`. `earlier` is [`Made::earlier`].
    ///
    /// # Errors
    /// The policy is invalid, or the repository cannot be written to.
    pub async fn forget_swarm(
        &self,
        target: Target,
        history: SwarmHistory<'_>,
        made: String,
        earlier: Vec<String>,
        keep: &str,
    ) -> Result<()> {
        let task = Task::Forget {
            made,
            earlier,
            keep: keep.to_owned(),
            retention: Retention {
                replicas: Some(history.replicas()),
                ..Retention::default()
            },
            prune: true,
        };
        self.run_quietly(target, task).await.map(drop)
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
