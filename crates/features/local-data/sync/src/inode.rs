//! Access to the entries of a directory whose contents are not trusted.

use std::ffi::{CStr, CString};
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;

use rustix::fs::{self, FileType, Mode, OFlags, RawDir, Stat};
use rustix::io::Errno;

use crate::error::{Result, on};
use crate::wire::MAX_DEPTH;

/// Up to this many files are synced one by one. `syncfs` is faster for more, but also waits for
/// what other containers wrote, which a short last round should not.
pub const MAX_SINGLE_SYNCS: usize = 128;

/// An `O_PATH` descriptor. Its type is known before it is opened, and cannot change.
pub struct Inode {
    pub fd: File,
    pub stat: Stat,
}

impl Inode {
    pub fn find(directory: &File, name: &CStr) -> Result<Option<Inode>> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let fd = match fs::openat(directory, name, flags, Mode::empty()) {
            Err(Errno::NOENT) => return Ok(None),
            other => File::from(other.map_err(on("open"))?),
        };
        let stat = fs::fstat(&fd).map_err(on("stat"))?;
        Ok(Some(Inode { fd, stat }))
    }

    pub fn get(directory: &File, name: &CStr) -> Result<Inode> {
        Inode::find(directory, name)?
            .ok_or(Errno::NOENT)
            .map_err(on("open"))
    }

    pub fn kind(&self) -> FileType {
        FileType::from_raw_mode(self.stat.st_mode)
    }

    /// Resolves to this inode and no further, even if it is a symbolic link.
    pub fn path(&self) -> String {
        format!("/proc/self/fd/{}", self.fd.as_raw_fd())
    }

    /// Only for directories and regular files.
    pub fn open(&self, flags: OFlags) -> rustix::io::Result<File> {
        let open = |flags| fs::open(self.path(), flags | OFlags::CLOEXEC, Mode::empty());
        match open(flags | OFlags::NOATIME) {
            Err(Errno::PERM) => open(flags),
            other => other,
        }
        .map(File::from)
    }
}

pub fn open_root(path: &Path) -> Result<File> {
    let fd = fs::open(path, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty());
    fd.map(File::from).map_err(on("open"))
}

/// The names in a directory that was just opened, sorted.
pub fn list(directory: &File) -> Result<Vec<CString>> {
    let mut buffer = Vec::with_capacity(32 << 10);
    let mut entries = RawDir::new(directory, buffer.spare_capacity_mut());
    let mut names = Vec::new();
    while let Some(entry) = entries.next() {
        let entry = match entry {
            // The directory was removed.
            Err(Errno::NOENT) => break,
            other => other.map_err(on("list"))?,
        };
        if !matches!(entry.file_name().to_bytes(), b"." | b"..") {
            names.push(entry.file_name().to_owned());
        }
    }
    names.sort_unstable();
    // A name that is removed and created meanwhile can be listed twice.
    names.dedup();
    Ok(names)
}

pub fn check_depth(depth: usize) -> Result<()> {
    if depth > MAX_DEPTH {
        let reason = format!("more than {MAX_DEPTH} levels of directories");
        return Err(on("open")(io::Error::other(reason)));
    }
    Ok(())
}
