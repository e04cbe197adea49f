//! Makes and mounts images, so that an image never has two file systems that write.
//!
//! A mount can live on after `umount`: any mount namespace that was made meanwhile has a copy of it. So any remaining
//! mount of the image is shut down before the next mount, which gets its own loop device.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use skep_async::Backoff;

use super::{LoopDevice, ext4, mirror_process};
use crate::device_mount;
use crate::sys::mount;

/// The size of a block, also for disks that know smaller ones: images go to other nodes.
pub const BLOCK: u64 = 4096;
/// How long the kernel may take to let go of a device after the last mount.
const RELEASE: Duration = Duration::from_millis(500);
/// The kernel would write zeros where there are some already.
const OPTIONS: &str = "noinit_itable,nodiscard";

/// The extensions of the directories at which an image is mounted for a moment.
const EMPTYING: &str = "emptying";
const ENDING: &str = "ending";
/// Images go to other nodes, so the host's `mke2fs.conf` must not add features that their kernels may lack.
const FEATURES: &str = "none,has_journal,ext_attr,resize_inode,dir_index,filetype,extent,64bit,flex_bg,sparse_super,\
                        large_file,huge_file,dir_nlink,extra_isize,metadata_csum";

#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    #[error("{0} is not on this host: install e2fsprogs")]
    NoProgram(&'static str),
    #[error("{program} {}: {says}", image.display())]
    Program {
        program: &'static str,
        image: PathBuf,
        says: String,
    },
    #[error("{doing} {}: {source}", path.display())]
    Io {
        doing: &'static str,
        path: PathBuf,
        source: io::Error,
    },
}

impl ImageError {
    /// Whether [`unmount`] succeeded but lost some writes, which leaves the image as after a power cut.
    #[must_use]
    pub fn is_of_last_writes(&self) -> bool {
        matches!(self, Self::Io { doing, .. } if *doing == LAST_WRITES)
    }
}

const LAST_WRITES: &str = "flush pending writes of";

fn failed(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> ImageError {
    let path = path.to_owned();
    move |source| ImageError::Io {
        doing,
        path,
        source,
    }
}

/// Makes a new image with an empty file system. It takes room on the host only for what is written.
///
/// # Errors
/// There is such a file, the host has no room, or no program that makes file systems.
pub fn make(image: &Path, bytes: u64) -> Result<(), ImageError> {
    // Read access to the image exposes all files in it.
    let mut options = File::options();
    options.write(true).create_new(true).mode(0o600);
    let file = options.open(image).map_err(failed("create", image))?;
    let bytes = bytes / BLOCK * BLOCK;
    file.set_len(bytes).map_err(failed("lengthen", image))?;
    let made = format(image, bytes);
    let made = made.and_then(|()| empty(image));
    made.and_then(|()| file.sync_all().map_err(failed("sync", image)))
        .inspect_err(|_| {
            let _ = std::fs::remove_file(image);
        })
}

/// Removes an empty `lost+found` directory: databases reject a non-empty directory, and a
/// non-empty volume is not populated from its image.
fn empty(image: &Path) -> Result<(), ImageError> {
    let place = image.with_extension(EMPTYING);
    std::fs::create_dir_all(&place).map_err(failed("create", &place))?;
    let emptied = mount(image, &place, |_| {}).and_then(|()| {
        let removed = match std::fs::remove_dir(place.join("lost+found")) {
            Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        };
        unmount(image, &place).and(removed.map_err(failed("empty", image)))
    });
    let _ = std::fs::remove_dir(&place);
    emptied
}

fn format(image: &Path, bytes: u64) -> Result<(), ImageError> {
    let mut words = vec!["-q", "-F", "-b", "4096", "-m", "0", "-e", "remount-ro"];
    words.extend(["-O", FEATURES]);
    // A new file is zero already.
    words.extend(["-E", "lazy_itable_init=1,lazy_journal_init=1,nodiscard"]);
    if bytes >= 1 << 30 {
        // A larger log would be copied too.
        words.extend(["-J", "size=64"]);
    }
    run("mkfs.ext4", &words, image, 0)
}

/// Makes an image larger that is not mounted, and its file system with it.
///
/// # Errors
/// The host has no room, or the programs find the file system damaged.
pub fn grow_at_rest(image: &Path, bytes: u64) -> Result<(), ImageError> {
    // Exit code 1 means that errors were corrected.
    run("e2fsck", &["-f", "-p"], image, 1)?;
    let file = File::options().write(true).open(image);
    let grown = file.and_then(|file| match file.metadata()?.len() < bytes {
        true => file.set_len(bytes),
        false => Ok(()),
    });
    grown.map_err(failed("lengthen", image))?;
    run("resize2fs", &[], image, 0)?;
    // The check has created that directory again.
    empty(image)
}

/// Whether the file system in an image is smaller than one that is made with this size.
///
/// # Errors
/// The image cannot be read.
pub fn can_grow_to(image: &Path, bytes: u64) -> io::Result<bool> {
    const SUPERBLOCK: u64 = 1024;
    const GROUP: u64 = 128 << 20;
    /// e2fsprogs leaves out a last block group that is too small for its own tables.
    const SMALLEST_GROUP: u64 = 8 << 20;
    let (file, mut low, mut high) = (File::open(image)?, [0; 4], [0; 4]);
    file.read_exact_at(&mut low, SUPERBLOCK + 0x4)?;
    file.read_exact_at(&mut high, SUPERBLOCK + 0x150)?;
    let blocks = u64::from(u32::from_le_bytes(high)) << 32 | u64::from(u32::from_le_bytes(low));
    let rest = Some(bytes % GROUP).filter(|rest| bytes > GROUP && *rest < SMALLEST_GROUP);
    Ok(blocks < (bytes - rest.unwrap_or(0)) / BLOCK)
}

/// The programs may be outside the search path of a service.
fn place_of(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let usual = ["/usr/sbin", "/sbin", "/usr/bin"].map(PathBuf::from);
    let dirs = usual.into_iter().chain(std::env::split_paths(&path));
    dirs.map(|dir| dir.join(program)).find(|it| it.exists())
}

/// Whether this host has the program that makes file systems.
///
/// # Errors
/// It has not.
pub fn can_make() -> Result<(), ImageError> {
    let found = place_of("mkfs.ext4");
    found.map(drop).ok_or(ImageError::NoProgram("mkfs.ext4"))
}

/// Runs a program of e2fsprogs on an image. `most` is the last exit code that is a success.
fn run(program: &'static str, words: &[&str], image: &Path, most: i32) -> Result<(), ImageError> {
    let ended = Command::new(place_of(program).unwrap_or_else(|| program.into()))
        .args(words)
        .arg(image)
        .stdin(Stdio::null())
        .output();
    let ended = match ended {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(ImageError::NoProgram(program));
        }
        ended => ended.map_err(failed("run a program on", image))?,
    };
    if ended.status.code().is_some_and(|code| code <= most) {
        return Ok(());
    }
    let says = String::from_utf8_lossy(&ended.stderr);
    Err(ImageError::Program {
        program,
        image: image.to_owned(),
        says: says.trim().replace('\n', ", "),
    })
}

/// Mounts an image at a directory of the host. `before` sees the device while nothing has been written to it yet.
///
/// # Errors
/// The kernel refuses a loop device, or the file system.
pub fn mount(
    image: &Path,
    target: &Path,
    before: impl FnOnce(&LoopDevice),
) -> Result<(), ImageError> {
    end_others(image)?;
    let device = LoopDevice::attach(image).map_err(failed("attach a loop device to", image))?;
    let is_reserved = image
        .metadata()
        .is_ok_and(|it| it.blocks() * 512 >= it.len());
    if is_reserved {
        // In a container, /sys may be read-only.
        let _ = device.refuse_discards();
    }
    before(&device);
    let mounted = mount::mount(device.path(), target, "ext4", 0, OPTIONS);
    mounted.map_err(failed("mount", image))
}

/// Unmounts. When this returns, nothing writes to the image any more.
///
/// # Errors
/// The kernel refuses, or cannot write what is left.
pub fn unmount(image: &Path, target: &Path) -> Result<(), ImageError> {
    let _ = ext4::thaw(target);
    let synced = ext4::sync(target).map_err(failed(LAST_WRITES, target));
    if let Ok(Some(device)) = LoopDevice::under(target) {
        device.restore_queue();
    }
    let devices = LoopDevice::all_of(image).unwrap_or_default().into_iter();
    let numbers: Vec<u32> = devices.filter_map(|it| it.minor().ok()).collect();
    device_mount::unmount(target).map_err(failed("unmount", target))?;
    let deadline = Instant::now() + RELEASE;
    let mut pauses = Backoff::polling(Duration::from_millis(1), Duration::from_millis(50));
    while Instant::now() < deadline {
        if LoopDevice::all_of(image).is_ok_and(|devices| devices.is_empty()) {
            // Another program may get the device next.
            numbers
                .into_iter()
                .for_each(super::loop_device::restore_discards);
            return synced;
        }
        std::thread::sleep(pauses.next_delay());
    }
    end_others(image)?;
    synced
}

/// Removes the brief mounts beside an image that a killed process has left. They keep its directory from being removed.
pub fn unmount_leftovers(image: &Path) {
    for place in [EMPTYING, ENDING].map(|it| image.with_extension(it)) {
        while place.exists()
            && device_mount::is_mounted(&place)
            && device_mount::unmount(&place).is_ok()
        {}
        let _ = std::fs::remove_dir(&place);
    }
}

/// Shuts down the image's file systems that are still mounted in another mount namespace. Their data was synced.
///
/// # Errors
/// The kernel refuses.
pub fn end_others(image: &Path) -> Result<(), ImageError> {
    mirror_process::stop(image).map_err(failed("stop the mirror of", image))?;
    let devices = LoopDevice::all_of(image).map_err(failed("look for devices of", image))?;
    for device in devices {
        let place = image.with_extension(ENDING);
        let attempt = || {
            std::fs::create_dir_all(&place)?;
            // This is one more mount of the same file system.
            mount::mount(device.path(), &place, "ext4", 0, OPTIONS)?;
            let ended = ext4::end_writing(&place);
            device_mount::unmount(&place)?;
            ended
        };
        let ended = attempt();
        let _ = std::fs::remove_dir(&place);
        ended.map_err(failed("unmount another mount of", image))?;
    }
    Ok(())
}
