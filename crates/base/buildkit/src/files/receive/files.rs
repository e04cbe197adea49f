//! Writes files below the receiver's folder. No path component may be a symlink.

use std::fs::File;
use std::io::{Result, Write as _};
use std::os::fd::OwnedFd;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{self, AtFlags, FileType, Mode, OFlags};
use rustix::io::Errno;

use super::open_folder::{open_folder, times};
use crate::files::Stat;
use crate::files::mode::from_go;

/// The namespaces of extended attributes that are preserved.
const ATTRIBUTES: [&str; 2] = ["security.", "user."];

/// A file that the sender was asked for.
#[derive(Debug)]
pub(super) struct RequestedFile {
    pub path: PathBuf,
    stat: Stat,
    file: Option<File>,
}

impl RequestedFile {
    pub fn new(path: PathBuf, stat: Stat) -> Self {
        let file = None;
        Self { path, stat, file }
    }

    /// Writes the next chunk. An empty one ends the file.
    pub fn write(&mut self, root: &OwnedFd, piece: &[u8]) -> Result<()> {
        let mut file = match self.file.take() {
            Some(file) => file,
            None => {
                let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL;
                File::from(open_below(root, &self.path, flags)?)
            }
        };
        if !piece.is_empty() {
            skep_files::reserve::check(&file, piece.len() as u64)?;
            file.write_all(piece)?;
            self.file = Some(file);
            return Ok(());
        }
        for (name, value) in &self.stat.xattrs {
            if ATTRIBUTES.iter().any(|known| name.starts_with(known)) {
                // The file system may not support them, or the user may lack permission.
                let _ = fs::fsetxattr(&file, name, value, fs::XattrFlags::empty());
            }
        }
        fs::fchmod(&file, Mode::from_raw_mode(from_go(self.stat.mode).1))?;
        Ok(fs::futimens(&file, &times(&self.stat))?)
    }
}

pub(super) fn open_below(root: &OwnedFd, path: &Path, flags: OFlags) -> Result<OwnedFd> {
    let names = path.components().map(|part| match part {
        Component::Normal(name) => Ok(name),
        _ => Err(Errno::XDEV),
    });
    let mut names = names.collect::<rustix::io::Result<Vec<_>>>()?;
    let last = names.pop().unwrap_or(".".as_ref());
    let mut parent = None;
    for name in names {
        parent = Some(open_folder(parent.as_ref().unwrap_or(root), name)?);
    }
    let (parent, flags) = (
        parent.as_ref().unwrap_or(root),
        flags | OFlags::NOFOLLOW | OFlags::CLOEXEC,
    );
    Ok(fs::openat(parent, last, flags, Mode::RUSR | Mode::WUSR)?)
}

/// Creates a hard link to an existing file.
pub(super) fn link_below(root: &OwnedFd, path: &Path, target: &Path) -> Result<()> {
    let parts = |path: &Path| {
        let name = path.file_name().ok_or(Errno::INVAL)?.to_owned();
        let folder = path.parent().unwrap_or(Path::new(""));
        let flags = OFlags::RDONLY | OFlags::DIRECTORY;
        Result::Ok((open_below(root, folder, flags)?, name))
    };
    let (to, name) = parts(path)?;
    let (from, first) = parts(target)?;
    let flags = AtFlags::SYMLINK_NOFOLLOW;
    let file = fs::statat(&from, &first, flags)?;
    if FileType::from_raw_mode(file.st_mode) != FileType::RegularFile {
        return Err(Errno::INVAL.into());
    }
    match fs::statat(&to, &name, flags) {
        Ok(own) if (own.st_dev, own.st_ino) == (file.st_dev, file.st_ino) => return Ok(()),
        Ok(_) => fs::unlinkat(&to, &name, AtFlags::empty())?,
        Err(Errno::NOENT) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(fs::linkat(&from, &first, &to, &name, AtFlags::empty())?)
}
