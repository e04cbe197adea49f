//! Copies or hard-links a directory tree. It follows no symbolic links, and syncs nothing.
//!
//! The walk uses paths, so nothing else may write to the source.

use std::collections::HashMap;
use std::fs::{self, Metadata};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use skep_files::FileError;

use super::file::{self, Policy};

/// Copies a tree, and preserves the hard links within it.
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct TreeCopy<'a> {
    /// Receives the bytes of each file that had to be copied.
    copied: &'a mut dyn FnMut(u64),
    /// Copies of files with several hard links, by device and inode, once there are any.
    hard_links: HashMap<(u64, u64), Option<PathBuf>>,
}

impl<'a> TreeCopy<'a> {
    pub fn linking(copied: &'a mut dyn FnMut(u64)) -> Self {
        let hard_links = HashMap::new();
        Self { copied, hard_links }
    }

    /// Creates `to` from a file or directory, and returns the size of its files in bytes.
    pub fn copy(&mut self, from: &Path, to: &Path) -> Result<u64, FileError> {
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
            bytes += self.copy(&item.path(), &to.join(item.file_name()))?;
        }
        file::take_attributes(from, to, &meta, Policy::Exact)?;
        Ok(bytes)
    }

    fn file(&mut self, from: &Path, to: &Path, meta: &Metadata) -> Result<u64, FileError> {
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
                file::copy(from, to, meta, Policy::Exact)?;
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
