//! New content for a replicated volume, or for the local volume that replaces it: copied from a source in passes, and
//! swapped in when the source is unused.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use skep_lease::messages::VolumeAssignment;
use skep_runtime::image_disk;
use tokio_util::sync::CancellationToken;

use super::mirror::Mirror;
use super::swap::{self, Swap};
use super::{Entry, ReplicatedVolume, VolumeRecord, image, no_such};
use crate::error::{EngineError, Result};

/// The user that keeps the volume, and with it the staged content, from being removed.
const USER: &str = "staging";

/// Staged content. Dropping it discards that, and blocks.
#[derive(Debug)]
pub struct Staging {
    volume: ReplicatedVolume,
    dir: PathBuf,
    mirror: Mirror,
    /// Set once the journal is on disk.
    swap: Option<Swap>,
}

impl ReplicatedVolume {
    /// Begins an empty directory for a local volume. The host must have a volume of this name.
    ///
    /// # Errors
    /// It has none, or the disk fails.
    pub fn stage_directory(&self) -> Result<Staging> {
        self.volumes.device(&self.name)?;
        swap::settle(&self.dir())?;
        self.volumes.hold(&self.name, USER);
        let staging = Staging {
            volume: self.clone(),
            dir: swap::staging_dir(&self.dir()),
            mirror: Mirror::default(),
            swap: None,
        };
        let data = staging.data();
        std::fs::create_dir_all(&data).map_err(EngineError::io("create", &data))?;
        Ok(staging)
    }

    /// The same with an empty image. Without a size it is as large as the present one, which replicas have too.
    ///
    /// # Errors
    /// Also: the host has no space.
    pub fn stage_image(&self, size: Option<u64>) -> Result<Staging> {
        let staging = self.stage_directory()?;
        let image = staging.dir.join("image");
        let present = self.image().metadata().ok().filter(|_| self.is_placed());
        match present.filter(|_| size.is_none()) {
            Some(present) => image_disk::make(&image, present.len()),
            None => {
                image::make(&self.name, &staging.dir, size)?;
                image::settle(&staging.dir)?;
                Ok(())
            }
        }
        .and_then(|()| image_disk::mount(&image, &staging.data(), |_| {}))
        .map_err(|error| EngineError::io("stage", &image)(io::Error::other(error)))?;
        Ok(staging)
    }

    /// Whether this conversion has produced the host's volume of this name.
    #[must_use]
    pub fn is_result_of(&self, conversion: &str) -> bool {
        self.volumes.origin(&self.name).as_deref() == Some(conversion)
    }

    /// Renames the host's local volume of this name, and puts this volume's record in its place.
    ///
    /// # Errors
    /// Containers run with it, or the disk fails.
    pub fn displace_local(&self, assignment: &VolumeAssignment) -> Result<()> {
        let record = self.record(assignment);
        let mut staging = self.stage_directory()?;
        match staging.swap_if_unused(&self.name, record, |_| Ok(()))? {
            true => Ok(()),
            false => Err(EngineError::conflict(
                "it has a local volume with this name, which is in use",
            )),
        }
    }
}

impl Staging {
    fn data(&self) -> PathBuf {
        self.dir.join("_data")
    }

    /// Copies what has changed in a source that may be in use.
    ///
    /// # Errors
    /// The files do not fit, a disk fails, or `stop` is cancelled.
    pub fn copy(&mut self, source: &Path, stop: &CancellationToken) -> Result<()> {
        let copied = self.mirror.pass((source, &self.data()), true, stop);
        copied.map_err(|error| self.copy_failed(source, error))
    }

    fn copy_failed(&self, source: &Path, mut error: io::Error) -> EngineError {
        if error.kind() == io::ErrorKind::StorageFull
            && let Ok(image) = self.dir.join("image").metadata()
        {
            let (name, mebibytes) = (&self.volume.name, image.len() >> 20);
            let text = format!(
                "{error}: volume {name} is limited to {mebibytes} MiB: raise its option `size`"
            );
            error = io::Error::new(error.kind(), text);
        }
        EngineError::io("copy the files of", source)(error)
    }

    /// Copies the last changes of the volume `source`, and swaps the content. Returns false while the source is in
    /// use. The replicated volume's image must not be mounted.
    ///
    /// # Errors
    /// As [`Self::copy`]. Unless [`Self::is_swapping`], the volume is unchanged.
    pub fn finish(
        &mut self,
        source: &str,
        assignment: &VolumeAssignment,
        stop: &CancellationToken,
    ) -> Result<bool> {
        let mut record = self.volume.record(assignment);
        let conversion = assignment.replica_set.conversion.as_ref();
        record.conversion = conversion.map(|it| it.id.clone()).unwrap_or_default();
        if !self.dir.join("image").exists() {
            (record.driver, record.copied, record.options) = Default::default();
        }
        let volumes = self.volume.volumes.clone();
        self.swap_if_unused(source, record, |staging| {
            if volumes.is_image(source) {
                volumes.mount_image(source)?;
            }
            let (from, to) = (volumes.data_dir(source), staging.data());
            let copied = staging.mirror.pass((&from, &to), false, stop);
            let unmounted = swap::unmount(&volumes.dir(source));
            copied.map_err(|error| staging.copy_failed(&from, error))?;
            unmounted.and_then(|()| swap::unmount(&staging.dir))
        })
    }

    /// Whether the swap has begun, so that [`Self::finish`] has to be repeated until it succeeds.
    #[must_use]
    pub fn is_swapping(&self) -> bool {
        self.swap.is_some()
    }

    /// No container starts with `source` from the check until the end.
    fn swap_if_unused(
        &mut self,
        source: &str,
        record: VolumeRecord,
        prepare: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<bool> {
        let volume = self.volume.clone();
        let (volumes, name, dir) = (&volume.volumes, &volume.name, volume.dir());
        volumes.in_turn(name, || {
            let (device, mounted) = volumes.device(source)?;
            if device.is_some() || volumes.plugin_mounts(source)?.is_some() {
                let text = format!("the files of volume {source} are not on this host's disk");
                return Err(EngineError::conflict(text));
            }
            let users = mounted.lock();
            if !users.is_empty() {
                return Ok(false);
            }
            let swap = match self.swap.clone() {
                Some(swap) => swap,
                None => {
                    prepare(self)?;
                    let aside = volume.record_for_old_content();
                    let swap = Swap { aside, record };
                    swap.begin(&dir)?;
                    self.swap.insert(swap).clone()
                }
            };
            swap::settle(&dir)?;
            let mut known = volumes.known();
            known.get_mut(name).ok_or_else(|| no_such(name))?.record = swap.record;
            let aside = swap.aside.map(|it| (it.name.clone(), Entry::of(it)));
            let created = [Some(name.clone()), aside.as_ref().map(|it| it.0.clone())];
            known.extend(aside);
            drop(known);
            for name in created.iter().flatten() {
                volumes.event("create", name, BTreeMap::new());
            }
            Ok(true)
        })
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        let volume = &self.volume;
        if !self.is_swapping()
            && let Err(error) = swap::settle(&volume.dir())
        {
            tracing::warn!(volume.name = %volume.name, %error, "removing the staged content of a volume failed");
        }
        volume.volumes.release(&volume.name, USER);
    }
}
