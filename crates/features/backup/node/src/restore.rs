//! Restores a volume from a backup. The content is staged first, and the engine swaps it in atomically.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use skep_engine::volume::{DRIVER, RESTORED};
use skep_engine::{Filters, ListOptions};
use skep_image::Progress;
use skep_image::tree::TreeCopy;
use skep_objects::api::container::ContainerSummary;
use skep_objects::api::volume::{Volume, VolumeCreate};
use skep_objects::{ErrorKind, SET_ASIDE_LABEL};
use skep_restic::{Backup, Choice, Outcome, Task};
use skep_runtime::image_disk::sync_unless_stalled;
use tokio_util::sync::CancellationToken;

use super::load::Restoring;
use super::replicated_restore::await_replicas;
use super::restore_request::RestoreRequest;
use super::snapshot::STALL_TIMEOUT;
use super::{
    BackupFailure, Backups, Result, Target, announce, blocking, close, process, report_progress,
};

impl Backups {
    /// Restores a volume, or a part of it.
    ///
    /// # Errors
    /// There is no such backup, the volume is in use, or there is no space. Then the volume is as it was.
    pub(super) async fn restore(
        &self,
        request: &RestoreRequest,
        target: Target,
        progress: &Progress,
        cancelled: CancellationToken,
    ) -> Result<Backup> {
        let _lock = self.lock_volumes([request.volume.as_str()])?;
        let existing = match self.0.engine.volumes().inspect(&request.volume).await {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            found => Some(found?),
        };
        if let Some(volume) = &existing {
            self.check_replaceable(request, volume).await?;
        }
        let backup = cancelled.run_until_cancelled(self.choose(&request.choice, &target));
        let backup = backup.await.ok_or(BackupFailure::Cancelled)??;
        announce(progress, &format!("Restoring {}", request.volume), &backup);
        let job = Restoring {
            request,
            backup: &backup,
            target: &target,
            progress,
            cancelled: &cancelled,
        };
        match existing {
            Some(volume) => self.replace(&job, &volume).await?,
            None => self.create(&job).await?,
        }
        if request.is_rollback
            && let Err(error) = self.make_last(&request.volume, &backup, &target).await
        {
            progress.status(format!(
                "WARNING: a recovery would restore the newer data until the next backup: {error}"
            ));
        }
        self.0.engine.volumes().note_change(&request.volume);
        Ok(backup)
    }

    /// The volume gets its name last, so that no task starts on it before it has its files.
    async fn create(&self, job: &Restoring<'_>) -> Result<()> {
        let name = &job.request.volume;
        self.0.engine.volumes().refuse_name_of_swarm(name)?;
        // It gets the driver `skep` and the size limit that the backed-up one had, or its service would reject it.
        let size = job.backup.image_size.clone();
        let limit = size.clone().filter(|size| !size.is_empty());
        let like = VolumeCreate {
            driver: size.map(|_| DRIVER.to_owned()).unwrap_or_default(),
            driver_opts: limit.clone().map(|size| [("size".to_owned(), size)].into()),
            ..VolumeCreate::default()
        };
        let created = self.with_scratch(like, async |scratch| {
            self.fill(job, scratch).await?;
            self.continue_history(job, scratch).await;
            self.keep_as(scratch, name, job.request.labels.clone(), RESTORED)
                .await
        });
        created
            .await
            .map_err(|error| name_size(error, limit.as_ref()))
    }

    async fn replace(&self, job: &Restoring<'_>, volume: &Volume) -> Result<()> {
        let (name, progress) = (&volume.name, job.progress);
        let replicas = self.replicas(name).await?;
        if job.request.is_rollback && !job.request.is_set_aside {
            let aside = self.copy_aside(name, &job.backup.id).await?;
            progress.status(format!("The newer data is set aside as the volume {aside}"));
        }
        let size = volume.options.as_ref().and_then(|it| it.get("size"));
        let filled = self.fill(job, name).await;
        filled.map_err(|error| name_size(error, size))?;
        if job.request.force
            && let Err(BackupFailure::InUse { users, .. }) = self.check_unused(name).await
        {
            progress.status(format!(
                "WARNING: if {users} had a restored file open, restart it now: what it writes to that file is lost"
            ));
        }
        match replicas {
            Some(replicas) => {
                let replicated = await_replicas(self.0.engine.volumes(), &replicas.id, progress);
                job.cancelled.run_until_cancelled(replicated).await;
            }
            None => self.continue_history(job, name).await,
        }
        Ok(())
    }

    /// A volume that has all of a backup of its name is the volume that this was made of. A copy has its own identity.
    async fn continue_history(&self, job: &Restoring<'_>, volume: &str) {
        let is_same = job.backup.volume == job.request.volume && job.request.is_whole();
        if let Some(identity) = job.backup.identity.as_ref().filter(|_| is_same) {
            self.set_identity(volume, identity).await;
        }
    }

    /// Replaces the content of a volume that exists.
    async fn fill(&self, job: &Restoring<'_>, volume: &str) -> Result<()> {
        if job.load().is_none() {
            return self.restore_files(job, volume).await;
        }
        self.with_scratch(VolumeCreate::default(), async |scratch| {
            self.build(job, scratch, None).await?;
            let loaded = self.scratch_path(scratch)?;
            let stage = async |staged| blocking(move || move_content(&loaded, staged)).await;
            self.swap(job, volume, stage).await
        })
        .await
    }

    /// The same with the backup's files as they are.
    pub(super) async fn restore_files(&self, job: &Restoring<'_>, volume: &str) -> Result<()> {
        self.swap(job, volume, async |staged| self.download(job, staged).await)
            .await
    }

    /// `stage` creates and syncs the new content at the path that it gets.
    async fn swap(
        &self,
        job: &Restoring<'_>,
        volume: &str,
        stage: impl AsyncFnOnce(PathBuf) -> Result<()>,
    ) -> Result<()> {
        let (volumes, name) = (self.0.engine.volumes().clone(), volume.to_owned());
        let restore = Arc::new(blocking(move || Ok(volumes.begin_restore(&name)?)).await?);
        let mut done = stage(restore.path()).await;
        if done.is_ok() {
            let (restore, part) = (restore.clone(), job.request.part.clone());
            let force = job.request.force;
            done = blocking(move || Ok(restore.commit(&part, force)?)).await;
        }
        close(restore).await;
        done
    }

    async fn download(&self, job: &Restoring<'_>, into: PathBuf) -> Result<()> {
        let (request, progress) = (job.request, job.progress);
        let task = Task::Restore {
            choice: Choice {
                moment: job.backup.id.clone(),
                ..Choice::default()
            },
            part: request.part.clone(),
            into,
            ids: self.ids(),
        };
        let tell =
            |files, bytes| report_progress(progress, "Restoring", &request.volume, files, bytes);
        let work = self.job(job.target.clone(), task);
        let outcome = process::run(work, tell, progress, job.cancelled.clone()).await?;
        let Outcome::Restored {
            backup,
            damaged,
            companions,
        } = outcome
        else {
            return Err(BackupFailure::Broken);
        };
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
        Ok(())
    }

    /// Copies the volume to a new local one with `key` in its label, and returns its name.
    pub(super) async fn copy_aside(&self, volume: &str, key: &str) -> Result<String> {
        self.with_scratch(VolumeCreate::default(), async |scratch| {
            let (content, copy) = (self.open(volume).await?, self.scratch_path(scratch)?);
            blocking(move || {
                let copied = TreeCopy::lenient().copy_into(content.path(), &copy);
                copied.map_err(BackupFailure::files("set aside"))?;
                sync(&copy)
            })
            .await?;
            let aside = self.0.engine.volumes().aside_name(volume);
            let labels = [(SET_ASIDE_LABEL.to_owned(), key.to_owned())];
            self.keep_as(scratch, &aside, labels.into(), "").await?;
            Ok(aside)
        })
        .await
    }

    async fn check_replaceable(&self, request: &RestoreRequest, volume: &Volume) -> Result<()> {
        if request.force {
            self.check_subpaths(&volume.name, &request.part).await?;
        } else {
            self.check_unused(&volume.name).await?;
        }
        let sync = volume.options.as_ref().and_then(|it| it.get("sync"));
        if sync.is_some_and(|value| value == "strict") {
            self.check_writable(&volume.name).await?;
        }
        Ok(())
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

    pub(super) async fn check_unused(&self, volume: &str) -> Result<()> {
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

/// Creates the directory `to` with the content and the attributes of `from`. What cannot be renamed is copied.
fn move_content(from: &Path, to: PathBuf) -> Result<()> {
    let rename_all = || -> std::io::Result<()> {
        std::fs::create_dir(&to)?;
        for entry in std::fs::read_dir(from)?.collect::<Vec<_>>() {
            let entry = entry?;
            match std::fs::rename(entry.path(), to.join(entry.file_name())) {
                Err(error) if error.kind() == std::io::ErrorKind::CrossesDevices => break,
                renamed => renamed?,
            }
        }
        Ok(())
    };
    rename_all().map_err(BackupFailure::files("move"))?;
    let copied = TreeCopy::lenient().copy_into(from, &to);
    copied.map_err(BackupFailure::files("copy"))?;
    sync(&to)
}

fn sync(path: &Path) -> Result<()> {
    let synced = std::fs::File::open(path).and_then(|folder| Ok(rustix::fs::syncfs(folder)?));
    synced.map_err(BackupFailure::files("sync"))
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
