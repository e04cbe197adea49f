//! Opens, replaces and removes entries of the copy.

use std::ffi::CStr;
use std::fs::File;

use rustix::fs::{self, AtFlags, FileType, Mode, OFlags};
use rustix::io::Errno;

use crate::error::{Result, on, require};
use crate::inode::{Inode, list};

/// Opens a directory or a regular file to change it. The caller sets its mode afterwards.
pub fn open(directory: &File, name: &CStr, kind: FileType) -> Result<File> {
    let inode = Inode::get(directory, name)?;
    require(inode.kind() == kind, "entry of another file type")?;
    let (needed, flags) = match kind {
        FileType::Directory => (Mode::RWXU, OFlags::DIRECTORY),
        _ => (Mode::WUSR, OFlags::WRONLY),
    };
    // Only root can write to what is read-only.
    if !Mode::from_raw_mode(inode.stat.st_mode).contains(needed) {
        fs::chmod(inode.path(), needed).map_err(on("set the mode of"))?;
    }
    inode.open(flags).map_err(on("open"))
}

/// `create` must fail if the name exists.
pub fn replace<T>(
    directory: &File,
    name: &CStr,
    create: impl Fn() -> rustix::io::Result<T>,
) -> Result<T> {
    match create() {
        Err(Errno::EXIST) => {
            remove(directory, name)?;
            create()
        }
        other => other,
    }
    .map_err(on("create"))
}

/// Removes an entry with everything below it.
pub fn remove(directory: &File, name: &CStr) -> Result<()> {
    let mut levels = Vec::new();
    let mut names = vec![name.to_owned()];
    loop {
        if let Some(name) = names.pop() {
            let parent = levels.last().map_or(directory, |(file, _, _)| file);
            match fs::unlinkat(parent, &name, AtFlags::empty()) {
                Err(Errno::ISDIR) => {
                    let child = open(parent, &name, FileType::Directory)?;
                    let siblings = std::mem::replace(&mut names, list(&child)?);
                    levels.push((child, name, siblings));
                }
                other => other.map_err(on("remove"))?,
            }
        } else if let Some((_, name, siblings)) = levels.pop() {
            let parent = levels.last().map_or(directory, |(file, _, _)| file);
            fs::unlinkat(parent, &name, AtFlags::REMOVEDIR).map_err(on("remove"))?;
            names = siblings;
        } else {
            return Ok(());
        }
    }
}
