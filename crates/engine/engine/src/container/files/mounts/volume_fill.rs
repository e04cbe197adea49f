//! Copies what an image has at a mount point into a new, empty volume.

use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use skep_image::layered_root::LayeredRoot;
use skep_image::tree::TreeCopy;

use super::Mounts;
use crate::container::files::rootfs::{RootView, with_root};
use crate::error::Result;
use crate::paths;
use crate::record::{MountRecord, Record};
use crate::volume::Volumes;

impl Mounts {
    /// Copies the image's content at the mount point into new, empty volumes.
    pub(in crate::container) fn fill_volumes(&self, record: &Record) -> Result<()> {
        let mut wanted = record
            .mounts
            .iter()
            .filter(|mount| mount.copy_up && mount.point.kind == "volume")
            .peekable();
        if wanted.peek().is_none() {
            return Ok(());
        }
        let lower = self.images.layers_of(&record.image_id)?;
        let layered = LayeredRoot::new(lower.clone());
        let mut targets = Vec::new();
        for mount in wanted {
            let place = layered.lookup(&mount.point.destination);
            if place.is_some_and(|path| path.is_dir()) {
                targets.extend(VolumeFill::open(&self.volumes, record, mount)?);
            }
        }
        if targets.is_empty() {
            return Ok(());
        }
        let scratch = self
            .config
            .data_root
            .join("containers")
            .join(&record.id)
            .join("rootfs");
        // The thread only borrows the targets: dropped in its mount namespace, they would stay mounted on the host.
        with_root(&RootView::ReadOnly(lower), &scratch, |root| {
            for target in &targets {
                // The image's links lead to places of the image, never to the host's.
                let place = paths::clean(&target.mount.point.destination);
                let dir = paths::open_place(root, &place)?;
                target.fill(&path_of(&dir))?;
            }
            Ok(())
        })
    }
}

/// The dot: what is looked at is the directory, not the link to it that `/proc` has.
fn path_of(dir: &OwnedFd) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}/.", dir.as_raw_fd()))
}

/// An empty volume, or an empty part of one, that is to be filled from an image.
struct VolumeFill<'a> {
    volumes: &'a Volumes,
    record: &'a Record,
    mount: &'a MountRecord,
    /// For a volume with a device, which is mounted until this is dropped.
    device: Option<OwnedFd>,
}

impl<'a> VolumeFill<'a> {
    /// Returns nothing for a volume that is not empty or that does not keep its content.
    fn open(
        volumes: &'a Volumes,
        record: &'a Record,
        mount: &'a MountRecord,
    ) -> Result<Option<Self>> {
        let name = &mount.point.name;
        if !volumes.keeps_content(name)? {
            return Ok(None);
        }
        let whole = volumes.mount(name, &record.id)?;
        let mut target = Self {
            volumes,
            record,
            mount,
            device: None,
        };
        // An invalid subpath is reported at the start.
        let Ok(part) = paths::open(&whole, &mount.subpath) else {
            return Ok(None);
        };
        if !is_empty(&path_of(&part)) {
            return Ok(None);
        }
        if volumes.has_device(name)? {
            target.device = Some(part);
        }
        Ok(Some(target))
    }

    fn fill(&self, source: &Path) -> Result<()> {
        let copy = |into: &Path| -> Result<()> {
            TreeCopy::lenient().copy_into(source, into)?;
            Ok(())
        };
        match &self.device {
            Some(dir) => copy(&path_of(dir)),
            None => {
                let volume = &self.mount.point.name;
                self.volumes.fill(volume, &self.mount.subpath, copy)
            }
        }
    }
}

impl Drop for VolumeFill<'_> {
    fn drop(&mut self) {
        // An open directory keeps the file system busy.
        self.device = None;
        self.volumes
            .unmount(&self.mount.point.name, &self.record.id);
    }
}

fn is_empty(dir: &Path) -> bool {
    std::fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_none())
}
