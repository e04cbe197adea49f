//! How a process gets into a container's cgroups.
//!
//! Before the kernel moves a process that another one names, it waits until no process on any processor
//! is in the middle of a fork: 5 ms, and three times that on a busy host. It does not wait if a process
//! is created in its cgroup (version 2), or if a single-threaded one moves itself (version 1).

use std::io;
use std::os::fd::AsFd;
use std::path::Path;

use rustix::fs::{Mode, OFlags};

use super::{Cgroup, CgroupError, CgroupPaths, write};
use crate::sys::clone::{self, Side};

/// A clone, and whether the child was created in the version 2 cgroup.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Birth {
    pub side: Side,
    is_inside: bool,
}

impl Cgroup {
    /// Clones this process. The parent then calls [`Cgroup::admit`] for the first process of a container,
    /// [`Cgroup::move_child_in`] for others, and the child, when its parent lets it go,
    /// [`CgroupPaths::enter`].
    ///
    /// # Safety
    /// As for [`clone::clone3`].
    pub(crate) unsafe fn clone_into(&self, flags: u64) -> io::Result<Birth> {
        let open = |dir: &Path| {
            let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
            rustix::fs::open(dir, flags, Mode::empty()).ok()
        };
        // That of a scope is still to be made, or is left of the last run.
        let home = self
            .paths
            .unified
            .as_deref()
            .filter(|_| self.scope.is_none());
        if let Some(inside) = home.and_then(open) {
            // SAFETY: this function's own contract.
            let born = unsafe { clone::clone3(flags, Some(inside.as_fd())) };
            if let Ok(side) = born {
                return Ok(Birth {
                    side,
                    is_inside: true,
                });
            }
        }
        // A reached process limit blocks forks, but not processes that are moved in.
        // SAFETY: as before.
        let side = unsafe { clone::clone3(flags, None) }?;
        Ok(Birth {
            side,
            is_inside: false,
        })
    }

    /// Moves the child into the version 2 cgroup if it was created elsewhere.
    pub(crate) fn move_child_in(&self, birth: Birth) -> Result<(), CgroupError> {
        match (birth.side, &self.paths.unified) {
            (Side::Parent(pid), Some(dir)) if !birth.is_inside => {
                write(&dir.join("cgroup.procs"), &pid.to_string())
            }
            _ => Ok(()),
        }
    }
}

impl CgroupPaths {
    /// Moves the calling process, which has one thread, into the version 1 cgroups.
    pub(crate) fn enter(&self) -> Result<(), CgroupError> {
        let unified = self.unified.as_deref();
        let directories = self.directories().into_iter();
        directories
            .filter(|dir| Some(*dir) != unified)
            .try_for_each(|dir| write(&dir.join("tasks"), "0"))
    }
}
