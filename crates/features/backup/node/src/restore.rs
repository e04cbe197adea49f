//! Restores a volume from a backup. The worker stages the files, and the engine swaps them in atomically.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use skep_engine::volume::DRIVER;
use skep_engine::{EngineError, Filters, ListOptions};
use skep_image::Progress;
use skep_objects::ErrorKind;
use skep_objects::api::container::ContainerSummary;
use skep_objects::api::volume::VolumeCreate;
use skep_restic::{Backup, Choice, Outcome, Task};
use skep_runtime::image_disk::sync_unless_stalled;
use tokio_util::sync::CancellationToken;

use super::replicated_restore::await_replicas;
use super::snapshot::STALL_TIMEOUT;
use super::{BackupFailure, Backups, Result, Target, close, process, report_progress};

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
        // A task that waits for this volume must not start on it before it has its files.
        let _incomplete = is_new.then(|| volumes.mark_incomplete(volume));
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
        volumes.note_change(volume);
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
        let (volumes, name) = (self.0.engine.volumes(), &request.choice.volume);
        let found = volumes.inspect(name).await;
        // After a move, this host's own backups are from before the volume was elsewhere.
        let has_arrived =
            found.as_ref().is_ok_and(|it| it.scope == "local") && volumes.origin(name).is_some();
        Ok(Choice {
            was_elsewhere: has_arrived || found.is_err_and(|it| it.kind() == ErrorKind::NotFound),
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
        if request.force {
            self.check_subpaths(volume, &request.part).await?;
        } else {
            self.check_unused(volume).await?;
        }
        let shown = self.0.engine.volumes().inspect(volume).await?;
        if shown
            .options
            .iter()
            .flatten()
            .any(|(key, value)| key == "sync" && value == "strict")
        {
            self.check_writable(volume).await?;
        }
        let (volumes, replicas) = (self.0.engine.volumes(), self.replicas(volume).await?);
        let (own, name) = (volumes.clone(), volume.clone());
        let restore = Arc::new(blocking(move || own.begin_restore(&name)).await?);
        let done = async {
            let (path, stop) = (restore.path(), cancelled.clone());
            let (backup, local_id) = self.stage(request, target, &path, progress, stop).await?;
            let (restore, part, force) = (restore.clone(), request.part.clone(), request.force);
            blocking(move || restore.commit(&part, force)).await?;
            self.continue_history(request, &shown.created_at, local_id);
            Ok(backup)
        };
        let done: Result<Backup> = done.await;
        close(restore).await;
        if done.is_ok()
            && request.force
            && let Err(BackupFailure::InUse { users, .. }) = self.check_unused(volume).await
        {
            progress.status(format!(
                "WARNING: if {users} had a restored file open, restart it now: what it writes to that file is lost"
            ));
        }
        if let Some(replicas) = replicas.filter(|_| done.is_ok()) {
            let replicated = await_replicas(volumes, &replicas.id, progress);
            cancelled.run_until_cancelled(replicated).await;
        }
        let size = shown.options.as_ref().and_then(|it| it.get("size"));
        done.map_err(|error| name_size(error, size))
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

    /// Refuses a volume whose writes wait for a replica.
    async fn check_writable(&self, volume: &str) -> Result<()> {
        let content = self.open(volume).await?;
        match blocking(move || Ok(sync_unless_stalled(content.path(), STALL_TIMEOUT))).await? {
            Err(error) if error.kind() == std::io::ErrorKind::TimedOut => {
                Err(BackupFailure::Stalled)
            }
            _ => Ok(()),
        }
    }

    /// Refuses a volume that running containers have.
    async fn running_users(&self, volume: &str) -> Result<Vec<ContainerSummary>> {
        let options = ListOptions {
            filters: Filters::default().with("volume", volume),
            ..ListOptions::default()
        };
        Ok(self.0.engine.list(&options).await?)
    }

    /// A restore replaces directories, so a container that has mounted one would be left with the deleted one.
    async fn check_subpaths(&self, volume: &str, part: &Path) -> Result<()> {
        for user in self.running_users(volume).await? {
            // It may have been removed meanwhile.
            let Ok(container) = self.0.engine.inspect(&user.id, false).await else {
                continue;
            };
            let mounts = container.host_config.mounts.into_iter().flatten();
            let own = mounts.filter(|mount| mount.source == volume);
            let mut subpaths = own.filter_map(|mount| Some(mount.volume_options?.subpath));
            if let Some(subpath) =
                subpaths.find(|path| !path.is_empty() && Path::new(path).starts_with(part))
            {
                return Err(BackupFailure::SubpathInUse {
                    volume: volume.to_owned(),
                    subpath,
                    user: container.name.trim_start_matches('/').to_owned(),
                });
            }
        }
        Ok(())
    }

    async fn check_unused(&self, volume: &str) -> Result<()> {
        let users = self.running_users(volume).await?;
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

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> std::result::Result<T, EngineError> + Send + 'static,
) -> Result<T> {
    let done = skep_async::spawn_blocking(work).await;
    Ok(done.map_err(|_| BackupFailure::Broken)??)
}

/// Says what to change if a volume with a size limit is full.
fn name_size(mut error: BackupFailure, size: Option<&String>) -> BackupFailure {
    if let (BackupFailure::Job { message, .. }, Some(size)) = (&mut error, size)
        && message.ends_with(&rustix::io::Errno::NOSPC.to_string())
    {
        *message = format!(
            "{message}: the volume needs space for its files and the restored ones: raise its option `size`, which is {size}"
        );
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backups_leave_out_the_staging_directories_of_the_engine() {
        assert_eq!(
            skep_restic::RESERVED_NAMES,
            skep_engine::volume::RESTORE_DIRECTORIES
        );
    }

    #[test]
    fn a_full_volume_names_its_size() {
        let full = skep_files::FileError::on("write", "file")(rustix::io::Errno::NOSPC);
        let (kind, message) = (skep_restic::FailureKind::Internal, full.to_string());
        let error = name_size(BackupFailure::Job { kind, message }, Some(&"1g".to_owned()));
        assert!(
            error.to_string().ends_with("`size`, which is 1g"),
            "{error}"
        );
    }
}
