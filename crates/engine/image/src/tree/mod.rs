//! Directory trees whose depth a container, an image or a client decides.
//!
//! A stack overflow ends the daemon. `std::fs::remove_dir_all`, which `tempfile::TempDir` calls too, recurses and
//! holds a descriptor for each level, so such trees are removed by [`remove_all`].

mod copy;
pub mod file;

use std::ffi::CString;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Dir, Mode, OFlags, fstat, openat, unlinkat};
use rustix::io::Errno;

pub use copy::TreeCopy;

/// The stack size of threads that walk such trees recursively by path. `PATH_MAX` ends those walks after 2,048
/// levels, which do not fit into the default of 2 MiB. Only pages that are used take memory.
pub const WALK_STACK_BYTES: usize = 16 << 20;

/// A temporary directory that is removed with its content, at any depth, when it is dropped.
#[derive(Debug)]
pub struct TempTree(PathBuf);

/// A directory on the way down, which is being emptied.
struct Level {
    /// Device and inode.
    id: (u64, u64),
    /// The last one is being removed.
    subdirectories: Vec<CString>,
}

impl TempTree {
    /// Creates a directory in `parent` whose name begins with `prefix`.
    ///
    /// # Errors
    /// It cannot be created.
    pub fn create(parent: &Path, prefix: &str) -> io::Result<Self> {
        let dir = tempfile::Builder::new().prefix(prefix).tempdir_in(parent)?;
        Ok(Self(dir.keep()))
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Keeps the directory, and returns its path.
    #[must_use]
    pub fn keep(mut self) -> PathBuf {
        std::mem::take(&mut self.0)
    }
}

impl Drop for TempTree {
    fn drop(&mut self) {
        if !self.0.as_os_str().is_empty() {
            // The next start of the daemon removes what is left.
            let _ = remove_all(&self.0);
        }
    }
}

impl Level {
    /// Removes everything in `dir` but its subdirectories.
    fn enter(dir: &OwnedFd) -> rustix::io::Result<Self> {
        let mut subdirectories = Vec::new();
        for entry in Dir::read_from(dir)? {
            let entry = entry?;
            let name = entry.file_name();
            if name == c"." || name == c".." {
                continue;
            }
            match unlinkat(dir, name, AtFlags::empty()) {
                Ok(()) | Err(Errno::NOENT) => {}
                Err(Errno::ISDIR) => subdirectories.push(name.to_owned()),
                Err(error) => return Err(error),
            }
        }
        let id = id_of(dir)?;
        Ok(Self { id, subdirectories })
    }
}

/// Like `std::fs::remove_dir_all`, with constant stack and descriptors. Symbolic links are not followed.
///
/// # Errors
/// `path` does not exist, or something in it cannot be removed.
pub fn remove_all(path: impl AsRef<Path>) -> io::Result<()> {
    let path = path.as_ref();
    if std::fs::symlink_metadata(path)?.is_symlink() {
        return std::fs::remove_file(path);
    }
    Ok(remove_at(CWD, path)?)
}

/// Removes the directory `name` of `parent` with its content.
pub(crate) fn remove_at(parent: impl AsFd, name: &Path) -> rustix::io::Result<()> {
    remove_content(&open_directory(&parent, name)?)?;
    unlinkat(parent, name, AtFlags::REMOVEDIR)
}

/// Empties a directory.
pub(crate) fn remove_content(top: &OwnedFd) -> rustix::io::Result<()> {
    let mut dir = open_directory(top, c".")?;
    let mut level = Level::enter(&dir)?;
    let mut above: Vec<Level> = Vec::new();
    loop {
        if let Some(name) = level.subdirectories.last() {
            match open_directory(&dir, name) {
                Err(Errno::NOENT) => drop(level.subdirectories.pop()),
                child => {
                    dir = child?;
                    above.push(std::mem::replace(&mut level, Level::enter(&dir)?));
                }
            }
            continue;
        }
        let Some(parent) = above.pop() else {
            return Ok(());
        };
        (dir, level) = (open_directory(&dir, c"..")?, parent);
        // A directory that was moved meanwhile has another parent, which may be outside the tree.
        if id_of(&dir)? != level.id {
            return Err(Errno::STALE);
        }
        if let Some(name) = level.subdirectories.pop() {
            match unlinkat(&dir, name, AtFlags::REMOVEDIR) {
                Ok(()) | Err(Errno::NOENT) => {}
                Err(error) => return Err(error),
            }
        }
    }
}

fn open_directory(parent: impl AsFd, name: impl rustix::path::Arg) -> rustix::io::Result<OwnedFd> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    openat(parent, name, flags, Mode::empty())
}

fn id_of(dir: &OwnedFd) -> rustix::io::Result<(u64, u64)> {
    fstat(dir).map(|stat| (stat.st_dev, stat.st_ino))
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn a_deep_tree_is_removed_with_a_small_stack() {
        let parent = tempfile::tempdir().unwrap();
        let tree = TempTree::create(parent.path(), "deep-").unwrap();
        let mut dir = open_directory(CWD, tree.path()).unwrap();
        for _ in 0..5000 {
            rustix::fs::mkdirat(&dir, "d", Mode::RWXU).unwrap();
            dir = open_directory(&dir, "d").unwrap();
        }
        drop(dir);
        let thread = std::thread::Builder::new().stack_size(64 << 10);
        thread.spawn(|| drop(tree)).unwrap().join().unwrap();
        assert_eq!(std::fs::read_dir(parent.path()).unwrap().count(), 0);
    }

    #[test]
    fn any_tree_is_removed_and_nothing_that_its_links_lead_to() {
        let parent = tempfile::tempdir().unwrap();
        let (top, outside) = (parent.path().join("top"), parent.path().join("outside"));
        std::fs::create_dir_all(outside.join("kept")).unwrap();
        for seed in 0..20 {
            let mut random = StdRng::seed_from_u64(seed);
            std::fs::create_dir(&top).unwrap();
            let mut dirs = vec![top.clone()];
            for number in 0..60 {
                let path = dirs[random.random_range(0..dirs.len())].join(number.to_string());
                match random.random_range(0..4) {
                    0 => std::fs::write(path, "").unwrap(),
                    1 => std::os::unix::fs::symlink(&outside, path).unwrap(),
                    _ => {
                        std::fs::create_dir(&path).unwrap();
                        dirs.push(path);
                    }
                }
            }
            remove_all(&top).unwrap();
            assert!(
                !top.exists() && outside.join("kept").exists(),
                "seed {seed}"
            );
        }
        std::os::unix::fs::symlink(&outside, &top).unwrap();
        remove_all(&top).unwrap();
        assert!(outside.join("kept").exists());
        assert_eq!(
            remove_all(&top).unwrap_err().kind(),
            io::ErrorKind::NotFound
        );
    }
}
