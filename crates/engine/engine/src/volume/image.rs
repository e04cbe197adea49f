//! Volumes of the driver `skep`: each is a file system in an image file, which the host mounts at the volume's `_data`
//! while containers run with it.
//!
//! Without `size=` the file system is as large as the host's disk, and its image uses space only for what is written. With
//! it, the space is reserved, so that a full host does not affect the volume.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate, fstat};
use skep_lease::{DRIVER, VolumeOptions};
use skep_objects::ErrorKind;
use skep_objects::api::volume::{Volume, VolumeCreate};
use skep_runtime::device_mount::is_mounted;
use skep_runtime::image_disk::{self, ImageError};

use super::{VolumeRecord, Volumes, no_such, validate_name};
use crate::error::{EngineError, Result};

/// The image has this name until its volume has a record.
const MADE: &str = "image.made";
const ALONE: &str = "a replicated volume requires a swarm service: create it on a manager, or mount it in a service";

impl VolumeRecord {
    /// Whether the volume is a file system in an image.
    pub(super) fn is_image(&self) -> bool {
        self.driver == DRIVER
    }
}

/// Completes what a crash interrupted, and thaws a file system that was left frozen.
pub(super) fn settle(dir: &Path) -> Result<()> {
    let (made, image, data) = (dir.join(MADE), dir.join("image"), dir.join("_data"));
    if made.exists() && !image.exists() {
        std::fs::rename(&made, &image).map_err(EngineError::io("rename", &made))?;
    }
    std::fs::create_dir_all(&data).map_err(EngineError::io("create", &data))?;
    if is_mounted(&data) {
        image_disk::thaw(&data).map_err(EngineError::io("thaw", &data))?;
    }
    Ok(())
}

/// Removes the image of a volume that was never visible to users.
pub(super) fn forget_made(dir: &Path) {
    let _ = std::fs::remove_file(dir.join(MADE));
}

impl Volumes {
    pub(crate) fn image(&self, name: &str) -> PathBuf {
        self.dir(name).join("image")
    }

    /// If a volume has the driver `skep`: the others with that driver that this container has.
    #[must_use]
    pub fn images_beside(&self, name: &str, container: &str) -> Vec<String> {
        let known = self.known();
        let images = known
            .iter()
            .filter(|(_, it)| it.record.is_image() && it.users.contains(container));
        let mut names: Vec<String> = images.map(|(name, _)| name.clone()).collect();
        let is_image = names.iter().any(|it| it == name);
        names.retain(|it| is_image && it != name);
        names
    }

    /// Makes a volume, or lets the one of that name grow to the size that is asked for.
    pub(super) fn create_image(&self, request: VolumeCreate, user: Option<&str>) -> Result<Volume> {
        let name = request.name.clone();
        validate_name(&name)?;
        let given = request.driver_opts.clone().unwrap_or_default();
        let refused = |why: String| EngineError::invalid(format!("create {name}: {why}"));
        let options = VolumeOptions::parse(&given).map_err(refused)?;
        if let Some(volume) = self.create_again(&name, &given, &options, user)? {
            return Ok(volume);
        }
        if options.copies > 1 {
            return Err(refused(ALONE.to_owned()));
        }
        if let Some(place) = image_disk::stands_on(&self.0.root) {
            let text =
                format!("the driver {DRIVER} needs a local disk, but the data root is on {place}");
            return Err(refused(text));
        }
        let dir = self.dir(&name);
        let data = self.data_dir(&name);
        std::fs::create_dir_all(&data).map_err(EngineError::io("create", &data))?;
        if let Err(error) = make(&name, &dir, options.size) {
            let _ = std::fs::remove_dir_all(&dir);
            return Err(error);
        }
        let record = self.register(request, DRIVER, user)?;
        settle(&dir)?;
        Ok(self.view(&record))
    }

    /// The volume if there is one. It may get a larger size, and nothing else.
    fn create_again(
        &self,
        name: &str,
        given: &BTreeMap<String, String>,
        options: &VolumeOptions,
        user: Option<&str>,
    ) -> Result<Option<Volume>> {
        let mut known = self.known();
        let Some(entry) = known.get_mut(name) else {
            return Ok(None);
        };
        let record = entry.record.clone();
        let before = record.options.clone().unwrap_or_default();
        let before = VolumeOptions::parse(&before).map_err(EngineError::invalid)?;
        let same = VolumeOptions {
            size: before.size,
            ..options.clone()
        };
        if !record.copied.is_empty() && user.is_some() {
            // The managers have checked the options of the task's mount, and the volume's own count.
            entry.users.extend(user.map(str::to_owned));
            return Ok(Some(self.view(&record)));
        }
        if !record.copied.is_empty() && !given.is_empty() && *options != before {
            return Err(EngineError::conflict(format!(
                "a volume named \"{name}\" already exists with different options: change those of a replicated volume on a manager"
            )));
        }
        let shrinks = options
            .size
            .is_some_and(|size| before.size.is_none_or(|known| size < known));
        if !given.is_empty() && (same != before || shrinks) {
            return Err(EngineError::conflict(format!(
                "a volume named \"{name}\" already exists with different options: only its size can change, and only grow"
            )));
        }
        drop(known);
        if let Some(size) = options.size.filter(|size| before.size != Some(*size)) {
            self.grow(name, size)?;
            let mut known = self.known();
            let entry = known.get_mut(name).ok_or_else(|| no_such(name))?;
            entry.record.options = Some(given.clone());
            entry.record.save(&self.dir(name))?;
        }
        let mut known = self.known();
        let entry = known.get_mut(name).ok_or_else(|| no_such(name))?;
        entry.users.extend(user.map(str::to_owned));
        Ok(Some(self.view(&entry.record)))
    }

    /// Makes a volume larger, while containers run with it or not.
    fn grow(&self, name: &str, size: u64) -> Result<()> {
        let (image, data) = (self.image(name), self.data_dir(name));
        let (_, mounted) = self.device(name)?;
        // Prevents concurrent mounts and unmounts.
        let _users = mounted.lock();
        if !is_mounted(&data) {
            return grow_at_rest(&image, size);
        }
        reserve(&image, size)?;
        image_disk::grow(&image, &data, size).map_err(EngineError::io("grow", &image))
    }

    pub(super) fn mount_image(&self, name: &str) -> Result<()> {
        let (image, data) = (self.image(name), self.data_dir(name));
        if is_mounted(&data) {
            return Ok(());
        }
        let failed = |why: String| {
            let text = format!("error while mounting volume '{name}': {why}");
            EngineError::refused(ErrorKind::Internal, text)
        };
        let options = self
            .known()
            .get(name)
            .and_then(|it| it.record.options.clone());
        let is_sized = options.is_some_and(|it| it.contains_key("size"));
        if is_sized && let Ok(file) = image.metadata() {
            // The image may have holes where zeros were written. Without the space it is still of use.
            let _ = reserve(&image, file.len());
        }
        let mounted = image_disk::mount(&image, &data, |_| {});
        mounted.map_err(|error| failed(error.to_string()))
    }

    pub(super) fn unmount_image(&self, name: &str) {
        let (image, data) = (self.image(name), self.data_dir(name));
        if !is_mounted(&data) {
            return;
        }
        if let Err(error) = image_disk::unmount(&image, &data) {
            tracing::warn!(volume.name = %name, %error, "unmounting the image of a volume cleanly failed");
        }
    }
}

/// Makes an empty image, which [`settle`] puts in its place.
pub(super) fn make(name: &str, dir: &Path, limit: Option<u64>) -> Result<()> {
    forget_made(dir);
    let made = dir.join(MADE);
    let size = match limit {
        Some(size) => size,
        None => size_of_disk(dir)?,
    };
    image_disk::make(&made, size).map_err(|error| failed(name, &error))?;
    let reserved = limit.map_or(Ok(()), |size| reserve(&made, size));
    reserved.inspect_err(|_| forget_made(dir))
}

/// Makes an image larger that is not mounted.
pub(super) fn grow_at_rest(image: &Path, size: u64) -> Result<()> {
    reserve(image, size)?;
    let grown = image_disk::grow_at_rest(image, size);
    grown.map_err(|error| EngineError::refused(ErrorKind::Internal, error.to_string()))?;
    // resize2fs may punch holes.
    reserve(image, size)
}

/// Takes the room on the host that the image may need.
pub(super) fn reserve(image: &Path, size: u64) -> Result<()> {
    let size = size / image_disk::BLOCK * image_disk::BLOCK;
    let file = File::options().write(true).open(image);
    let file = file.map_err(EngineError::io("open", image))?;
    let allocate = || -> std::io::Result<()> {
        let used = u64::try_from(fstat(&file)?.st_blocks).unwrap_or(0) * 512;
        // An allocation that fails keeps what it has got, and leaves the host's disk full.
        skep_files::reserve::check(&file, size.saturating_sub(used))?;
        Ok(fallocate(&file, FallocateFlags::empty(), 0, size)?)
    };
    allocate().map_err(EngineError::io("reserve room for", image))
}

fn size_of_disk(dir: &Path) -> Result<u64> {
    const GIBIBYTE: u64 = 1 << 30;
    let disk = rustix::fs::statvfs(dir);
    let disk = disk.map_err(|error| EngineError::io("measure", dir)(error.into()))?;
    Ok((disk.f_blocks * disk.f_frsize / GIBIBYTE).max(1) * GIBIBYTE)
}

fn failed(name: &str, error: &ImageError) -> EngineError {
    EngineError::refused(ErrorKind::Internal, format!("create {name}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reservation_that_does_not_fit_takes_no_space() {
        let dir = tempfile::tempdir().unwrap();
        let (disk, host) = (dir.path().join("disk"), dir.path().join("host"));
        std::fs::create_dir(&host).unwrap();
        image_disk::make(&disk, 32 << 20).unwrap();
        image_disk::mount(&disk, &host, |_| {}).unwrap();
        let image = host.join("image");
        std::fs::write(&image, "").unwrap();
        let results = [8, 64].map(|megabytes| reserve(&image, megabytes << 20).is_ok());
        let length = image.metadata().unwrap().len();
        image_disk::unmount(&disk, &host).unwrap();
        assert_eq!((results, length), ([true, false], 8 << 20));
    }

    #[test]
    fn a_volume_that_cannot_be_completed_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("_data"), "").unwrap();
        assert!(settle(dir.path()).is_err());
    }
}
