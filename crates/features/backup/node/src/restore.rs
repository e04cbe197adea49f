//! Restores a volume from a backup. The data is first written beside the volume, so a failed restore changes nothing.

use std::path::{Path, PathBuf};

use skep_engine::volume::DRIVER;
use skep_engine::{Filters, ListOptions};
use skep_image::Progress;
use skep_objects::ErrorKind;
use skep_objects::api::volume::VolumeCreate;
use skep_restic::{Backup, Choice, Outcome, Task, parents_beside, put_in_place};
use tokio_util::sync::CancellationToken;

use super::{BackupFailure, Backups, Result, Target, close, process, report_progress};

/// Beside the content of a volume, or in it where that is on another file system.
const BESIDE: &str = "_restoring";
const INSIDE: &str = ".skep-restoring";

#[derive(Debug, Clone, Default)]
pub struct RestoreRequest {
    /// The volume to restore into. It is created if it does not exist.
    pub volume: String,
    pub choice: Choice,
    /// A file or folder of it; empty for all.
    pub part: PathBuf,
    /// Restore even while running containers use the volume.
    pub force: bool,
}

impl Backups {
    /// Restores a volume, or a part of it.
    ///
    /// # Errors
    /// There is no such backup, the volume is in use, or there is no space. Then the volume is as it was.
    pub async fn restore(
        &self,
        request: &RestoreRequest,
        target: Target,
        progress: &Progress,
        cancelled: CancellationToken,
    ) -> Result<Backup> {
        let volume = &request.volume;
        let _lock = self.lock_volumes([volume.as_str()])?;
        let volumes = self.0.engine.volumes();
        let is_new = match volumes.inspect(volume).await {
            Err(error) if error.kind() == ErrorKind::NotFound => true,
            found => found.map(|_| false)?,
        };
        if is_new {
            volumes
                .create(self.like_backup(request, &target).await?)
                .await?;
        }
        let restored = self
            .restore_into(request, target, progress, cancelled)
            .await;
        if is_new && restored.is_err() {
            // The original error matters more than an error from this call.
            let _ = volumes.remove(volume, false).await;
        }
        restored
    }

    /// A new volume gets the driver `skep` and the size limit that the backed-up one had, or its service would reject it.
    async fn like_backup(&self, request: &RestoreRequest, target: &Target) -> Result<VolumeCreate> {
        let find = Task::Find(self.choice(request).await?);
        let Outcome::List(mut found) = self.run_quietly(target.clone(), find).await? else {
            return Err(BackupFailure::Broken);
        };
        let size = found.pop().and_then(|it| it.image_size);
        let driver = if size.is_some() { DRIVER } else { "" };
        let size = size.filter(|it| !it.is_empty());
        Ok(VolumeCreate {
            name: request.volume.clone(),
            driver: driver.to_owned(),
            driver_opts: size.map(|size| [("size".to_owned(), size)].into()),
            ..VolumeCreate::default()
        })
    }

    async fn choice(&self, request: &RestoreRequest) -> Result<Choice> {
        Ok(Choice {
            replicas: self.replicas(&request.choice.volume).await?,
            ..request.choice.clone()
        })
    }

    async fn restore_into(
        &self,
        request: &RestoreRequest,
        target: Target,
        progress: &Progress,
        cancelled: CancellationToken,
    ) -> Result<Backup> {
        let volume = &request.volume;
        if !request.force {
            self.check_unused(volume).await?;
        }
        let shown = self.0.engine.volumes().inspect(volume).await?;
        let content = self.open(volume).await?;
        let has_own_folder = shown.driver == "local"
            && shown.options.is_none_or(|options| options.is_empty())
            && content.path().ends_with("_data");
        let staged = match content.path().parent().filter(|_| has_own_folder) {
            Some(parent) => parent.join(BESIDE),
            None => content.path().join(INSIDE),
        };
        let done = self
            .stage(request, target, &staged, progress, cancelled)
            .await;
        let placed = match done {
            Ok((backup, local_id)) => {
                let placed = match request.force {
                    true => Ok(()),
                    // Hours may have passed.
                    false => self.check_unused(volume).await,
                };
                let (part, path) = (request.part.clone(), content.path().to_owned());
                match placed {
                    Ok(()) => move_into_volume(staged.clone(), path, part)
                        .await
                        .inspect(|()| self.continue_history(request, &shown.created_at, local_id))
                        .map(|()| backup),
                    Err(error) => Err(error),
                }
            }
            Err(error) => Err(error),
        };
        let removed = remove(staged).await;
        close(content).await;
        placed.and_then(|backup| removed.map(|()| backup))
    }

    /// A new volume that has all of the last backup of its name is the same volume, for later restores and retention.
    fn continue_history(&self, request: &RestoreRequest, created: &str, local_id: Option<String>) {
        let (volume, choice) = (&request.volume, &request.choice);
        let mut record = self.0.records.get(volume, created);
        let is_last = choice.volume == *volume && choice.moment.is_empty();
        let continues =
            is_last && request.part.as_os_str().is_empty() && record.local_id.is_empty();
        if let Some(local_id) = local_id.filter(|_| continues) {
            record.local_id = local_id;
            self.0.records.set(volume, record);
        }
    }

    /// Returns the backup, and the id of the local volume that it was made of.
    async fn stage(
        &self,
        request: &RestoreRequest,
        target: Target,
        staged: &Path,
        progress: &Progress,
        cancelled: CancellationToken,
    ) -> Result<(Backup, Option<String>)> {
        // What a killed daemon left.
        remove(staged.to_owned()).await?;
        let task = Task::Restore {
            choice: self.choice(request).await?,
            part: request.part.clone(),
            into: staged.to_owned(),
            ids: self.ids(),
        };
        let tell =
            |files, bytes| report_progress(progress, "Restoring", &request.volume, files, bytes);
        match process::run(self.job(target, task), tell, progress, cancelled).await? {
            Outcome::Restored {
                backup,
                damaged,
                local_id,
                companions,
            } => {
                if !companions.is_empty() {
                    let (others, time) = (companions.join(", "), &backup.time);
                    progress.status(format!(
                        "Restore {others} from the same backup too: --at {time}"
                    ));
                }
                if damaged > 0 {
                    progress.status(format!(
                        "WARNING: damaged backups were skipped ({damaged}), which may be newer: see `skep volume backup check`"
                    ));
                }
                Ok((backup, local_id))
            }
            _ => Err(BackupFailure::Broken),
        }
    }

    /// Refuses a volume that running containers have.
    async fn check_unused(&self, volume: &str) -> Result<()> {
        let options = ListOptions {
            filters: Filters::default().with("volume", volume),
            ..ListOptions::default()
        };
        let users = self.0.engine.list(&options).await?;
        let names = users.iter().flat_map(|it| it.names.first());
        let names: Vec<&str> = names.map(|name| name.trim_start_matches('/')).collect();
        match names.is_empty() {
            true => Ok(()),
            false => Err(BackupFailure::InUse {
                volume: volume.to_owned(),
                users: names.join(", "),
            }),
        }
    }
}

async fn move_into_volume(staged: PathBuf, volume: PathBuf, part: PathBuf) -> Result<()> {
    let work = move || put_in_place(&staged, &volume, &part);
    let placed = tokio::task::spawn_blocking(work).await;
    placed
        .map_err(|_| BackupFailure::Broken)?
        .map_err(|error| BackupFailure::Job {
            kind: error.kind(),
            message: error.to_string(),
        })
}

/// Removes what a killed daemon's restores have left beside local volumes. Blocks.
pub(super) fn remove_leftovers(data_root: &Path) {
    let volumes = std::fs::read_dir(data_root.join("volumes"));
    for volume in volumes.into_iter().flatten().flatten() {
        // The next restore of that volume tries again, and reports the error.
        let _ = remove_now(&volume.path().join(BESIDE));
    }
}

fn remove_now(staged: &Path) -> std::io::Result<()> {
    let remove = |path: &Path| match std::fs::symlink_metadata(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Ok(meta) if meta.is_dir() => skep_image::tree::remove_all(path),
        _ => std::fs::remove_file(path),
    };
    remove(staged).and_then(|()| remove(&parents_beside(staged)))
}

/// Removes what a restore has staged, if anything.
async fn remove(path: PathBuf) -> Result<()> {
    let removed = tokio::task::spawn_blocking(move || remove_now(&path)).await;
    let what = "remove what is left of";
    removed
        .map_err(|_| BackupFailure::Broken)?
        .map_err(|source| BackupFailure::Files { what, source })
}
