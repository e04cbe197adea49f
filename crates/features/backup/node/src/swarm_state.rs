//! Swarm backups in a repository of volume backups, so that one password restores everything.
//!
//! The backup's file and its key are stored as if they were a volume. Meanwhile they are in a folder of the exec root.
//! The images that no registry has are that backup's dump.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use skep_backup_leader::deployed::local_images;
use skep_image::Progress;
use skep_node::{SwarmError, SwarmNode};
use skep_objects::ids::new_hex_id;
use skep_restic::{Backup, Choice, IdMap, NewBackup, Outcome, Replicas, Retention, Task};
use tokio_util::sync::CancellationToken;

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

/// What a swarm backup in a repository consists of.
#[expect(missing_debug_implementations, reason = "it has the key")]
pub struct SwarmState {
    pub file: Vec<u8>,
    pub key: String,
    /// The names of images that may be in no registry.
    pub images: BTreeSet<String>,
}

/// A swarm backup that was read from a repository.
#[expect(missing_debug_implementations, reason = "it has the key")]
pub struct FetchedSwarm {
    pub backup: Backup,
    pub file: Vec<u8>,
    pub key: String,
}

impl SwarmState {
    /// A backup of this manager's store, with a new key.
    ///
    /// # Errors
    /// This node is no manager.
    pub async fn of(swarm: &SwarmNode) -> std::result::Result<Self, SwarmError> {
        let (file, key) = swarm.backup_with_new_key().await?;
        let images = local_images(&swarm.view()?);
        Ok(Self { file, key, images })
    }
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
        state: SwarmState,
        target: Target,
        history: Option<SwarmHistory<'_>>,
    ) -> Result<Made> {
        let folder = self.private_folder()?;
        let written = tokio::fs::write(folder.0.join(FILE), &state.file).await;
        let written = written.and(tokio::fs::write(folder.0.join(KEY), &state.key).await);
        written.map_err(failed)?;
        let new = NewBackup {
            volume: NAME.to_owned(),
            local_id: NAME.to_owned(),
            identity: NAME.to_owned(),
            replicas: history.map(SwarmHistory::replicas),
            folder: folder.0.clone(),
            repository: history.and_then(|it| it.repository).map(str::to_owned),
            is_manual: history.is_none(),
            ..NewBackup::default()
        };
        let made = self.store_with_images(new, state.images, target).await?;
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

    /// The swarm backup with this id, or else the newest, whichever manager made it.
    ///
    /// # Errors
    /// The repository has none, or cannot be read.
    pub async fn fetch_swarm(&self, id: &str, target: &Target) -> Result<FetchedSwarm> {
        let all = self.list(target.clone()).await?;
        let is_meant = |it: &Backup| it.volume == NAME && it.id.starts_with(id);
        let backup = all.into_iter().rfind(is_meant);
        let backup = backup.ok_or(BackupFailure::NoSwarmBackup)?;
        let folder = self.private_folder()?;
        let (file, key) = (folder.0.join(FILE), folder.0.join(KEY));
        tokio::try_join!(
            self.fetch_file(&backup, FILE, &file, target),
            self.fetch_file(&backup, KEY, &key, target)
        )?;
        Ok(FetchedSwarm {
            backup,
            file: tokio::fs::read(file).await.map_err(failed)?,
            key: tokio::fs::read_to_string(key).await.map_err(failed)?,
        })
    }

    /// Restores one file of a backup to a path that does not exist yet.
    pub(super) async fn fetch_file(
        &self,
        backup: &Backup,
        name: &str,
        into: &Path,
        target: &Target,
    ) -> Result<()> {
        let task = Task::Restore {
            choice: Choice {
                moment: backup.id.clone(),
                ..Choice::default()
            },
            part: name.into(),
            into: into.to_owned(),
            ids: IdMap::default(),
        };
        self.run_quietly(target.clone(), task).await.map(drop)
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
