//! Hard-links and removes directory trees.

use std::fs;
use std::path::Path;

use skep_files::{FileError, ignore_not_found};
use skep_image::tree::TreeCopy;

use crate::error::{AdoptError, Result};
use crate::mounts;

/// Creates `to` from `from`: new folders with the same attributes, everything else as hard links. Replaces what a crash
/// left.
pub(crate) fn link(from: &Path, to: &Path) -> Result<()> {
    remove(to)?;
    TreeCopy::linking(&mut |_| {}).copy(from, to)?;
    Ok(())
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
    Ok(ignore_not_found(removed).map_err(FileError::on("remove", path))?)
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
