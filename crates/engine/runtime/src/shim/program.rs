//! Protects the program that shims run from changes by containers.
//!
//! For a moment, a container's processes can see the fork of the shim that becomes one of them, and
//! through `/proc/PID/exe` the program's file on the host. It is executed from a read-only mount, so
//! neither its content nor its mode can be changed (CVE-2019-5736 and similar attacks).

use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use crate::sys::mount::read_only_mount;

/// A handle of the program, kept as long as shims may be spawned.
#[derive(Debug)]
pub(super) struct Program {
    _mount: Option<OwnedFd>,
    path: PathBuf,
}

impl Program {
    /// Seals `path` behind a read-only mount that exists nowhere but in this handle. Where that is not
    /// permitted, the path is used as it is.
    pub(super) fn seal(path: &Path) -> Self {
        match read_only_mount(path) {
            Ok(fd) => Self {
                path: format!("/proc/self/fd/{}", fd.as_raw_fd()).into(),
                _mount: Some(fd),
            },
            Err(_) => Self {
                _mount: None,
                path: path.into(),
            },
        }
    }

    /// What to execute. Valid in this process only.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}
