//! Reaches files whose paths are longer than the kernel accepts. Any program in a container can make such a path.

use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};

/// Leaves room for one more name below `PATH_MAX`.
const MAX_BYTES: usize = 3800;

/// A path that system calls accept. It is valid while this exists.
pub(super) struct ShortPath {
    path: PathBuf,
    /// The folder that `path` begins with, unless that is the whole path.
    _folder: Option<OwnedFd>,
}

impl ShortPath {
    pub fn of(long: &Path) -> io::Result<Self> {
        let (mut path, mut folder) = (PathBuf::new(), None);
        for name in long {
            if path.as_os_str().len() > MAX_BYTES {
                let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
                let opened = rustix::fs::open(&path, flags, Mode::empty())?;
                path = format!("/proc/self/fd/{}", opened.as_raw_fd()).into();
                folder = Some(opened);
            }
            path.push(name);
        }
        Ok(Self {
            path,
            _folder: folder,
        })
    }
}

impl std::ops::Deref for ShortPath {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.path
    }
}
