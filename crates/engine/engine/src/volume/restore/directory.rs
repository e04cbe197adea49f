//! Operations on an open directory. None follows a symbolic link, since containers can create those anywhere in a volume.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;

use rustix::fs::{AtFlags, Dir, Mode, OFlags, XattrFlags};
use rustix::io::Errno;

pub(super) fn open(parent: impl AsFd, name: impl AsRef<OsStr>) -> Result<File, Errno> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    rustix::fs::openat(parent, name.as_ref(), flags, Mode::empty()).map(File::from)
}

pub(super) fn create(parent: &File, name: impl AsRef<OsStr>) -> Result<File, Errno> {
    rustix::fs::mkdirat(parent, name.as_ref(), Mode::RWXU)?;
    open(parent, name)
}

pub(super) fn has(dir: &File, name: impl AsRef<OsStr>) -> io::Result<bool> {
    match rustix::fs::statat(dir, name.as_ref(), AtFlags::SYMLINK_NOFOLLOW) {
        Ok(_) => Ok(true),
        Err(Errno::NOENT) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn names(dir: &File) -> io::Result<BTreeSet<OsString>> {
    let mut names = BTreeSet::new();
    for entry in Dir::read_from(dir)? {
        names.insert(OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned());
    }
    names.retain(|name| name != "." && name != "..");
    Ok(names)
}

pub(super) fn sync(dir: &File) -> io::Result<()> {
    match rustix::fs::fsync(dir) {
        // Some network file systems have no such call for directories.
        Err(Errno::INVAL) => Ok(()),
        synced => Ok(synced?),
    }
}

/// Copies the owner, mode and extended attributes. It sets only what differs, so that a change that was refused does not
/// also fail the rollback.
pub(super) fn copy_attributes(from: &File, to: &File) -> io::Result<()> {
    let (source, target) = (from.metadata()?, to.metadata()?);
    if (source.uid(), source.gid()) != (target.uid(), target.gid()) {
        std::os::unix::fs::fchown(to, Some(source.uid()), Some(source.gid()))?;
    }
    let (wanted, found) = (xattrs(from)?, xattrs(to)?);
    for name in found.keys().filter(|it| !wanted.contains_key(*it)) {
        rustix::fs::fremovexattr(to, &name[..])?;
    }
    for (name, value) in &wanted {
        if found.get(name) != Some(value) {
            rustix::fs::fsetxattr(to, &name[..], value, XattrFlags::empty())?;
        }
    }
    if source.mode() != to.metadata()?.mode() {
        to.set_permissions(source.permissions())?;
    }
    Ok(())
}

/// Includes ACLs, but not the labels of the host's security module.
fn xattrs(dir: &File) -> io::Result<BTreeMap<Vec<u8>, Vec<u8>>> {
    let (mut names, mut value) = (vec![0_u8; 64 << 10], vec![0_u8; 64 << 10]);
    let length = match rustix::fs::flistxattr(dir, &mut names[..]) {
        Err(Errno::NOTSUP) => 0,
        length => length?,
    };
    let mut all = BTreeMap::new();
    for name in names[..length].split(|byte| *byte == 0) {
        if !name.is_empty() && !name.starts_with(b"security.") {
            let length = rustix::fs::fgetxattr(dir, name, &mut value[..])?;
            all.insert(name.to_vec(), value[..length].to_vec());
        }
    }
    Ok(all)
}
