//! Descriptors that the daemon and a shim copy from each other: [pidfd_getfd(2)](https://man7.org/linux/man-pages/man2/pidfd_getfd.2.html).

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use crate::sys::proc::take_descriptor;

/// An open file of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Descriptor {
    pid: i32,
    number: i32,
    /// The number may stand for another file by the time that it is copied.
    inode: u64,
}

impl Descriptor {
    /// Describes files of this process.
    pub fn of_all(files: &[OwnedFd]) -> io::Result<Vec<Self>> {
        let describe = |file: &OwnedFd| {
            Ok(Self {
                pid: rustix::process::getpid().as_raw_nonzero().get(),
                number: file.as_raw_fd(),
                inode: rustix::fs::fstat(file)?.st_ino,
            })
        };
        files.iter().map(describe).collect()
    }

    /// Opens the file in this process too.
    pub fn copy(&self) -> io::Result<OwnedFd> {
        let file = take_descriptor(self.pid, self.number)?;
        match rustix::fs::fstat(&file)?.st_ino == self.inode {
            true => Ok(file),
            false => Err(Errno::STALE.into()),
        }
    }
}
