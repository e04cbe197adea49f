//! Stops the process that serves the image of a synchronous volume. It holds a lock on the image until it exits.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use skep_backoff::Backoff;

use crate::helper_process;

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
