//! Turns a backup into a database on a temporary volume: restores it, loads its dump, and starts the database once more.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use skep_image::Progress;
use skep_objects::api::container::MountPoint;
use skep_restic::{Backup, DUMP_FILE};
use tokio_util::sync::CancellationToken;

use super::database::{Script, TRAILER_BYTES};
use super::restore_request::RestoreRequest;
use super::sandbox::Sandbox;
use super::template::Template;
use super::usage::Usage;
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
                sandbox.stop().await?;
                sandbox.remove().await;
                Ok(())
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
        let mut volumes = sandbox.mounts().await?;
        volumes.retain(|mount| mount.kind == "volume" && mount.rw);
        let before = measure(&volumes, scratch, &data).await?;
        sandbox.load(load, dump.into()).await?;
        // Some databases write their files only now.
        sandbox.stop().await?;
        let after = measure(&volumes, scratch, &data).await?;
        sandbox.remove().await;
        let changed = volumes.iter().zip(before.iter().zip(&after));
        let changed = changed.filter(|(_, (before, after))| before != after);
        let changed = Vec::from_iter(changed.map(|(mount, _)| mount.destination.as_str()));
        let own = volumes.iter().filter(|mount| mount.name == scratch);
        let own = Vec::from_iter(own.map(|mount| mount.destination.as_str()));
        check_landing(&own, &changed).map_err(BackupFailure::Unusable)
    }
}

/// `data` is the directory of the volume `scratch`.
async fn measure(volumes: &[MountPoint], scratch: &str, data: &Path) -> Result<Vec<Usage>> {
    let directory = |mount: &MountPoint| {
        if mount.name == scratch {
            data.to_owned()
        } else {
            PathBuf::from(&mount.source)
        }
    };
    let directories = Vec::from_iter(volumes.iter().map(directory));
    blocking(move || Ok(directories.iter().map(|path| Usage::of(path)).collect())).await
}

/// Only the volume is kept of the temporary container, so the load must have changed it, and no mount within it. `own` are
/// its paths in the container, and `changed` those of all volumes that the load has written to.
fn check_landing(own: &[&str], changed: &[&str]) -> std::result::Result<(), String> {
    let is_own = |path: &&str| own.contains(path);
    let is_within = |path: &&str| own.iter().any(|own| Path::new(path).starts_with(own));
    let has_landed = changed.iter().any(is_own);
    let mut others = changed.iter().copied().filter(|path| !is_own(path));
    let at = own.join(", ");
    match others.find(|path| !has_landed || is_within(path)) {
        Some(other) => Err(format!(
            "the dump was loaded into the mount {other}, which is not the volume at {at}: the database must keep all its \
             files in the volume, so mount that at {other}"
        )),
        None if has_landed => Ok(()),
        None => Err(format!(
            "loading the dump has not changed the volume at {at}: the database keeps its files elsewhere"
        )),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_has_to_change_the_volume_and_no_mount_within_it() {
        let check = |changed: &[&str]| check_landing(&["/db"], changed);
        assert_eq!(check(&["/db"]), Ok(()));
        assert_eq!(check(&["/db", "/db-logs"]), Ok(()));
        for (changed, named) in [
            (&["/db/data"][..], "the mount /db/data"),
            (&["/db", "/db/wal"], "the mount /db/wal"),
            (&["/other"], "the mount /other"),
            (&[], "the volume at /db"),
        ] {
            assert!(check(changed).unwrap_err().contains(named), "{changed:?}");
        }
    }
}
