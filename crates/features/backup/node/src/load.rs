//! Turns a backup into a database on a temporary volume: restores it, loads its dump, and starts the database once more.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Component, Path};

use rustix::fs::{Mode, OFlags};
use skep_image::Progress;
use skep_restic::{Backup, DUMP_FILE};
use tokio_util::sync::CancellationToken;

use super::database::{Script, TRAILER_BYTES};
use super::restore_request::RestoreRequest;
use super::sandbox::Sandbox;
use super::template::Template;
use super::{BackupFailure, Backups, Result, Target, blocking, close};

/// One backup on its way into a volume.
pub(super) struct Restoring<'a> {
    pub request: &'a RestoreRequest,
    pub backup: &'a Backup,
    pub target: &'a Target,
    pub progress: &'a Progress,
    pub cancelled: &'a CancellationToken,
}

impl Restoring<'_> {
    /// What loads the backup's dump. A part of a backup is restored as it is, which can be the dump's file.
    pub fn load(&self) -> Option<Script> {
        let stored = self.backup.load.as_ref();
        let stored = stored.filter(|_| self.request.is_whole())?;
        Some(self.request.database.load_of(stored))
    }
}

impl Backups {
    /// Leaves the database's files in the volume `scratch`. If it has a dump or a `check`, the database is started on them.
    pub(super) async fn build(
        &self,
        job: &Restoring<'_>,
        scratch: &str,
        check: Option<&Script>,
    ) -> Result<()> {
        let (load, service) = (job.load(), job.request.service.as_ref());
        // A user's check does not know when the server is ready, but a preset that has loaded the dump does.
        let scripts = [check, load.as_ref()].into_iter().flatten();
        let Some(starter) = scripts.min_by_key(|script| !script.is_preset()) else {
            return self.restore_files(job, scratch).await;
        };
        let built = async {
            let volumes = [job.request.volume.as_str(), &job.request.choice.volume];
            let template = job
                .cancelled
                .run_until_cancelled(self.template(service, volumes));
            let template = template.await.ok_or(BackupFailure::Cancelled)??;
            self.restore_files(job, scratch).await?;
            // Between two containers a prune could remove the volume, and the second would start on a new, empty one.
            let content = self.open(scratch).await?;
            let started = async {
                if let Some(load) = &load {
                    job.progress
                        .status("Loading the dump into a temporary volume");
                    self.load_dump(&template, scratch, load).await?;
                }
                // A new container proves that the volume alone has all that the database needs.
                job.progress
                    .status("Starting the database on the restored data");
                let sandbox = Sandbox::start(&self.0.engine, &template, scratch, starter).await?;
                if let Some(check) = check {
                    sandbox.check(check).await?;
                }
                sandbox.stop().await
            };
            let started = job.cancelled.run_until_cancelled(started).await;
            close(content).await;
            started.unwrap_or(Err(BackupFailure::Cancelled))
        };
        let built = built.await;
        self.release_template(service);
        built
    }

    async fn load_dump(&self, template: &Template, scratch: &str, load: &Script) -> Result<()> {
        let data = self.scratch_path(scratch)?;
        let (folder, subpaths) = (data.clone(), template.subpaths());
        let take = move || take_dump(&folder, &subpaths).map_err(BackupFailure::files("read"));
        let (dump, tail) = blocking(take).await?;
        load.check_end(&tail).map_err(BackupFailure::Unusable)?;
        let sandbox = Sandbox::start(&self.0.engine, template, scratch, load).await?;
        sandbox.load(load, dump.into()).await?;
        sandbox.stop().await?;
        if is_empty(&data) {
            return Err(BackupFailure::Unusable(
                "the volume is empty after the dump was loaded: the database keeps its files elsewhere".to_owned(),
            ));
        }
        Ok(())
    }
}

pub(super) fn is_empty(folder: &Path) -> bool {
    std::fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_none())
}

/// Returns the dump and its end. The file loses its name, because images initialise only an empty directory.
fn take_dump(folder: &Path, subpaths: &[String]) -> std::io::Result<(File, Vec<u8>)> {
    let path = folder.join(DUMP_FILE);
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let mut dump = File::from(rustix::fs::open(&path, flags, Mode::empty())?);
    std::fs::remove_file(&path)?;
    let start = dump.metadata()?.len().saturating_sub(TRAILER_BYTES as u64);
    let mut tail = Vec::new();
    dump.seek(SeekFrom::Start(start))?;
    (&dump).take(TRAILER_BYTES as u64).read_to_end(&mut tail)?;
    dump.rewind()?;
    // Restored files could be links that lead out of the volume. They have the directories already.
    if is_empty(folder) {
        for subpath in subpaths.iter().map(Path::new) {
            if subpath
                .components()
                .all(|it| matches!(it, Component::Normal(_)))
            {
                std::fs::create_dir_all(folder.join(subpath))?;
            }
        }
    }
    Ok((dump, tail))
}
