//! The socket over which another OCI runtime sends the master end of a container's terminal.

use std::fs;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use crate::sys::socket;

pub(super) struct ConsoleSocket {
    listener: UnixListener,
    path: PathBuf,
    /// By a descriptor that the runtime inherits: the address of a socket is short.
    pub path_for_child: PathBuf,
    _dir: OwnedFd,
}

impl ConsoleSocket {
    pub(super) fn listen(dir: &Path) -> std::io::Result<Self> {
        // Without close-on-exec.
        let fd = rustix::fs::open(dir, OFlags::PATH | OFlags::DIRECTORY, Mode::empty())?;
        let path = dir.join("console.sock");
        let _ = fs::remove_file(&path);
        let path_for_child =
            PathBuf::from(format!("/proc/self/fd/{}/console.sock", fd.as_raw_fd()));
        let listener = UnixListener::bind(&path_for_child)?;
        Ok(Self {
            listener,
            path,
            path_for_child,
            _dir: fd,
        })
    }

    pub(super) fn receive(&self) -> std::io::Result<OwnedFd> {
        let (stream, _) = self.listener.accept()?;
        let (_, fd) = socket::receive(stream.as_fd(), &mut [0; 4096])?;
        fd.ok_or_else(|| std::io::Error::from_raw_os_error(libc::EBADMSG))
    }
}

impl Drop for ConsoleSocket {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}
