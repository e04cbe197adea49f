//! Copies or hard-links a directory tree. It follows no symbolic links, and syncs nothing.
//!
//! The walk uses paths, so nothing else may write to the source.

use std::collections::HashMap;
use std::fs::{self, Metadata};
use std::io::ErrorKind;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use skep_files::FileError;
use skep_files::reserve::CopyBudget;

use super::file::{self, Policy};

/// Copies a tree, and preserves the hard links within it.
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct TreeCopy<'a> {
    policy: Policy<'a>,
    /// Set if files are hard-linked to the source. Receives the size of each that had to be copied instead.
    on_fallback: Option<&'a mut dyn FnMut(u64)>,
    /// Copies of files with several hard links, by device and inode, once there are any.
    hard_links: HashMap<(u64, u64), Option<PathBuf>>,
    budget: CopyBudget,
}

impl<'a> TreeCopy<'a> {
    /// Hard-links files to the source where possible, and otherwise copies them exactly.
    pub fn linking(on_fallback: &'a mut dyn FnMut(u64)) -> Self {
        Self {
            policy: Policy::Exact,
            on_fallback: Some(on_fallback),
            hard_links: HashMap::new(),
            budget: CopyBudget::default(),
        }
    }

    /// Copies files with [`Policy::Lenient`], and omits sockets.
    pub fn lenient() -> Self {
        Self {
            policy: Policy::Lenient,
            on_fallback: None,
            hard_links: HashMap::new(),
            budget: CopyBudget::default(),
        }
    }

    /// Creates `to` from a file or directory, and returns the size of its files in bytes.
    pub fn copy(&mut self, from: &Path, to: &Path) -> Result<u64, FileError> {
        let meta = from
            .symlink_metadata()
            .map_err(FileError::on("stat", from))?;
        if !meta.is_dir() {
            return self.file(from, to, &meta);
        }
        fs::create_dir(to).map_err(FileError::on("create", to))?;
        self.copy_into(from, to)
    }

    /// Copies the entries and attributes of the directory `from` to the existing directory `to`.
    pub fn copy_into(&mut self, from: &Path, to: &Path) -> Result<u64, FileError> {
        let meta = fs::symlink_metadata(from).map_err(FileError::on("stat", from))?;
        let mut bytes = 0;
        for item in fs::read_dir(from).map_err(FileError::on("read", from))? {
            let item = item.map_err(FileError::on("read", from))?;
            bytes += self.copy(&item.path(), &to.join(item.file_name()))?;
        }
        file::take_attributes(from, to, &meta, self.policy)?;
        Ok(bytes)
    }

    fn file(&mut self, from: &Path, to: &Path, meta: &Metadata) -> Result<u64, FileError> {
        if matches!(self.policy, Policy::Lenient) && meta.file_type().is_socket() {
            return Ok(0);
        }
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
        let mut copy = before.flatten();
        let is_linked = match &copy {
            Some(copy) => try_link(copy, to)?,
            None => self.on_fallback.is_some() && try_link(from, to)?,
        };
        if !is_linked {
            file::copy(from, to, meta, self.policy, &mut self.budget)?;
            if let Some(on_fallback) = &mut self.on_fallback {
                on_fallback(meta.len());
            }
            copy = Some(to.to_owned());
        }
        if meta.nlink() > 1 {
            self.hard_links.insert(file, copy);
        }
        Ok(own_bytes)
    }
}

/// Returns false if `to` is on another file system, or the file has as many links as it can have.
fn try_link(from: &Path, to: &Path) -> Result<bool, FileError> {
    let Err(error) = fs::hard_link(from, to) else {
        return Ok(true);
    };
    match error.kind() {
        ErrorKind::CrossesDevices | ErrorKind::TooManyLinks => Ok(false),
        _ => Err(FileError::on("link", from)(error)),
    }
}

#[cfg(test)]
mod tests {
    use rustix::fs::{Mode, XattrFlags};

    use super::*;

    #[test]
    fn modes_links_and_hard_links_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        std::fs::create_dir_all(from.join("sub")).unwrap();
        std::fs::create_dir(&to).unwrap();
        std::fs::write(from.join("sub/a"), "x").unwrap();
        std::fs::hard_link(from.join("sub/a"), from.join("b")).unwrap();
        std::os::unix::fs::symlink("nowhere", from.join("link")).unwrap();
        rustix::fs::chmod(from.join("sub/a"), Mode::from_raw_mode(0o4751)).unwrap();
        TreeCopy::lenient().copy_into(&from, &to).unwrap();
        let meta = std::fs::metadata(to.join("sub/a")).unwrap();
        assert_eq!(meta.mode() & 0o7777, 0o4751);
        assert_eq!(meta.ino(), std::fs::metadata(to.join("b")).unwrap().ino());
        assert_eq!(
            std::fs::read_link(to.join("link")).unwrap(),
            Path::new("nowhere")
        );
    }

    #[test]
    fn a_lenient_copy_keeps_holes_and_omits_what_a_linked_tree_keeps() {
        let dir = tempfile::tempdir().unwrap();
        let at = |path: &str| dir.path().join(path);
        fs::create_dir(at("from")).unwrap();
        let sparse = fs::File::create(at("from/sparse")).unwrap();
        sparse.set_len(1 << 20).unwrap();
        std::os::unix::net::UnixListener::bind(at("from/socket")).unwrap();
        for name in ["user.a", "user.overlay.opaque"] {
            rustix::fs::setxattr(at("from"), name, b"y", XattrFlags::empty()).unwrap();
        }
        let linked = TreeCopy::linking(&mut |_| {}).copy(&at("from"), &at("linked"));
        assert_eq!(linked.unwrap(), 1 << 20);
        TreeCopy::lenient().copy(&at("from"), &at("copy")).unwrap();
        let source = sparse.metadata().unwrap();
        for (tree, is_linked) in [(at("linked"), true), (at("copy"), false)] {
            let meta = fs::metadata(tree.join("sparse")).unwrap();
            assert_eq!((meta.len(), meta.blocks()), (1 << 20, source.blocks()));
            assert_eq!(meta.ino() == source.ino(), is_linked);
            assert_eq!(tree.join("socket").exists(), is_linked);
            let names = file::xattrs(&tree, &mut [0; 256]).unwrap();
            assert!(names.contains(&b"user.a"[..]));
            assert_eq!(names.contains(&b"user.overlay.opaque"[..]), is_linked);
        }
    }

    #[test]
    fn a_lenient_copy_overwrites_a_file_but_not_through_a_symlink() {
        let dir = tempfile::tempdir().unwrap();
        let [new, old, link] = ["new", "old", "link"].map(|name| dir.path().join(name));
        fs::write(&new, "new").unwrap();
        fs::write(&old, "older").unwrap();
        std::os::unix::fs::symlink(&old, &link).unwrap();
        assert!(TreeCopy::lenient().copy(&new, &link).is_err());
        assert_eq!(fs::read_to_string(&old).unwrap(), "older");
        TreeCopy::lenient().copy(&new, &old).unwrap();
        assert_eq!(fs::read_to_string(&old).unwrap(), "new");
    }
}
