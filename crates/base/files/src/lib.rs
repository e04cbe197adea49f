//! Atomic file replacement: a reader finds the old content or the new one, never a part, even after a crash.
//!
//! The content is written to a temporary file next to the target, and then renamed. [`replace`] does this for
//! content in memory, [`NewFile`] for streamed content. The caller chooses what is synced to disk when they
//! return ([`Durability`]): each sync costs milliseconds.
//!
//! [`FileError`] says which operation failed on which file; the errors of other crates contain it. [`go_mode`] has the
//! modes of files as Go's programs send and store them. [`in_user_namespace`] says whether root may do everything to files.
//! [`mountinfo`] parses the mount table. [`reserve`] is the free space that bulk writes leave.

mod error;
pub mod go_mode;
pub mod mountinfo;
pub mod reserve;
mod user_namespace;

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

pub use error::{FileError, ignore_not_found};
pub use user_namespace::{in_user_namespace, opaque_attribute};

/// What a power failure after the replacement may destroy. A crash of the program alone destroys
/// nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// Both the new content and the name may be lost. For files that can be created again.
    Cached,
    /// The replacement may be lost, but the file never has partial content.
    Content,
    Full,
}

/// A file that gets its name when it is complete. If it is dropped before, it is removed.
#[derive(Debug)]
pub struct NewFile {
    file: File,
    /// The temporary path. Empty once the file has its name.
    beside: PathBuf,
    path: PathBuf,
}

impl NewFile {
    /// Begins a file that only one thread writes at a time. A killed process's leftover is overwritten by the
    /// next writer.
    pub fn create(path: &Path, mode: u32) -> io::Result<NewFile> {
        NewFile::create_beside(path, mode, ".tmp".into())
    }

    /// Begins a file that others may write at the same time: the last one wins.
    pub fn create_shared(path: &Path, mode: u32) -> io::Result<NewFile> {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let (process, count) = (std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        NewFile::create_beside(path, mode, format!(".{process}-{count}.tmp").into())
    }

    fn create_beside(path: &Path, mode: u32, suffix: OsString) -> io::Result<NewFile> {
        let mut beside = path.as_os_str().to_owned();
        beside.push(suffix);
        let beside = PathBuf::from(beside);
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true).mode(mode);
        Ok(NewFile {
            file: options.open(&beside)?,
            beside,
            path: path.to_owned(),
        })
    }

    /// Gives the file its name, and replaces the old file.
    pub fn commit(mut self, durability: Durability) -> io::Result<()> {
        if durability != Durability::Cached {
            self.file.sync_all()?;
        }
        fs::rename(&self.beside, &self.path)?;
        self.beside = PathBuf::new();
        match durability {
            Durability::Full => sync_folder(self.path.parent().unwrap_or(Path::new("/"))),
            Durability::Cached | Durability::Content => Ok(()),
        }
    }
}

impl Write for NewFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        if !self.beside.as_os_str().is_empty() {
            // The caller has the first error. This one adds nothing.
            let _ = fs::remove_file(&self.beside);
        }
    }
}

/// Creates or replaces a file with these permissions. Only one thread may write it at a time.
pub fn replace(path: &Path, content: &[u8], mode: u32, durability: Durability) -> io::Result<()> {
    let mut file = NewFile::create(path, mode)?;
    file.write_all(content)?;
    file.commit(durability)
}

/// Removes temporary files of killed processes. No process may be writing to the directory.
pub fn remove_unfinished(folder: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let name = name.as_encoded_bytes();
        // An earlier release used the prefix.
        if name.starts_with(b".tmp") || name.ends_with(b".tmp") {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// Syncs a directory, so that the names of its files are durable.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    // The parent of a bare file name is empty.
    let is_here = folder.as_os_str().is_empty();
    File::open(if is_here { Path::new(".") } else { folder })?.sync_all()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn names(dir: &Path) -> Vec<OsString> {
        let mut names: Vec<_> = fs::read_dir(dir)
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn a_file_is_replaced_with_its_permissions() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        for (text, mode) in [("one", 0o644), ("two", 0o600)] {
            for durability in [Durability::Cached, Durability::Content, Durability::Full] {
                replace(&path, text.as_bytes(), mode, durability).unwrap();
                assert_eq!(fs::read_to_string(&path).unwrap(), text);
                let found = fs::metadata(&path).unwrap().permissions().mode();
                assert_eq!(found & 0o777, mode);
            }
        }
        assert_eq!(names(dir.path()), ["key"]);
    }

    #[test]
    fn what_is_not_whole_leaves_the_old_file_and_nothing_else() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state");
        fs::write(&path, "old").unwrap();
        let mut file = NewFile::create(&path, 0o644).unwrap();
        file.write_all(b"ne").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");
        drop(file);
        assert_eq!(names(dir.path()), ["state"]);
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");
    }

    #[test]
    fn what_a_killed_process_left_is_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state");
        fs::write(dir.path().join("state.tmp"), "a part that is longer").unwrap();
        replace(&path, b"new", 0o644, Durability::Full).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "new");
        assert_eq!(names(dir.path()), ["state"]);
    }

    #[test]
    fn what_killed_processes_left_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["a.json.tmp", "a.json.7-0.tmp", ".tmp7", "a.json", "tmp"] {
            fs::write(dir.path().join(name), "x").unwrap();
        }
        remove_unfinished(dir.path());
        assert_eq!(names(dir.path()), ["a.json", "tmp"]);
    }

    #[test]
    fn writers_of_a_shared_file_do_not_mix() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.json");
        let mut one = NewFile::create_shared(&path, 0o600).unwrap();
        let mut two = NewFile::create_shared(&path, 0o600).unwrap();
        one.write_all(b"one").unwrap();
        two.write_all(b"two").unwrap();
        two.commit(Durability::Cached).unwrap();
        one.commit(Durability::Cached).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "one");
        assert_eq!(names(dir.path()), ["config.json"]);
    }
}
