//! [`OneMount`]: shows the folders of both engines in one mount. Hard links cannot cross mounts, even on the same file
//! system, and dockerd bind-mounts its data root onto itself where the host's mounts are private.

use std::fs;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use rustix::mount::{OpenTreeFlags, open_tree};
use skep_files::mountinfo;

/// Two folders in a private, detached mount that has no submounts.
#[derive(Debug)]
pub(super) struct OneMount {
    _tree: OwnedFd,
    pub from: PathBuf,
    pub to: PathBuf,
}

impl OneMount {
    /// None where they are in one mount anyway, or in no common one: on different file systems above all.
    pub fn of(from: &Path, to: &Path) -> Option<Self> {
        let (from, to) = (Location::of(from)?, Location::of(to)?);
        if from.mount == to.mount || from.device != to.device {
            return None;
        }
        let from = from.path.strip_prefix(&to.root).ok()?;
        let flags = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC;
        let tree = open_tree(CWD, &to.point, flags).ok()?;
        let shown = PathBuf::from(format!("/proc/self/fd/{}", tree.as_raw_fd()));
        Some(Self {
            from: shown.join(from),
            to: shown.join(to.path.strip_prefix(&to.root).ok()?),
            _tree: tree,
        })
    }
}

/// Where a folder is, whatever mount shows it.
struct Location {
    device: String,
    /// Within the file system.
    path: PathBuf,
    mount: u64,
    point: PathBuf,
    /// What it shows of the file system.
    root: PathBuf,
}

impl Location {
    fn of(folder: &Path) -> Option<Self> {
        let folder = fs::canonicalize(folder).ok()?;
        let found = statx(CWD, &folder, AtFlags::empty(), StatxFlags::MNT_ID).ok()?;
        let mut mounts = mountinfo::read().ok()?.into_iter();
        let mount = mounts.find(|mount| u64::from(mount.id) == found.stx_mnt_id)?;
        Some(Self {
            device: mount.device,
            path: mount.root.join(folder.strip_prefix(&mount.point).ok()?),
            mount: found.stx_mnt_id,
            point: mount.point,
            root: mount.root,
        })
    }
}
