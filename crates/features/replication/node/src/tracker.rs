//! Mounts the primary's image so that its writes are tracked.

use std::io;
use std::path::Path;
use std::sync::Arc;

use skep_blocks::{Range, Ranges};
use skep_mirror::Mirror;
use skep_runtime::image_disk::written::Written;
use skep_runtime::image_disk::{self, LoopDevice, mirror_process};

use super::volume::Volume;

pub(super) enum Tracker {
    /// Marks a block before it is written.
    Kernel {
        device: LoopDevice,
        written: Written,
    },
    /// Of a synchronous volume. Marks a block after it is written.
    Mirror(Arc<Mirror>),
}

fn device(data: &Path) -> io::Result<LoopDevice> {
    LoopDevice::under(data)?.ok_or_else(|| io::Error::other("nothing is mounted"))
}

fn take_marks(written: &Written, size: u64) -> Option<Ranges> {
    let taken = Some(written.take()).filter(|it| !it.is_incomplete)?;
    let ranges = taken.ranges.iter().map(|it| Range {
        offset: it.offset,
        length: it.length.min(size.saturating_sub(it.offset)),
    });
    Some(ranges.collect())
}

impl Tracker {
    /// For an image that an earlier daemon has mounted.
    pub fn attach(volume: &Volume, size: u64) -> io::Result<Self> {
        if let Ok(mirror) = Mirror::find(&volume.mirror_socket()) {
            return Ok(Self::Mirror(mirror));
        }
        let device = device(&volume.place.data())?;
        let written = Written::watch(device.minor()?, size)?;
        Ok(Self::Kernel { device, written })
    }

    pub fn mount(volume: &Volume, size: u64, is_synchronous: bool) -> Result<Self, String> {
        let (image, data) = (volume.place.image(), volume.place.data());
        if is_synchronous {
            let mirror = Mirror::mount(&volume.mirror_socket(), &image, &data);
            return mirror
                .map(Self::Mirror)
                .map_err(|error| format!("cannot mount it with FUSE and direct I/O, which only the option sync=false does without: {error}"));
        }
        let mut watched = Err(io::Error::other("there is no device"));
        let mounted = image_disk::mount(&image, &data, |device| {
            watched = device.minor().and_then(|minor| Written::watch(minor, size));
        });
        mounted.map_err(|error| error.to_string())?;
        let found = watched.and_then(|written| {
            Ok(Self::Kernel {
                device: device(&data)?,
                written,
            })
        });
        found.map_err(|error| {
            let _ = image_disk::unmount(&image, &data);
            format!("cannot track written blocks: {error}")
        })
    }

    /// What was written since the last call. `None` if that is unknown.
    pub fn take(&self, size: u64) -> Option<Ranges> {
        match self {
            Self::Kernel { written, .. } => take_marks(written, size),
            Self::Mirror(mirror) => mirror.take(),
        }
    }

    /// Returns the last writes, as [`Self::take`] does.
    pub fn unmount(self, volume: &Volume, size: u64) -> Result<Option<Ranges>, String> {
        let image = volume.place.image();
        let unmount = || match image_disk::unmount(&image, &volume.place.data()) {
            Err(error) if !error.is_of_last_writes() => Err(error.to_string()),
            _ => Ok(()),
        };
        match self {
            Self::Kernel { device, written } => {
                // The kernel releases the image only when no process has the device open.
                drop(device);
                unmount().map(|()| take_marks(&written, size))
            }
            Self::Mirror(mirror) => {
                unmount()?;
                // Another mount namespace may still have the file system.
                let pause = mirror.pause();
                let written = mirror.take().filter(|_| pause.is_ok());
                mirror_process::stop(&image).map_err(|error| error.to_string())?;
                let _ = std::fs::remove_file(volume.mirror_socket());
                Ok(written)
            }
        }
    }
}
