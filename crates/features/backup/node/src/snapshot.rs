//! Snapshots of volumes of the driver `skep`: copies of their images at one point in time, mounted for a backup.
//!
//! The images are copied as for replication: while they are in use, and with a short freeze for the last changes.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use rustix::fs::FallocateFlags;
use skep_blocks::send::{Live, Transfer, send};
use skep_blocks::stream::Sink;
use skep_blocks::{ImageReader, Range, Ranges, stream};
use skep_restic::{Timestamp, VolumeSnapshot};
use skep_runtime::device_mount::is_mounted;
use skep_runtime::image_disk::written::{self, Written};
use skep_runtime::image_disk::{self, Frozen, LoopDevice};
use tokio_util::sync::CancellationToken;

/// In the data root. It has a folder for each volume, with the files below.
const FOLDER: &str = "backup-snapshots";
const IMAGE: &str = "image";
const DATA: &str = "data";
/// Longer than a synchronous volume waits for a lost replica, unless it is strict.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(20);

/// A volume whose image is mounted.
#[derive(Debug)]
pub(super) struct MountedImage {
    pub volume: String,
    pub image: PathBuf,
    pub data: PathBuf,
}

/// Dropping it unmounts and removes the copies, which blocks.
#[derive(Debug)]
pub(super) struct Snapshot {
    root: PathBuf,
    pub about: VolumeSnapshot,
}

impl Snapshot {
    /// Blocks. No other snapshot of these volumes may exist.
    pub fn take(
        data_root: &Path,
        mut all: Vec<MountedImage>,
        stop: &CancellationToken,
    ) -> io::Result<Self> {
        if let Some(obstacle) = written::obstacle() {
            return Err(io::Error::other(obstacle));
        }
        // Replication freezes them in this order too.
        all.sort_by(|one, other| one.volume.cmp(&other.volume));
        let mut snapshot = Self {
            root: data_root.join(FOLDER),
            about: VolumeSnapshot {
                time: Timestamp::now(),
                volumes: all.iter().map(|it| it.volume.clone()).collect(),
            },
        };
        snapshot.about.time = snapshot.copy(&all, stop)?;
        for volume in &snapshot.about.volumes {
            let image = snapshot.root.join(volume).join(IMAGE);
            image_disk::mount(&image, &snapshot.path(volume), |_| {}).map_err(io::Error::other)?;
        }
        Ok(snapshot)
    }

    /// The files of one of its volumes.
    pub fn path(&self, volume: &str) -> PathBuf {
        self.root.join(volume).join(DATA)
    }

    /// Returns the time of the copies.
    fn copy(&self, all: &[MountedImage], stop: &CancellationToken) -> io::Result<Timestamp> {
        let (mut tracked, mut images) = (Vec::new(), Vec::new());
        for mounted in all {
            let reader = ImageReader::open(&mounted.image)?;
            tracked.push(Tracked::begin(&mounted.data, reader.size()?)?);
            let (content, dir) = (reader.content()?, self.root.join(&mounted.volume));
            remove(&dir)?;
            fs::DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(dir.join(DATA))?;
            let file = File::create_new(dir.join(IMAGE))?;
            file.set_len(reader.size()?)?;
            images.push((reader, content, Destination { file, stop }));
        }
        let needed = images.iter().map(|(_, content, _)| content.bytes()).sum();
        images
            .iter()
            .try_for_each(|(_, _, copy)| copy.check_space(needed))?;
        let parts = tracked.iter().zip(&mut images);
        let transfers = parts.map(|(live, (image, missing, sink))| Transfer {
            live,
            image,
            missing,
            sink: &*sink,
            sent: Ranges::default(),
        });
        send(&mut transfers.collect::<Vec<_>>())?;
        let time = tracked.first().and_then(|it| it.frozen_at.get());
        match all.iter().all(|it| image_disk::is_in_service(&it.data)) {
            true => Ok(time.copied().unwrap_or(self.about.time)),
            false => Err(io::Error::other("the file system was shut down")),
        }
    }
}

impl Drop for Snapshot {
    fn drop(&mut self) {
        for volume in &self.about.volumes {
            remove_or_log(&self.root.join(volume));
        }
    }
}

/// Removes the snapshots that a killed daemon has left. Blocks.
pub(super) fn remove_leftovers(data_root: &Path) {
    let entries = fs::read_dir(data_root.join(FOLDER)).into_iter().flatten();
    entries
        .flatten()
        .for_each(|entry| remove_or_log(&entry.path()));
}

fn remove_or_log(dir: &Path) {
    if let Err(error) = remove(dir) {
        tracing::warn!(path = %dir.display(), %error, "removing the snapshot of a volume failed");
    }
}

fn remove(dir: &Path) -> io::Result<()> {
    let data = dir.join(DATA);
    if is_mounted(&data)
        && let Err(error) = image_disk::unmount(&dir.join(IMAGE), &data)
        && !error.is_of_last_writes()
    {
        return Err(io::Error::other(error));
    }
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// A mounted image whose writes are tracked.
struct Tracked<'a> {
    data: &'a Path,
    size: u64,
    device: LoopDevice,
    written: Written,
    frozen_at: OnceLock<Timestamp>,
}

impl<'a> Tracked<'a> {
    /// When this returns, each write is in the image or is tracked.
    fn begin(data: &'a Path, size: u64) -> io::Result<Self> {
        // `settle` has no timeout.
        image_disk::sync_unless_stalled(data, STALL_TIMEOUT)?;
        let device = LoopDevice::under(data)?;
        let device = device.ok_or_else(|| io::Error::other("the volume is not mounted"))?;
        let written = Written::watch(device.minor()?, size)?;
        device.settle()?;
        Ok(Self {
            data,
            size,
            device,
            written,
            frozen_at: OnceLock::new(),
        })
    }
}

impl Live for Tracked<'_> {
    type Standstill = Frozen;

    fn take(&self) -> io::Result<Ranges> {
        let (taken, mut ranges) = (self.written.take(), Ranges::default());
        if taken.is_incomplete {
            return Err(io::Error::other("some written blocks were not tracked"));
        }
        for written::Range { offset, length } in taken.ranges {
            let length = length.min(self.size.saturating_sub(offset));
            ranges.add(Range { offset, length });
        }
        Ok(ranges)
    }

    fn sync(&self) -> io::Result<()> {
        image_disk::sync_unless_stalled(self.data, STALL_TIMEOUT)
    }

    fn settle(&self) -> io::Result<()> {
        self.device.settle()
    }

    fn stand_still(&self) -> io::Result<Frozen> {
        self.frozen_at.get_or_init(Timestamp::now);
        Frozen::new(self.data)
    }
}

/// The copy of an image.
struct Destination<'a> {
    file: File,
    stop: &'a CancellationToken,
}

impl Destination<'_> {
    fn check_space(&self, bytes: u64) -> io::Result<()> {
        skep_files::reserve::check(&self.file, bytes)
    }
}

impl Sink for &Destination<'_> {
    fn piece(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        if self.stop.is_cancelled() {
            return Err(io::Error::other("the backup was cancelled"));
        }
        self.check_space(data.len() as u64)?;
        if stream::is_zero(data) {
            let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
            return Ok(rustix::fs::fallocate(
                &self.file,
                flags,
                offset,
                data.len() as u64,
            )?);
        }
        self.file.write_all_at(data, offset)
    }
}
