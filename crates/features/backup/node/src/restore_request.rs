//! What a restore or its test is asked to do, and which backup that means.

use std::path::{Component, PathBuf};

use skep_engine::volume::RESTORED;
use skep_objects::ErrorKind;
use skep_restic::{Backup, Choice, Outcome, Task};

use super::database::Database;
use super::policy::Labels;
use super::template::ServiceTask;
use super::{BackupFailure, Backups, Result, Target, blocking};

#[derive(Debug, Clone, Default)]
pub(crate) struct RestoreRequest {
    /// The volume to restore into. It is created if it does not exist.
    pub volume: String,
    pub choice: Choice,
    /// A file or folder of it; empty for all.
    pub part: PathBuf,
    /// Restore even while running containers use the volume.
    pub force: bool,
    /// Keep a copy of the volume's present content, and make the restored backup its last one.
    pub is_rollback: bool,
    /// The caller has had that copy made.
    pub is_set_aside: bool,
    /// Those that the volume gets if it is created.
    pub labels: Labels,
    /// What the labels of the backup's volume say.
    pub database: Database,
    pub service: Option<ServiceTask>,
}

impl RestoreRequest {
    pub fn is_whole(&self) -> bool {
        let mut components = self.part.components();
        components.all(|it| matches!(it, Component::RootDir | Component::CurDir))
    }
}

impl Backups {
    /// The backup that a choice means, given what this host knows of the volume.
    pub(super) async fn choose(&self, choice: &Choice, target: &Target) -> Result<Backup> {
        let (volumes, name) = (self.0.engine.volumes(), &choice.volume);
        let found = volumes.inspect(name).await;
        // After a move, this host's own backups are from before the volume was elsewhere.
        let has_arrived = found.as_ref().is_ok_and(|it| it.scope == "local")
            && volumes
                .origin(name)
                .is_some_and(|origin| origin != RESTORED);
        let choice = Choice {
            was_elsewhere: has_arrived || found.is_err_and(|it| it.kind() == ErrorKind::NotFound),
            replicas: self.replicas(name).await?,
            identity: volumes
                .identity(name)
                .unwrap_or_else(|| choice.identity.clone()),
            local_id: self.record_of(name).await.unwrap_or_default().local_id,
            ..choice.clone()
        };
        self.find(choice, target).await
    }

    /// The same by the choice alone.
    pub(super) async fn find(&self, choice: Choice, target: &Target) -> Result<Backup> {
        match self.run_quietly(target.clone(), Task::Find(choice)).await? {
            Outcome::List(mut found) => found.pop().ok_or(BackupFailure::Broken),
            _ => Err(BackupFailure::Broken),
        }
    }

    /// For a recovery that finds the volume on the new node: whether it has the data. Its name is no proof, since any task
    /// that mounts it creates it. If it has other content, that is an error, and never overwritten.
    pub(super) async fn is_recovered(
        &self,
        request: &RestoreRequest,
        target: &Target,
    ) -> Result<bool> {
        let volumes = self.0.engine.volumes();
        let volume = &request.volume;
        if volumes.origin(volume).as_deref() == Some(RESTORED) {
            return Ok(true);
        }
        // A restore into an existing volume gives it the backup's identity.
        let backup = self.choose(&request.choice, target).await?;
        if backup.identity.is_some() && backup.identity == volumes.identity(volume) {
            return Ok(true);
        }
        let is_used = !volumes.users_of(volume).is_empty();
        let content = self.open(volume).await?;
        let has_no_files = blocking(move || {
            Ok(content
                .path()
                .read_dir()
                .is_ok_and(|mut entries| entries.next().is_none()))
        })
        .await?;
        if has_no_files && !is_used {
            return Ok(false);
        }
        Err(BackupFailure::NotRecovered {
            volume: volume.clone(),
            backup: backup.id,
        })
    }
}
