//! Isolates and stops the process that serves the image of a synchronous volume. It holds a lock on the image until it exits.

use std::fs::{File, TryLockError};
use std::io;
use std::os::fd::AsFd as _;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::mount::{MountPropagationFlags, UnmountFlags, mount_change, unmount};
use skep_async::Backoff;

use crate::helper_process;
use crate::sys::privilege;

/// The program's first argument for this role. The second is the image.
pub const ROLE: &str = "volume-mirror";
pub const FUSE_DEVICE: &str = "/dev/fuse";
/// How long it may take to exit after SIGKILL.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether this host has FUSE.
#[must_use]
pub fn is_supported() -> bool {
    File::open(FUSE_DEVICE).is_ok()
}

/// Moves this process, which must have one thread, into an empty mount namespace. Paths resolve as before.
///
/// The last process of a namespace unmounts its file systems, before its own files are closed. A mirror would then
/// wait forever for its own answer, and so would every `sync` on the machine.
pub fn leave_mount_namespace() -> io::Result<()> {
    let root = File::open("/")?;
    let namespace = File::open("/proc/self/ns/mnt")?;
    privilege::unshare(libc::CLONE_NEWNS)?;
    // Private first, or the unmount would reach the host.
    let private = MountPropagationFlags::PRIVATE | MountPropagationFlags::REC;
    let emptied = mount_change("/", private).and_then(|()| unmount("/", UnmountFlags::DETACH));
    if emptied.is_err() {
        // As in a chroot. Copies of the mounts would keep other volumes from being unmounted.
        privilege::enter_namespaces(namespace.as_fd(), libc::CLONE_NEWNS)?;
    }
    // A root directory does not keep its namespace alive. `kill` recognises the mirror by the paths below it.
    rustix::process::fchdir(&root)?;
    Ok(rustix::process::chroot(".")?)
}

/// When this succeeds, no mirror writes to the image. All I/O on its loop device fails, also flushes that were waiting.
pub fn stop(image: &Path) -> io::Result<()> {
    // On a failed disk it cannot be opened, and a mirror cannot write to it.
    let file = match File::open(image) {
        Err(error) if error.raw_os_error() == Some(libc::EIO) => {
            kill(image);
            return Ok(());
        }
        opened => opened?,
    };
    let deadline = Instant::now() + EXIT_TIMEOUT;
    let mut pauses = Backoff::polling(Duration::from_millis(1), Duration::from_millis(200));
    while matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)) {
        if Instant::now() > deadline {
            return Err(io::Error::other("its mirror process does not exit"));
        }
        kill(image);
        std::thread::sleep(pauses.next_delay());
    }
    Ok(())
}

/// Does not wait, and does not need a working disk.
pub(super) fn kill(image: &Path) {
    let _ = helper_process::kill(ROLE, image, image);
}
