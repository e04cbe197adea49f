//! The images in a swarm backup: those that services use and no registry has. Without them a restored swarm cannot start.

use std::collections::BTreeSet;

use skep_image::{GcState, ImageError, Images, Progress, PullOptions};
use skep_objects::api::volume::VolumeCreate;
use skep_objects::reference::Reference;
use skep_restic::{Backup, DUMP_FILE, Dump, DumpWriter, NewBackup, Task};
use tokio::io::AsyncReadExt as _;
use tokio_util::sync::CancellationToken;

use super::store::made_of;
use super::{BackupFailure, Backups, Made, Result, Target, blocking, process};

/// What such a backup names as the command that loads its dump.
const LOAD: &str = "images";
const BUFFER_BYTES: usize = 256 << 10;

impl Backups {
    /// An image that no node has any more must not prevent the swarm's backup. It is named in the warning.
    pub(super) async fn store_with_images(
        &self,
        mut new: NewBackup,
        names: BTreeSet<String>,
        target: Target,
    ) -> Result<Made> {
        let images = self.0.engine.images();
        let (mut present, mut missing) = (Vec::new(), Vec::new());
        for name in names {
            match fetch(images, &name).await {
                Ok(found) => present.extend(found),
                Err(error) => {
                    tracing::warn!(image = name, %error, "swarm backup lacks an image that no node provides");
                    missing.push(name);
                }
            }
        }
        let outcome = if present.is_empty() {
            self.run_quietly(target, Task::Backup(new)).await?
        } else {
            new.dump = Some(Dump {
                load: LOAD.to_owned(),
                has_files: true,
            });
            let write = async |to: &mut DumpWriter| write_images(images, present, to).await;
            let (job, never) = (
                self.job(target, Task::Backup(new)),
                CancellationToken::new(),
            );
            process::run_with_dump(job, write, |_, _| {}, &Progress::none(), never).await?
        };
        let mut made = made_of(outcome)?;
        made.warning = (!missing.is_empty()).then(|| {
            format!(
                "the backup lacks images that no node provides: {}",
                missing.join(", ")
            )
        });
        Ok(made)
    }

    /// Loads the images of a swarm backup on this node, from which the others get them.
    ///
    /// # Errors
    /// The repository cannot be read, or the disk is full.
    pub async fn restore_images(&self, backup: &Backup, target: &Target) -> Result<()> {
        if backup.load.is_none() {
            return Ok(());
        }
        self.with_scratch(VolumeCreate::default(), async |scratch| {
            let path = self.scratch_path(scratch)?.join(DUMP_FILE);
            self.fetch_file(backup, DUMP_FILE, &path, target).await?;
            let images = self.0.engine.images().clone();
            blocking(move || {
                let archive = std::fs::File::open(path).map_err(BackupFailure::files("read"))?;
                Ok(images
                    .load_exact(std::io::BufReader::new(archive))
                    .map(drop)?)
            })
            .await
        })
        .await
    }
}

/// Gets an image to this node, and returns its name with a digest. `None` for a name that a registry has.
async fn fetch(images: &Images, name: &str) -> std::result::Result<Option<String>, ImageError> {
    let mut reference = Reference::parse(name)?.or_latest();
    if reference.digest().is_none() {
        let tag = images.newest_tag(&reference).await;
        let Some(tag) = tag.filter(|tag| tag.info.is_built) else {
            return Ok(None);
        };
        let digest = images.digest_of_tag(&reference, &tag).await?;
        reference = Reference::parse(&format!("{reference}@{digest}"))?;
    }
    let name = reference.to_string();
    if images.resolve(&name).is_err() {
        let options = PullOptions {
            gc_state: Some(GcState::Requested),
            ..PullOptions::default()
        };
        images.pull(&reference, &options, &Progress::none()).await?;
    }
    Ok(Some(name))
}

async fn write_images(images: &Images, names: Vec<String>, to: &mut DumpWriter) -> Result<()> {
    let mut archive = images.save_exact(names).await?;
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        let read = archive.read(&mut buffer).await;
        let length = read.map_err(|source| ImageError::Stream {
            what: "save",
            source,
        })?;
        // If the worker has failed, its last event has the reason.
        if length == 0 || to.write(&buffer[..length]).await.is_err() {
            return Ok(());
        }
    }
}
