//! Loop devices: the kernel serves a file as a disk.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use super::{BLOCK, control, control_by_number};

pub(super) const LOOP_MAJOR: u32 = 7;
const LOOP_CTL_ADD: u32 = 0x4C80;
const LOOP_CTL_REMOVE: u32 = 0x4C81;
const LOOP_CTL_GET_FREE: u32 = 0x4C82;
const LOOP_SET_STATUS64: u32 = 0x4C04;
const LOOP_GET_STATUS64: u32 = 0x4C05;
const LOOP_SET_CAPACITY: u32 = 0x4C07;
const LOOP_CONFIGURE: u32 = 0x4C0A;
/// The device is removed once it is neither mounted nor open.
const LO_FLAGS_AUTOCLEAR: u32 = 4;
/// Bypasses the host's page cache, which would cache everything twice.
const LO_FLAGS_DIRECT_IO: u32 = 16;
/// How often another process may have taken the device that was free.
const TRIES: usize = 64;
/// The settings of [`LoopDevice::shorten_queue`]: the name, the value and the kernel's default.
const SHORT_QUEUE: [(&str, &str, &str); 2] = [
    ("nr_requests", "8", "128"),
    ("max_sectors_kb", "128", "1280"),
];

/// The kernel's `struct loop_info64`.
#[repr(C)]
#[derive(Debug, Clone, Copy)]
struct Status {
    device: u64,
    inode: u64,
    rdevice: u64,
    offset: u64,
    size_limit: u64,
    number: u32,
    encryption: [u32; 2],
    flags: u32,
    /// Names and a key, of no use here.
    texts: [u64; 20],
    init: [u64; 2],
}

impl Status {
    const EMPTY: Self = Self {
        device: 0,
        inode: 0,
        rdevice: 0,
        offset: 0,
        size_limit: 0,
        number: 0,
        encryption: [0; 2],
        flags: 0,
        texts: [0; 20],
        init: [0; 2],
    };
}

#[repr(C)]
#[derive(Debug)]
struct Config {
    file: u32,
    block_size: u32,
    info: Status,
    reserved: [u64; 8],
}

/// A loop device that has a file. It stays as long as this, or something mounted of it.
#[derive(Debug)]
pub struct LoopDevice {
    path: PathBuf,
    file: File,
}

impl LoopDevice {
    /// Puts a free device in front of a file.
    ///
    /// # Errors
    /// The kernel has no loop devices, or no free one.
    pub(super) fn attach(image: &Path) -> io::Result<Self> {
        let image = OpenOptions::new().read(true).write(true).open(image)?;
        let manager = loop_control()?;
        let block_size = u32::try_from(BLOCK).expect("a block is small");
        let mut last = io::Error::from(io::ErrorKind::ResourceBusy);
        for _ in 0..TRIES {
            let number = control_by_number(&manager, LOOP_CTL_GET_FREE, 0)?;
            // Its last user may have been killed.
            restore_discards(number.cast_unsigned());
            let device = match Self::open(number.cast_unsigned()) {
                Ok(device) => device,
                Err(error) => {
                    last = error;
                    continue;
                }
            };
            let mut config = Config {
                file: image.as_raw_fd().cast_unsigned(),
                block_size,
                info: Status {
                    flags: LO_FLAGS_AUTOCLEAR | LO_FLAGS_DIRECT_IO,
                    ..Status::EMPTY
                },
                reserved: [0; 8],
            };
            // Configured by a reader, the device would be read-only.
            let writer = OpenOptions::new().write(true).open(&device.path);
            match writer.and_then(|writer| control(&writer, LOOP_CONFIGURE, &mut config)) {
                Ok(_) => {
                    device.restore_queue();
                    return Ok(device);
                }
                Err(error) if matches!(error.raw_os_error(), Some(libc::EBUSY | libc::ENXIO)) => {
                    last = error
                }
                Err(error) => return Err(error),
            }
        }
        Err(last)
    }

    fn open(number: u32) -> io::Result<Self> {
        let path = PathBuf::from(format!("/dev/loop{number}"));
        // Some kernels do not mount a device that is open for writing, nor open a mounted one so.
        let file = File::open(&path)?;
        match file.metadata()?.file_type().is_block_device() {
            true => Ok(Self { path, file }),
            false => Err(io::ErrorKind::NotFound.into()),
        }
    }

    /// The device of what is mounted at `target`; none if that is no loop device.
    ///
    /// # Errors
    /// It cannot be opened.
    pub fn under(target: &Path) -> io::Result<Option<Self>> {
        let device = std::fs::metadata(target)?.dev();
        match libc::major(device) == LOOP_MAJOR {
            true => Self::open(libc::minor(device)).map(Some),
            false => Ok(None),
        }
    }

    /// All devices that have this file.
    pub(super) fn all_of(image: &Path) -> io::Result<Vec<Self>> {
        let image = std::fs::metadata(image)?;
        let mut found = Vec::new();
        for entry in std::fs::read_dir("/sys/block")?.flatten() {
            let name = entry.file_name();
            let number = name.to_str().and_then(|name| name.strip_prefix("loop"));
            let Some(number) = number.and_then(|number| number.parse().ok()) else {
                continue;
            };
            // Only those in use have it. Opening another one would do no harm, but take time.
            if !entry.path().join("loop/backing_file").exists() {
                continue;
            }
            // Opening it may wait for a replica.
            if is_mirrored(number) {
                continue;
            }
            let Ok(device) = Self::open(number) else {
                continue;
            };
            let mut status = Status::EMPTY;
            let known = control(&device.file, LOOP_GET_STATUS64, &mut status).is_ok();
            if known && (status.device, status.inode) == (huge(image.dev()), image.ino()) {
                found.push(device);
            }
        }
        Ok(found)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The minor number; the major one is that of all loop devices.
    ///
    /// # Errors
    /// The device is gone.
    pub fn minor(&self) -> io::Result<u32> {
        Ok(libc::minor(self.file.metadata()?.rdev()))
    }

    /// Returns when all writes that were under way are in the file. Setting the status, here to what it is,
    /// waits for them.
    ///
    /// # Errors
    /// The device has no file any more.
    pub fn settle(&self) -> io::Result<()> {
        let mut status = Status::EMPTY;
        control(&self.file, LOOP_GET_STATUS64, &mut status)?;
        control(&self.file, LOOP_SET_STATUS64, &mut status).map(drop)
    }

    /// Keeps discards, as by `fstrim`, from freeing the file's space, until [`restore_discards`].
    pub(super) fn refuse_discards(&self) -> io::Result<()> {
        std::fs::write(queue_file(self.minor()?, "discard_max_bytes"), "0")
    }

    /// Limits the queued requests to 1 MiB. They are served in order, so by default a commit may wait behind 160 MiB.
    ///
    /// # Errors
    /// `/sys` is read-only.
    pub fn shorten_queue(&self) -> io::Result<()> {
        let number = self.minor()?;
        SHORT_QUEUE
            .iter()
            .try_for_each(|(name, value, _)| std::fs::write(queue_file(number, name), value))
    }

    /// The kernel would keep a short queue for the device's next file.
    pub(super) fn restore_queue(&self) {
        let Ok(number) = self.minor() else { return };
        for (name, value, default) in SHORT_QUEUE {
            let path = queue_file(number, name);
            if std::fs::read_to_string(&path).is_ok_and(|it| it.trim() == value) {
                let _ = std::fs::write(path, default);
            }
        }
    }

    /// Makes the device as long as its file.
    pub(super) fn follow_size(&self) -> io::Result<()> {
        control_by_number(&self.file, LOOP_SET_CAPACITY, 0).map(drop)
    }
}

fn loop_control() -> io::Result<File> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .open("/dev/loop-control")
}

/// Whether the device is that of a synchronous volume, whose file is the root of a detached mount.
pub(super) fn is_mirrored(number: u32) -> bool {
    std::fs::read(format!("/sys/block/loop{number}/loop/backing_file")).is_ok_and(|it| it == b"/\n")
}

/// How many write requests the device has completed.
pub(super) fn completed_writes(number: u32) -> Option<u64> {
    let counters = std::fs::read_to_string(format!("/sys/block/loop{number}/stat")).ok()?;
    counters.split_whitespace().nth(4)?.parse().ok()
}

fn queue_file(number: u32, name: &str) -> String {
    format!("/sys/block/loop{number}/queue/{name}")
}

/// Replaces an unused device that refuses discards. Newer kernels keep that setting for the next file, and accept no other
/// limit after 0. The kernel does not remove a device that is open or has a file.
pub(super) fn restore_discards(number: u32) {
    let is_zero = |name| std::fs::read(queue_file(number, name)).is_ok_and(|it| it == b"0\n");
    if is_zero("discard_max_bytes")
        && !is_zero("discard_max_hw_bytes")
        && let Ok(manager) = loop_control()
        && control_by_number(&manager, LOOP_CTL_REMOVE, number.cast_signed()).is_ok()
    {
        let _ = control_by_number(&manager, LOOP_CTL_ADD, number.cast_signed());
    }
}

/// A device's number as loop devices tell it: the kernel's long form.
fn huge(device: u64) -> u64 {
    let (major, minor) = (
        u64::from(libc::major(device)),
        u64::from(libc::minor(device)),
    );
    (minor & 0xff) | (major << 8) | ((minor & !0xff) << 12)
}
