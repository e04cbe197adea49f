//! Stores the secrets and configs of tasks in memory while their containers run, never on a disk.
//!
//! An exec root that is a tmpfs is used directly. On another file system, a tmpfs is mounted below it
//! for the first file and unmounted after the last. After a crash the next daemon finds that mount
//! again. Invariant: no file is written before the directory is known to be in memory.

use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::statfs::{FsType, TMPFS_MAGIC, statfs};
use parking_lot::Mutex;
use skep_files::ignore_not_found;
use skep_image::archive::OwnerMap;

use crate::container::spec::oci;
use crate::error::{EngineError, Result};
use crate::interface::InMemoryFile;
use crate::paths;

/// Not in nix; see statfs(2).
const RAMFS_MAGIC: FsType = FsType(0x8584_58f6);

/// The directory and its lock, so that files are never written while the mount is removed.
#[derive(Debug)]
pub(crate) struct MemoryFiles {
    dir: PathBuf,
    turn: Mutex<()>,
}

impl MemoryFiles {
    /// Below this exec root. Touches nothing yet.
    pub(crate) fn new(exec_root: &Path) -> Self {
        Self {
            dir: exec_root.join("files"),
            turn: Mutex::new(()),
        }
    }

    /// Replaces the files of a container and returns where they are to be mounted.
    pub(crate) fn put(
        &self,
        id: &str,
        files: &[InMemoryFile],
        ids: Option<&OwnerMap>,
    ) -> Result<Vec<oci::BindFile>> {
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let _turn = self.turn.lock();
        self.ensure_memory()?;
        let dir = self.dir.join(id);
        remove_tree(&dir)?;
        make_dir(&dir)?;
        let write = |(number, file): (usize, &InMemoryFile)| {
            let path = dir.join(number.to_string());
            write_file(&path, file, ids)?;
            Ok(oci::BindFile {
                source: path,
                target: paths::clean(&file.path),
                read_only: true,
            })
        };
        files.iter().enumerate().map(write).collect()
    }

    /// An empty directory in memory, until [`MemoryFiles::forget`] is called with the same id.
    pub(crate) fn directory(&self, id: &str) -> Result<PathBuf> {
        let _turn = self.turn.lock();
        self.ensure_memory()?;
        let dir = self.dir.join(id);
        remove_tree(&dir)?;
        make_dir(&dir)?;
        Ok(dir)
    }

    /// Removes the files of a container. After the last container the mount is removed, too.
    pub(crate) fn forget(&self, id: &str) {
        let _turn = self.turn.lock();
        if let Err(error) = remove_tree(&self.dir.join(id)) {
            tracing::warn!(container.id = %id, %error, "removing the secrets and configs of a container from memory failed");
        }
        self.unmount_when_empty();
    }

    /// Removes the files of containers that a crashed daemon left and that are not among those to keep.
    pub(crate) fn sweep(&self, keep: impl Fn(&str) -> bool) {
        let _turn = self.turn.lock();
        for entry in std::fs::read_dir(&self.dir).into_iter().flatten().flatten() {
            if entry.file_name().to_str().is_some_and(&keep) {
                continue;
            }
            if let Err(error) = remove_tree(&entry.path()) {
                tracing::warn!(path = %entry.path().display(), %error, "removing orphaned secrets and configs from memory failed");
            }
        }
        self.unmount_when_empty();
    }

    fn ensure_memory(&self) -> Result<()> {
        if !self.dir.exists() {
            make_dir(&self.dir)?;
        }
        if is_memory(&self.dir)? {
            return Ok(());
        }
        // Linux 6.4 and later can keep a tmpfs out of the swap space, which is on a disk.
        let tmpfs = |options: &str| {
            mount(
                Some("tmpfs"),
                &self.dir,
                Some("tmpfs"),
                MsFlags::MS_NOSUID | MsFlags::MS_NODEV,
                Some(options),
            )
        };
        match tmpfs("mode=0700,noswap") {
            Err(Errno::EINVAL) => tmpfs("mode=0700"),
            done => done,
        }
        .map_err(|error| EngineError::io("mount a tmpfs on", &self.dir)(error.into()))
    }

    fn unmount_when_empty(&self) {
        let empty = std::fs::read_dir(&self.dir).is_ok_and(|mut entries| entries.next().is_none());
        if !empty {
            return;
        }
        // EINVAL means that nothing is mounted, because the exec root itself is in memory. The mount is
        // detached lazily, since another process may have the directory open. It is empty.
        match umount2(&self.dir, MntFlags::MNT_DETACH) {
            Ok(()) | Err(Errno::EINVAL | Errno::ENOENT) => {
                let _ = std::fs::remove_dir(&self.dir);
            }
            Err(error) => {
                tracing::warn!(%error, "unmounting the tmpfs of secrets and configs failed")
            }
        }
    }
}

pub(in crate::container) fn is_memory(dir: &Path) -> Result<bool> {
    let kind = statfs(dir)
        .map_err(|error| EngineError::io("look at", dir)(error.into()))?
        .filesystem_type();
    Ok(kind == TMPFS_MAGIC || kind == RAMFS_MAGIC)
}

fn make_dir(dir: &Path) -> Result<()> {
    let mut builder = std::fs::DirBuilder::new();
    builder
        .mode(0o700)
        .create(dir)
        .map_err(EngineError::io("create", dir))
}

fn remove_tree(dir: &Path) -> Result<()> {
    ignore_not_found(std::fs::remove_dir_all(dir)).map_err(EngineError::io("remove", dir))
}

fn write_file(path: &Path, file: &InMemoryFile, ids: Option<&OwnerMap>) -> Result<()> {
    let owner = (file.uid, file.gid);
    let owner = ids.map_or(Ok(owner), |ids| ids.outward(owner));
    let (uid, gid) = owner.map_err(EngineError::io("chown", path))?;
    let mut open = std::fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .map_err(EngineError::io("create", path))?;
    open.write_all(&file.bytes)
        .map_err(EngineError::io("write", path))?;
    chown(path, Some(uid), Some(gid)).map_err(EngineError::io("chown", path))?;
    let mode = std::fs::Permissions::from_mode(file.mode & 0o7777);
    std::fs::set_permissions(path, mode).map_err(EngineError::io("chmod", path))
}
