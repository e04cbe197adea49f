//! Hard-links, copies and removes directory trees.

use std::collections::HashMap;
use std::fs::{self, Metadata};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use skep_files::FileError;

use crate::error::{AdoptError, Result};
use crate::owners::Owners;
use crate::{file, mounts};

/// Creates `to` from `from`: new folders with the same attributes, everything else as hard links. Replaces what a crash
/// left.
pub(crate) fn link(from: &Path, to: &Path) -> Result<()> {
    remove(to)?;
    Linker::new(&mut |_| {}).link(from, to).map(drop)
}

/// Removes whatever is there, but never what is mounted in it.
pub(crate) fn remove(path: &Path) -> Result<()> {
    let removed = match path.symlink_metadata() {
        Ok(meta) if meta.is_dir() => {
            if let Some(mount) = mounts::within(path)? {
                return Err(AdoptError::Refused(format!(
                    "{} would be deleted with everything in {}: unmount it first",
                    mount.display(),
                    path.display()
                )));
            }
            skep_image::tree::remove_all(path)
        }
        Ok(_) => fs::remove_file(path),
        Err(error) => Err(error),
    };
    match removed {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(FileError::on("remove", path)(error).into())
        }
        _ => Ok(()),
    }
}

/// Whether this is a directory with nothing but directories in it, at any depth.
pub(crate) fn has_only_folders(path: &Path) -> Result<bool> {
    let mut paths = vec![path.to_owned()];
    while let Some(path) = paths.pop() {
        let meta = path.symlink_metadata();
        if !meta.map_err(FileError::on("stat", &path))?.is_dir() {
            return Ok(false);
        }
        for entry in fs::read_dir(&path).map_err(FileError::on("read", &path))? {
            paths.push(entry.map_err(FileError::on("read", &path))?.path());
        }
    }
    Ok(true)
}

/// Makes folders out of others, of hard links where they can be.
pub(crate) struct Linker<'a> {
    /// Receives the bytes of each file that had to be copied.
    copied: &'a mut dyn FnMut(u64),
    /// Copies of files with several hard links, by device and inode, once there are any.
    hard_links: HashMap<(u64, u64), Option<PathBuf>>,
}

impl<'a> Linker<'a> {
    pub fn new(copied: &'a mut dyn FnMut(u64)) -> Self {
        let hard_links = HashMap::new();
        Self { copied, hard_links }
    }

    /// Makes `to`, which is not there, from `from`; gives the bytes of the files in it.
    pub fn link(&mut self, from: &Path, to: &Path) -> Result<u64> {
        let meta = from
            .symlink_metadata()
            .map_err(FileError::on("stat", from))?;
        if !meta.is_dir() {
            return self.file(from, to, &meta);
        }
        let mut bytes = 0;
        fs::create_dir(to).map_err(FileError::on("create", to))?;
        for item in fs::read_dir(from).map_err(FileError::on("read", from))? {
            let item = item.map_err(FileError::on("read", from))?;
            bytes += self.link(&item.path(), &to.join(item.file_name()))?;
        }
        file::take_attributes(from, to, &meta, Owners::Same)?;
        Ok(bytes)
    }

    fn file(&mut self, from: &Path, to: &Path, meta: &Metadata) -> Result<u64> {
        let file = (meta.dev(), meta.ino());
        let before = match meta.nlink() {
            1 => None,
            _ => self.hard_links.get(&file).cloned(),
        };
        let own_bytes = if meta.is_file() && before.is_none() {
            meta.len()
        } else {
            0
        };
        let copy_before = before.flatten();
        let mut place = None;
        match fs::hard_link(copy_before.as_deref().unwrap_or(from), to) {
            // Another file system, or as many links as a file can have.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::CrossesDevices | ErrorKind::TooManyLinks
                ) =>
            {
                file::copy(from, to, meta, Owners::Same)?;
                (self.copied)(meta.len());
                place = Some(to.to_owned());
            }
            linked => linked.map_err(FileError::on("link", from))?,
        }
        if meta.nlink() > 1 {
            self.hard_links.insert(file, place.or(copy_before));
        }
        Ok(own_bytes)
    }
}
