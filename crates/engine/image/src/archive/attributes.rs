//! Owner, mode, times and extended attributes of a file, read from one and set on another.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::fs::{self as rfs, AtFlags, FileType, Gid, Mode, Timestamps, Uid, XattrFlags};
use rustix::io::Errno;

use super::{Entry, OVERLAY_XATTRS, OwnerMap};

/// The ACL that what is made in a directory begins with.
const DEFAULT_ACL: &str = "system.posix_acl_default";

/// What an entry says of its file, apart from its kind.
pub(super) struct Attributes {
    mode: Mode,
    uid: Uid,
    gid: Gid,
    xattrs: Vec<(String, Vec<u8>)>,
    pub late: DeferredAttributes,
}

/// What a directory gets only after all its content is written.
pub(super) struct DeferredAttributes {
    pub times: Timestamps,
    default_acl: Option<Vec<u8>>,
}

impl Attributes {
    pub fn of(
        entry: &Entry,
        owner: Option<(u32, u32)>,
        owners: Option<&OwnerMap>,
    ) -> io::Result<Self> {
        let number = |value: u64, what: &str| {
            let why = || format!("{what} {value} is out of range");
            u32::try_from(value).map_err(|_| io::Error::new(io::ErrorKind::InvalidData, why()))
        };
        let (uid, gid) = match owner {
            Some(owner) => owner,
            None => (number(entry.uid, "owner")?, number(entry.gid, "group")?),
        };
        let (uid, gid) = match owners {
            Some(owners) => owners.outward((uid, gid))?,
            None => (uid, gid),
        };
        let is_wanted = |name: &str| !OVERLAY_XATTRS.iter().any(|own| name.starts_with(own));
        let mut xattrs = entry.xattrs.clone();
        xattrs.retain(|(name, _)| is_wanted(name));
        let default = xattrs.iter().position(|(name, _)| name == DEFAULT_ACL);
        Ok(Self {
            mode: Mode::from_raw_mode(entry.mode & 0o7777),
            uid: Uid::from_raw(uid),
            gid: Gid::from_raw(gid),
            late: DeferredAttributes {
                times: Timestamps {
                    last_access: entry.mtime,
                    last_modification: entry.mtime,
                },
                default_acl: default.map(|at| xattrs.remove(at).1),
            },
            xattrs,
        })
    }

    /// Sets all attributes of an open file or directory, except those that are set last.
    pub fn set_open(&self, file: &OwnedFd) -> io::Result<()> {
        // The owner is set first, because a change of owner clears the setuid bits and the
        // capabilities.
        rfs::fchown(file, Some(self.uid), Some(self.gid))?;
        rfs::fchmod(file, self.mode)?;
        for (name, value) in &self.xattrs {
            taken(rfs::fsetxattr(
                file,
                name.as_str(),
                value,
                XattrFlags::empty(),
            ))?;
        }
        Ok(())
    }

    /// Sets the attributes by name, for files that must not be opened. The times of a directory are set
    /// later.
    pub fn set(&self, dir: &OwnedFd, name: &Path, kind: FileType) -> io::Result<()> {
        if kind.is_dir() {
            let flags = rfs::OFlags::DIRECTORY | rfs::OFlags::NOFOLLOW | rfs::OFlags::CLOEXEC;
            return self.set_open(&rfs::openat(dir, name, flags, Mode::empty())?);
        }
        let flags = AtFlags::SYMLINK_NOFOLLOW;
        rfs::chownat(dir, name, Some(self.uid), Some(self.gid), flags)?;
        if !kind.is_symlink() {
            rfs::chmodat(dir, name, self.mode, AtFlags::empty())?;
        }
        for (xattr, value) in &self.xattrs {
            // Opening a device can have an effect. Access through its name in /proc has none.
            let place = format!("/proc/self/fd/{}/", dir.as_raw_fd());
            let place = [place.as_bytes(), name.as_os_str().as_bytes()].concat();
            taken(rfs::lsetxattr(
                place.as_slice(),
                xattr.as_str(),
                value,
                XattrFlags::empty(),
            ))?;
        }
        Ok(rfs::utimensat(dir, name, &self.late.times, flags)?)
    }

    /// Sets the attributes of a hard link's entry, if they give the file another owner or mode. Otherwise it is left alone:
    /// `chown` always clears capabilities, which such an entry rarely repeats.
    pub fn set_on_hard_link(&self, dir: &OwnedFd, name: &Path) -> io::Result<()> {
        let stat = rfs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW)?;
        let has_owner = stat.st_uid == self.uid.as_raw() && stat.st_gid == self.gid.as_raw();
        if has_owner && stat.st_mode & 0o7777 == self.mode.bits() {
            return Ok(());
        }
        self.set(dir, name, FileType::from_raw_mode(stat.st_mode))
    }
}

impl DeferredAttributes {
    pub fn set(&self, dir: &OwnedFd) -> io::Result<()> {
        if let Some(acl) = &self.default_acl {
            taken(rfs::fsetxattr(dir, DEFAULT_ACL, acl, XattrFlags::empty()))?;
        }
        Ok(rfs::futimens(dir, &self.times)?)
    }
}

/// Ignores attributes that the file system or the kind of file does not support, as Docker does.
fn taken(set: rustix::io::Result<()>) -> io::Result<()> {
    match set {
        Err(Errno::OPNOTSUPP | Errno::PERM | Errno::NOENT) => Ok(()),
        set => Ok(set?),
    }
}

/// The extended attributes of a file, links not followed; overlayfs's own marks are left out.
pub(super) fn xattrs_of(path: &Path) -> io::Result<Vec<(String, Vec<u8>)>> {
    let length = || rfs::llistxattr_query(path);
    let names = match sized(length, |buffer| rfs::llistxattr(path, buffer)) {
        Err(Errno::OPNOTSUPP) => return Ok(Vec::new()),
        names => names?,
    };
    let names = names
        .split(|byte| *byte == 0)
        .filter(|name| !name.is_empty());
    let mut xattrs = Vec::new();
    for name in names {
        // The names that archives can tell.
        let Ok(name) = std::str::from_utf8(name) else {
            continue;
        };
        if OVERLAY_XATTRS.iter().any(|own| name.starts_with(own)) {
            continue;
        }
        let length = || rfs::lgetxattr_query(path, name);
        match sized(length, |buffer| rfs::lgetxattr(path, name, buffer)) {
            Ok(value) => xattrs.push((name.to_owned(), value)),
            // Gone since it was listed, or not for us.
            Err(Errno::NODATA | Errno::OPNOTSUPP) => {}
            Err(error) => return Err(error.into()),
        }
    }
    xattrs.sort();
    Ok(xattrs)
}

/// Tries a buffer large enough for most files. If it is too small, queries the length, and retries if the value
/// has grown meanwhile.
fn sized(
    length: impl Fn() -> rustix::io::Result<usize>,
    ask: impl Fn(&mut [u8]) -> rustix::io::Result<usize>,
) -> rustix::io::Result<Vec<u8>> {
    let mut most = [0; 512];
    match ask(&mut most) {
        Err(Errno::RANGE) => {}
        Ok(count) => return Ok(most[..count].to_vec()),
        Err(error) => return Err(error),
    }
    loop {
        let mut buffer = vec![0; length()?];
        if buffer.is_empty() {
            return Ok(buffer);
        }
        match ask(&mut buffer) {
            Err(Errno::RANGE) => {}
            Ok(count) => {
                buffer.truncate(count);
                return Ok(buffer);
            }
            Err(error) => return Err(error),
        }
    }
}
