//! A receiver's directory, held open while the sender lists its entries.

use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{self, AtFlags, FileType, Mode, OFlags, Timespec, Timestamps};
use rustix::io::Errno;

use crate::files::mode::from_go;
use crate::files::{Stat, TransferError};

#[derive(Debug)]
pub(super) struct OpenFolder {
    pub path: PathBuf,
    pub fd: OwnedFd,
    /// The existing names, sorted, and how many of them the sender's list has passed.
    pub names: Vec<OsString>,
    passed: usize,
    pub last: OsString,
    /// The sender's metadata. None for the root, which is not changed.
    pub stat: Option<Stat>,
    pub is_changed: bool,
}

impl OpenFolder {
    pub fn new(path: PathBuf, fd: OwnedFd, stat: Option<Stat>) -> std::io::Result<Self> {
        let mut names = Vec::new();
        for entry in fs::Dir::read_from(&fd)? {
            let name = entry?.file_name().to_bytes().to_vec();
            if name != b"." && name != b".." {
                names.push(OsString::from_vec(name));
            }
        }
        names.sort_unstable();
        Ok(Self {
            path,
            fd,
            names,
            passed: 0,
            last: OsString::new(),
            stat,
            is_changed: false,
        })
    }

    /// Removes an entry of any type.
    pub fn remove(&mut self, root: &Path, name: &OsStr) -> Result<(), TransferError> {
        self.is_changed = true;
        match fs::unlinkat(&self.fd, name, AtFlags::empty()) {
            Ok(()) | Err(Errno::NOENT) => return Ok(()),
            Err(Errno::ISDIR | Errno::PERM) => {}
            Err(error) => return Err(TransferError::File(self.path.join(name), error.into())),
        }
        let path = root.join(&self.path).join(name);
        std::fs::remove_dir_all(&path).map_err(TransferError::at(path))
    }

    /// Removes the existing entries that sort before `name`, the sender's next entry.
    pub fn pass(&mut self, root: &Path, name: &OsStr) -> Result<(), TransferError> {
        while let Some(own) = self.names.get_mut(self.passed) {
            if own.as_os_str() > name {
                break;
            }
            let own = std::mem::take(own);
            self.passed += 1;
            if own == name {
                break;
            }
            self.remove(root, &own)?;
        }
        Ok(())
    }

    /// Removes the remaining entries.
    pub fn pass_all(&mut self, root: &Path) -> Result<(), TransferError> {
        for at in self.passed..self.names.len() {
            let own = std::mem::take(&mut self.names[at]);
            self.remove(root, &own)?;
        }
        self.passed = self.names.len();
        Ok(())
    }

    /// Creates a symbolic link, a FIFO or a device, unless it exists.
    pub fn create_special(
        &mut self,
        root: &Path,
        name: &OsStr,
        stat: &Stat,
        own: Option<fs::Stat>,
    ) -> Result<(), TransferError> {
        let (kind, mode) = from_go(stat.mode);
        if matches!(kind, FileType::Socket | FileType::Unknown) {
            return self.remove(root, name);
        }
        if let Some(own) = own {
            let leads_to = || fs::readlinkat(&self.fd, name, Vec::new());
            let is_same = match kind {
                FileType::Symlink => {
                    leads_to().is_ok_and(|target| target.to_bytes() == stat.linkname)
                        && changed_at(&own) == stat.mod_time
                }
                _ => is_same(&own, stat),
            };
            if is_same {
                return Ok(());
            }
            self.remove(root, name)?;
        }
        self.is_changed = true;
        let make = || {
            if kind == FileType::Symlink {
                fs::symlinkat(OsStr::from_bytes(&stat.linkname), &self.fd, name)?;
            } else {
                create_node(&self.fd, name, stat)?;
                fs::chmodat(&self.fd, name, Mode::from_raw_mode(mode), AtFlags::empty())?;
            }
            fs::utimensat(&self.fd, name, &times(stat), AtFlags::SYMLINK_NOFOLLOW)
        };
        make().map_err(|error| TransferError::File(self.path.join(name), error.into()))
    }
}

/// Creates a FIFO or a device.
#[cfg(target_os = "linux")]
fn create_node(at: &OwnedFd, name: &OsStr, stat: &Stat) -> Result<(), Errno> {
    let (kind, mode) = from_go(stat.mode);
    let part = |number: i64| u32::try_from(number).unwrap_or_default();
    let device = fs::makedev(part(stat.devmajor), part(stat.devminor));
    fs::mknodat(at, name, kind, Mode::from_raw_mode(mode), device)
}

#[cfg(not(target_os = "linux"))]
fn create_node(_: &OwnedFd, _: &OsStr, _: &Stat) -> Result<(), Errno> {
    Err(Errno::NOTSUP)
}

/// Opens a folder that is not a symbolic link.
pub(super) fn open_folder(at: &OwnedFd, name: &OsStr) -> std::io::Result<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(fs::openat(at, name, flags, Mode::empty())?)
}

/// The sender's mtime.
pub(super) fn times(stat: &Stat) -> Timestamps {
    let time = Timespec {
        tv_sec: stat.mod_time.div_euclid(1_000_000_000),
        tv_nsec: stat.mod_time.rem_euclid(1_000_000_000) as _,
    };
    Timestamps {
        last_access: time,
        last_modification: time,
    }
}

/// The mtime in nanoseconds.
pub(super) fn changed_at(own: &fs::Stat) -> i64 {
    let whole = own.st_mtime.saturating_mul(1_000_000_000);
    whole.saturating_add(i64::try_from(own.st_mtime_nsec).unwrap_or_default())
}

/// Whether mode, time and device are those of the sender.
pub(super) fn is_same(own: &fs::Stat, stat: &Stat) -> bool {
    let device = |number: u32, sent: i64| i64::from(number) == sent;
    own.st_mode & 0o7777 == from_go(stat.mode).1
        && changed_at(own) == stat.mod_time
        && device(fs::major(own.st_rdev), stat.devmajor)
        && device(fs::minor(own.st_rdev), stat.devminor)
}
