//! Makes the file of one entry, in a directory that is open.

use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::{self as rfs, AtFlags, FileType, Mode, OFlags};
use rustix::io::Errno;
use tar::EntryType;

use crate::archive::attributes::Attributes;
use crate::archive::{Entry, Reader};
use crate::tree;

pub(super) const WHITEOUT: &str = ".wh.";

pub(super) const OPAQUE: &str = ".wh..wh..opq";

pub(super) enum EntryError {
    Overwrite(String),
    Refused(String),
    Io(io::Error),
}

impl From<io::Error> for EntryError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<Errno> for EntryError {
    fn from(error: Errno) -> Self {
        Self::Io(error.into())
    }
}

/// Writes overlayfs's mark for what a layer hides of the layers below: one name, or all content of a
/// directory.
pub(super) fn hide(dir: &OwnedFd, hidden: &str) -> Result<(), EntryError> {
    if OPAQUE.strip_prefix(WHITEOUT) == Some(hidden) {
        let flags = rfs::XattrFlags::empty();
        rfs::fsetxattr(dir, skep_files::opaque_attribute(), b"y", flags)?;
        return Ok(());
    }
    // What aufs kept for itself, in very old images.
    if hidden.starts_with(WHITEOUT) {
        return Ok(());
    }
    if matches!(hidden, "" | "." | "..") {
        return Err(EntryError::Refused("is not a whiteout".to_owned()));
    }
    remove_if_there(dir, Path::new(hidden))?;
    rfs::mknodat(dir, hidden, FileType::CharacterDevice, Mode::empty(), 0)?;
    Ok(())
}

/// Removes what a layer hides of those below it, where all of them are one directory.
pub(super) fn remove_hidden(dir: &OwnedFd, hidden: &str) -> Result<(), EntryError> {
    if OPAQUE.strip_prefix(WHITEOUT) == Some(hidden) {
        return Ok(tree::remove_content(dir)?);
    }
    match hidden {
        "" | "." | ".." => Err(EntryError::Refused("is not a whiteout".to_owned())),
        hidden if hidden.starts_with(WHITEOUT) => Ok(()),
        hidden => remove_if_there(dir, Path::new(hidden)),
    }
}

pub(super) fn target_of(entry: &Entry) -> Result<PathBuf, EntryError> {
    let target = entry.target.clone();
    target.ok_or_else(|| EntryError::Refused("is a link without a target".to_owned()))
}

pub(super) fn make_directory(dir: &OwnedFd, name: &Path) -> Result<(), EntryError> {
    match rfs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW) {
        Ok(stat) if FileType::from_raw_mode(stat.st_mode).is_dir() => return Ok(()),
        Ok(_) => rfs::unlinkat(dir, name, AtFlags::empty())?,
        Err(_) => {}
    }
    Ok(rfs::mkdirat(dir, name, Mode::RWXU)?)
}

/// Makes what has no content; gives its kind.
pub(super) fn make_special(
    dir: &OwnedFd,
    name: &Path,
    entry: &Entry,
) -> Result<FileType, EntryError> {
    let kind = match entry.kind {
        EntryType::Symlink => FileType::Symlink,
        EntryType::Char => FileType::CharacterDevice,
        EntryType::Block => FileType::BlockDevice,
        EntryType::Fifo => FileType::Fifo,
        other => {
            let why = format!("has unknown type {:?}", char::from(other.as_byte()));
            return Err(EntryError::Refused(why));
        }
    };
    let target = match kind {
        FileType::Symlink => Some(target_of(entry)?),
        _ => None,
    };
    remove_if_there(dir, name)?;
    match target {
        Some(target) => rfs::symlinkat(&target, dir, name)?,
        None => {
            let device = match kind {
                FileType::Fifo => 0,
                _ => rfs::makedev(entry.device.0, entry.device.1),
            };
            rfs::mknodat(
                dir,
                name,
                kind,
                Mode::from_raw_mode(entry.mode & 0o7777),
                device,
            )?;
        }
    }
    Ok(kind)
}

pub(super) fn write_file<R: Read>(
    dir: &OwnedFd,
    name: &Path,
    archive: &mut Reader<R>,
    entry: &Entry,
    attributes: &Attributes,
) -> Result<(), EntryError> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = rfs::openat(dir, name, flags, Mode::RUSR | Mode::WUSR)?;
    let file = std::fs::File::from(file);
    archive.copy_to(entry, &file)?;
    let file = OwnedFd::from(file);
    attributes.set_open(&file)?;
    Ok(rfs::futimens(&file, &attributes.late.times)?)
}

/// Removes an earlier entry of the same name, also a directory.
pub(super) fn remove_if_there(dir: &OwnedFd, name: &Path) -> Result<(), EntryError> {
    match rfs::unlinkat(dir, name, AtFlags::empty()) {
        Ok(()) | Err(Errno::NOENT) => Ok(()),
        Err(Errno::ISDIR) => Ok(tree::remove_at(dir, name)?),
        Err(error) => Err(error.into()),
    }
}
