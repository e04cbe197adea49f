//! Control operations on a mounted ext4 file system.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::fs::{AtFlags, StatxAttributes, StatxFlags};
use skep_async::Backoff;

use super::loop_device::{LOOP_MAJOR, completed_writes, is_mirrored};
use super::{BLOCK, control, control_by_number};

const FIFREEZE: u32 = 0xC004_5877;
const FITHAW: u32 = 0xC004_5878;
const EXT4_IOC_RESIZE_FS: u32 = 0x4008_6610;
const EXT4_IOC_SHUTDOWN: u32 = 0x8004_587D;
/// As if the power had gone: the log is not written either.
const NO_LOG_FLUSH: u32 = 2;
/// How long a freeze waits for another one.
const FREEZE_TIMEOUT: Duration = Duration::from_secs(3);

/// The root of an image's file system. Where none is mounted, the folder is one of the host's own file system, which must
/// never be frozen or shut down.
pub(super) fn open_mounted(target: &Path) -> io::Result<File> {
    let dir = File::open(target)?;
    let stat = rustix::fs::statx(&dir, "", AtFlags::EMPTY_PATH, StatxFlags::TYPE)?;
    let is_root = stat.stx_attributes.contains(StatxAttributes::MOUNT_ROOT);
    match is_root && stat.stx_dev_major == LOOP_MAJOR {
        true => Ok(dir),
        false => Err(io::Error::other("no image is mounted there")),
    }
}

/// A frozen file system: writers block. It is thawed when this is dropped. After `kill -9` it stays frozen until
/// [`thaw`] is called.
#[derive(Debug)]
pub struct Frozen(File);

impl Frozen {
    /// Flushes all written data to disk and blocks all writers. Waits for another freeze to end, since backups and
    /// replication both take snapshots.
    ///
    /// # Errors
    /// The file system was shut down, or stays frozen.
    pub fn new(target: &Path) -> io::Result<Self> {
        let dir = open_mounted(target)?;
        let deadline = Instant::now() + FREEZE_TIMEOUT;
        let mut pauses = Backoff::polling(Duration::from_millis(1), Duration::from_millis(20));
        loop {
            match control_by_number(&dir, FIFREEZE, 0) {
                Err(error)
                    if error.raw_os_error() == Some(libc::EBUSY) && Instant::now() < deadline =>
                {
                    std::thread::sleep(pauses.next_delay());
                }
                frozen => return frozen.map(|_| Self(dir)),
            }
        }
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        let _ = control_by_number(&self.0, FITHAW, 0);
    }
}

/// Thaws a file system that was left frozen. Does nothing if it is not frozen.
///
/// # Errors
/// There is none.
pub fn thaw(target: &Path) -> io::Result<()> {
    let dir = open_mounted(target)?;
    match control_by_number(&dir, FITHAW, 0) {
        Err(error) if error.raw_os_error() != Some(libc::EINVAL) => Err(error),
        _ => Ok(()),
    }
}

/// Has all that was written go to the disk.
///
/// # Errors
/// The disk refuses it.
pub fn sync(target: &Path) -> io::Result<()> {
    Ok(rustix::fs::syncfs(open_mounted(target)?)?)
}

/// Like [`sync`], but does not wait for a synchronous volume that completes no write for `timeout`.
///
/// # Errors
/// `TimedOut` in that case. The sync continues in a thread.
pub fn sync_unless_stalled(target: &Path, timeout: Duration) -> io::Result<()> {
    let dir = open_mounted(target)?;
    let number = libc::minor(rustix::fs::fstat(&dir)?.st_dev);
    if !is_mirrored(number) {
        return sync(target);
    }
    let (done, result) = std::sync::mpsc::channel();
    std::thread::Builder::new().spawn(move || done.send(rustix::fs::syncfs(dir)))?;
    loop {
        let before = completed_writes(number);
        match result.recv_timeout(timeout) {
            Ok(synced) => return Ok(synced?),
            Err(_) if completed_writes(number) == before => {
                return Err(io::ErrorKind::TimedOut.into());
            }
            Err(_) => {}
        }
    }
}

/// Stops all writes at once, like a power cut. Processes with open files get errors. The next mount starts afresh.
///
/// # Errors
/// There is no ext4.
pub fn end_writing(target: &Path) -> io::Result<()> {
    let dir = open_mounted(target)?;
    let mut how = NO_LOG_FLUSH;
    // Thaw first: on a frozen file system, blocked processes could not exit.
    let _ = control_by_number(&dir, FITHAW, 0);
    control(&dir, EXT4_IOC_SHUTDOWN, &mut how).map(drop)
}

/// Whether the image is mounted, and [`end_writing`] was not called for it.
#[must_use]
pub fn is_in_service(target: &Path) -> bool {
    // An ext4 that was shut down fails this call before it looks for the attribute. It needs no write, unlike a sync.
    let probe = |dir| rustix::fs::fgetxattr(dir, "user.probe", &mut [0_u8; 1][..]);
    open_mounted(target).is_ok_and(|dir| probe(dir) != Err(rustix::io::Errno::IO))
}

/// Makes a mounted file system larger, while it is in use.
///
/// # Errors
/// The host has no room for a longer file, or the file system refuses the size.
pub fn grow(image: &Path, target: &Path, bytes: u64) -> io::Result<()> {
    let file = File::options().write(true).open(image)?;
    if file.metadata()?.len() < bytes {
        file.set_len(bytes)?;
    }
    if let Some(device) = super::LoopDevice::under(target)? {
        device.follow_size()?;
    }
    let mut blocks = bytes / BLOCK;
    control(&open_mounted(target)?, EXT4_IOC_RESIZE_FS, &mut blocks).map(drop)
}

/// Why images cannot be stored in this directory, if so.
#[must_use]
pub fn stands_on(dir: &Path) -> Option<&'static str> {
    const NFS: i64 = 0x6969;
    const TMPFS: i64 = 0x0102_1994;
    const CIFS: i64 = 0xFF53_4D42;
    const SMB2: i64 = 0xFE53_4D42;
    const OVERLAY: i64 = 0x794C_7630;
    match rustix::fs::statfs(dir).ok()?.f_type {
        NFS => Some("NFS"),
        TMPFS => Some("tmpfs"),
        CIFS | SMB2 => Some("a network file system"),
        OVERLAY => Some("overlayfs"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_of_the_host_is_not_taken_for_an_image() {
        let error = open_mounted(Path::new(env!("CARGO_MANIFEST_DIR"))).unwrap_err();
        assert_eq!(error.to_string(), "no image is mounted there");
    }
}
