//! Resolves paths in an untrusted root file system. No link leads outside.

use std::ffi::OsStr;
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, Mode, OFlags, ResolveFlags};
use rustix::io::Errno;

/// A root directory, and paths below it.
#[derive(Debug)]
pub(crate) struct Root {
    fd: OwnedFd,
}

/// The kind of file that a path should lead to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PathKind {
    Directory,
    File,
}

const PATH_HANDLE: OFlags = OFlags::PATH.union(OFlags::CLOEXEC);
/// Bounds the recursion, whose depth the links of an image decide.
const MAX_MISSING_PARTS: usize = 256;

impl Root {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        Ok(Self {
            fd: rustix::fs::open(path, PATH_HANDLE | OFlags::DIRECTORY, Mode::empty())?,
        })
    }

    /// The root that a handle stands for.
    pub(crate) fn at(fd: OwnedFd) -> Self {
        Self { fd }
    }

    /// A handle (`O_PATH`) of an existing path; links are followed, inside the root.
    pub(crate) fn find(&self, path: &Path) -> Result<OwnedFd, Errno> {
        self.open_with(path, PATH_HANDLE, ResolveFlags::IN_ROOT)
    }

    /// Like [`Root::find`], refusing links altogether: for places where a link is an attack.
    pub(crate) fn find_plain(&self, path: &Path) -> Result<OwnedFd, Errno> {
        self.open_with(
            path,
            PATH_HANDLE,
            ResolveFlags::IN_ROOT | ResolveFlags::NO_SYMLINKS,
        )
    }

    /// Finds a user-specified subpath below the root. A link that escapes is rejected, not resolved inside the
    /// root.
    pub(crate) fn find_part(&self, path: &Path) -> io::Result<OwnedFd> {
        match self.open_with(path, PATH_HANDLE, ResolveFlags::BENEATH) {
            Err(Errno::XDEV) => Err(io::Error::other(format!(
                "path concatenation escapes the base directory, subpath: {}",
                path.display()
            ))),
            found => Ok(found?),
        }
    }

    fn open_with(
        &self,
        path: &Path,
        flags: OFlags,
        resolve: ResolveFlags,
    ) -> Result<OwnedFd, Errno> {
        let path = if path.as_os_str().is_empty() {
            Path::new("/")
        } else {
            path
        };
        loop {
            match rustix::fs::openat2(
                &self.fd,
                path,
                flags,
                Mode::empty(),
                resolve | ResolveFlags::NO_MAGICLINKS,
            ) {
                // A rename elsewhere on the system disturbed the walk.
                Err(Errno::AGAIN) => {}
                other => return other,
            }
        }
    }

    /// A handle of the last part of `path` itself, also if that is a link.
    pub(crate) fn find_no_follow(&self, path: &Path) -> Result<OwnedFd, Errno> {
        self.open_with(path, PATH_HANDLE | OFlags::NOFOLLOW, ResolveFlags::IN_ROOT)
    }

    /// Finds `path`, making what is missing. The target of a dangling link is made too, inside the root.
    pub(crate) fn ensure(&self, path: &Path, want: PathKind) -> io::Result<OwnedFd> {
        self.ensure_within(path, want, MAX_MISSING_PARTS)
    }

    fn ensure_within(&self, path: &Path, want: PathKind, depth: usize) -> io::Result<OwnedFd> {
        match self.find(path) {
            Err(Errno::NOENT) => {}
            other => return Ok(other?),
        }
        let depth = depth.checked_sub(1).ok_or(Errno::LOOP)?;
        let parent = path.parent().ok_or(Errno::NOENT)?;
        let dir = self.ensure_within(parent, PathKind::Directory, depth)?;
        // A path that ends with `..` has no name, and exists now.
        if let Some(name) = path.file_name() {
            if let Ok(target) = rustix::fs::readlinkat(&dir, name, Vec::new()) {
                let target = parent.join(OsStr::from_bytes(target.as_bytes()));
                self.ensure_within(&target, want, depth)?;
            } else {
                self.create(&dir, name, want)?;
            }
        }
        Ok(self.find(path)?)
    }

    fn create(&self, dir: &OwnedFd, name: &OsStr, want: PathKind) -> io::Result<()> {
        let made = match want {
            PathKind::Directory => rustix::fs::mkdirat(dir, name, Mode::from_raw_mode(0o755)),
            PathKind::File => rustix::fs::openat(
                dir,
                name,
                OFlags::CREATE | OFlags::EXCL | OFlags::WRONLY | OFlags::CLOEXEC | OFlags::NOFOLLOW,
                Mode::from_raw_mode(0o755),
            )
            .map(drop),
        };
        match made {
            // Another container has made it in a shared volume meanwhile.
            Err(Errno::EXIST) => Ok(()),
            other => Ok(other?),
        }
    }
}

/// A path by which a handle can be given to system calls that take paths. Needs the host's `/proc`.
pub(crate) fn by_fd(fd: impl AsFd) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}", fd.as_fd().as_raw_fd()))
}

pub(crate) fn is_directory(fd: impl AsFd) -> io::Result<bool> {
    let stat = rustix::fs::fstat(fd)?;
    Ok(rustix::fs::FileType::from_raw_mode(stat.st_mode).is_dir())
}

/// Whether two handles are of one file.
pub(crate) fn is_same_file(one: impl AsFd, other: impl AsFd) -> io::Result<bool> {
    let (one, other) = (rustix::fs::fstat(one)?, rustix::fs::fstat(other)?);
    Ok((one.st_dev, one.st_ino) == (other.st_dev, other.st_ino))
}

/// Whether a handle is of the character device with these numbers.
pub(crate) fn is_device(fd: impl AsFd, major: u32, minor: u32) -> io::Result<bool> {
    let stat = rustix::fs::fstat(fd)?;
    let kind = rustix::fs::FileType::from_raw_mode(stat.st_mode);
    Ok(kind.is_char_device() && stat.st_rdev == rustix::fs::makedev(major, minor))
}

/// Opens a host path as a handle.
pub(crate) fn host_path(path: &Path) -> io::Result<OwnedFd> {
    Ok(rustix::fs::openat(CWD, path, PATH_HANDLE, Mode::empty())?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    struct Tree(PathBuf);

    impl Tree {
        fn new(name: &str) -> Self {
            let dir =
                std::env::temp_dir().join(format!("skep-paths-{name}-{}", std::process::id()));
            std::fs::create_dir_all(&dir).unwrap();
            Self(dir)
        }
    }

    impl Drop for Tree {
        fn drop(&mut self) {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }

    #[test]
    fn links_never_leave_the_root() {
        let tree = Tree::new("links");
        symlink("/", tree.0.join("up")).unwrap();
        symlink("../../../../../../..", tree.0.join("climb")).unwrap();
        let root = Root::open(&tree.0).unwrap();
        root.ensure(Path::new("/up/climb/made/here"), PathKind::Directory)
            .unwrap();
        assert!(tree.0.join("made/here").is_dir());
        root.ensure(Path::new("/etc/file"), PathKind::File).unwrap();
        assert!(tree.0.join("etc/file").is_file());
    }

    #[test]
    fn a_part_is_within_or_refused() {
        let tree = Tree::new("part");
        let root = Root::open(&tree.0).unwrap();
        root.ensure(Path::new("/a/file"), PathKind::File).unwrap();
        symlink("a/../a", tree.0.join("in")).unwrap();
        symlink("/a", tree.0.join("out")).unwrap();
        symlink("out", tree.0.join("far")).unwrap();
        assert!(root.find_part(Path::new("in/file")).is_ok());
        for path in ["out", "far", "far/file"] {
            let error = root.find_part(Path::new(path)).unwrap_err().to_string();
            let expect = format!("path concatenation escapes the base directory, subpath: {path}");
            assert_eq!(error, expect);
        }
    }

    #[test]
    fn a_device_is_identified_by_its_numbers() {
        let is_null = |path: &str| is_device(host_path(Path::new(path)).unwrap(), 1, 3).unwrap();
        assert!(is_null("/dev/null"));
        assert!(!is_null("/dev/zero") && !is_null("/proc/self/status") && !is_null("/dev"));
    }

    #[test]
    fn the_target_of_a_dangling_link_is_made_inside_the_root() {
        let tree = Tree::new("dangling");
        symlink("/nowhere/else", tree.0.join("link")).unwrap();
        symlink("../gone/../run", tree.0.join("relative")).unwrap();
        symlink("missing/../circle", tree.0.join("circle")).unwrap();
        let root = Root::open(&tree.0).unwrap();
        let ensure = |path: &str| root.ensure(Path::new(path), PathKind::File);
        ensure("/link").unwrap();
        assert!(tree.0.join("nowhere/else").is_file());
        ensure("/relative/file").unwrap();
        assert!(tree.0.join("run/file").is_file());
        assert!(ensure("/circle").is_err());
        assert!(root.find_plain(Path::new("/link")).is_err());
    }
}
