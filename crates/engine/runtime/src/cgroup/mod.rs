//! A container's cgroups: version 1 (one directory a controller), version 2, and hybrids of both.

mod controllers;
mod device_rules;
mod entry;
mod files;
mod freezer;
mod io_weight;
mod layout;
mod oom;
mod paths;
mod removal;
mod scope;
mod stats;
mod v1;
mod v2;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub use controllers::Controllers;
pub(crate) use entry::Birth;
use files::{collect_pids, read, write, write_each};
pub use io_weight::weighs_block_io;
use oci_spec::runtime::LinuxResources;
pub(crate) use oom::OomWatch;
pub use paths::CgroupPaths;
pub use removal::remove_empty;
use skep_files::FileError;
pub use stats::Stats;

use crate::sys::clone::Side;
use crate::systemd::Scope;

#[derive(Debug, thiserror::Error)]
pub enum CgroupError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The container has no cgroup with this controller.
    #[error("no cgroup controller {0} on this host")]
    NoController(&'static str),
    /// A resource cannot be set as asked.
    #[error("{0}")]
    Invalid(String),
    /// The device filter of a version 2 cgroup.
    #[error("attach device filter to {}: {source}", path.display())]
    DeviceFilter { path: PathBuf, source: io::Error },
    /// The unit of a container whose cgroup is systemd's.
    #[error("unit {unit}: {source}")]
    Systemd {
        unit: String,
        source: skep_dbus::BusError,
    },
    /// The cgroup did not finish freezing.
    #[error("freeze {}: still {state:?}", path.display())]
    NotFrozen { path: PathBuf, state: String },
}

/// Takes a process out of the daemon's cgroups, so that it is not killed or frozen with them. It stays where the kernel
/// refuses that, as in a cgroup namespace.
pub fn move_to_root(pid: u32) {
    if let Ok(root) = layout::Layout::of_host().and_then(|it| it.paths_for(Path::new("/"))) {
        for dir in root.directories() {
            let _ = std::fs::write(dir.join("cgroup.procs"), pid.to_string());
        }
    }
}

#[derive(Debug, Clone)]
pub struct Cgroup {
    paths: CgroupPaths,
    /// The unit that begins with the first process; see [`Cgroup::admit`].
    scope: Option<Scope>,
}

impl Cgroup {
    /// The cgroups at `paths` (from `state.json`).
    pub fn open(paths: CgroupPaths) -> Self {
        Self { paths, scope: None }
    }

    /// The cgroups which a container with this `cgroupsPath` has, made or not.
    pub(crate) fn at(cgroups_path: &Path) -> Result<Self, CgroupError> {
        Self::planned(&layout::Layout::of_host()?, cgroups_path)
    }

    /// The cgroups that a process is in, and that another runtime has made for it.
    pub(crate) fn of(pid: i32) -> Result<Self, CgroupError> {
        Ok(Self::open(layout::Layout::of_host()?.paths_of(pid)?))
    }

    /// Whether this `cgroupsPath` leaves the cgroup to systemd.
    pub(crate) fn is_scope(cgroups_path: &Path) -> bool {
        scope::parse(cgroups_path).is_some()
    }

    fn planned(layout: &layout::Layout, cgroups_path: &Path) -> Result<Self, CgroupError> {
        let scope = scope::parse(cgroups_path);
        let path = match &scope {
            Some(scope) => Path::new("/").join(scope::container_cgroup(scope)),
            None => cgroups_path.to_owned(),
        };
        let paths = layout.paths_for(&path)?;
        Ok(Self { paths, scope })
    }

    /// Makes the directories for `cgroups_path` in every hierarchy of this host, with the limits of
    /// `resources`.
    ///
    /// An absolute path counts from the root of each hierarchy; a relative one from this process's
    /// own cgroup there. `SLICE:PREFIX:NAME` is a scope of systemd, which cannot be without a process:
    /// [`Cgroup::admit`] makes it.
    pub(crate) fn create(
        cgroups_path: &Path,
        resources: Option<&LinuxResources>,
    ) -> Result<Self, CgroupError> {
        let layout = layout::Layout::of_host()?;
        let group = Self::planned(&layout, cgroups_path)?;
        if group.scope.is_some() {
            return Ok(group);
        }
        let made = group.make_directories(&layout).and_then(|()| {
            if let Some(dir) = group.paths.v2() {
                v2::enable_controllers(dir, layout.root_of(dir))?;
            }
            resources.map_or(Ok(()), |resources| group.apply(resources))
        });
        if made.is_err() {
            // The first error is reported, not errors of the cleanup.
            let _ = group.destroy(Duration::from_secs(1));
        }
        made.map(|()| group)
    }

    fn make_directories(&self, layout: &layout::Layout) -> Result<(), CgroupError> {
        for dir in self.paths.directories() {
            fs::create_dir_all(dir).map_err(FileError::on("create", dir))?;
        }
        for (controller, dir) in &self.paths.v1 {
            if controller == "cpuset" {
                v1::fill_cpuset(dir, layout.root_of(dir))?;
            }
        }
        Ok(())
    }

    /// Adds the first process, before it begins its work. For a scope, this creates the unit and applies its
    /// limits.
    pub(crate) fn admit(
        &self,
        birth: Birth,
        resources: Option<&LinuxResources>,
    ) -> Result<(), CgroupError> {
        let (Some(scope), Side::Parent(pid)) = (&self.scope, birth.side) else {
            return self.move_child_in(birth);
        };
        let start = scope.start(pid);
        start.map_err(|source| CgroupError::Systemd {
            unit: scope.unit.clone(),
            source,
        })?;
        self.make_directories(&layout::Layout::of_host()?)?;
        self.move_child_in(birth)?;
        if let Some(dir) = self.paths.v2() {
            // systemd has delegated the controllers to the scope. They can be enabled below it once it has no processes.
            v2::enable_controllers(dir, dir.parent().unwrap_or(dir))?;
        }
        resources.map_or(Ok(()), |resources| self.apply(resources))
    }

    pub fn paths(&self) -> &CgroupPaths {
        &self.paths
    }

    /// Sets every limit that `resources` names; the others stay.
    pub fn apply(&self, resources: &LinuxResources) -> Result<(), CgroupError> {
        match self.paths.v2() {
            Some(dir) => v2::apply(dir, resources)?,
            None => v1::apply(&self.paths, resources)?,
        }
        scope::set_weights_of_scope(&self.paths, resources)
    }

    /// Freezes every process, and returns once all are frozen. Blocks for milliseconds.
    pub fn freeze(&self) -> Result<(), CgroupError> {
        freezer::freeze(&self.paths)
    }

    pub fn thaw(&self) -> Result<(), CgroupError> {
        freezer::thaw(&self.paths)
    }

    /// Whether it stays frozen for longer than a backup pauses a container. Blocks until that is known.
    pub fn stays_frozen(&self) -> bool {
        freezer::stays_frozen(&self.paths)
    }

    pub fn is_frozen(&self) -> bool {
        freezer::is_frozen(&self.paths)
    }

    pub fn stats(&self) -> Result<Stats, CgroupError> {
        stats::read(&self.paths)
    }

    /// The number of OOM kills in this cgroup; 0 if the kernel does not report it.
    pub fn oom_kills(&self) -> u64 {
        stats::oom_kills(&self.paths)
    }

    /// Subscribes to OOM kill notifications, if the kernel supports them.
    pub(crate) fn watch_oom(&self) -> Option<OomWatch> {
        oom::watch(&self.paths)
    }

    /// Processes of the container, as pids of the caller's namespace.
    pub fn pids(&self) -> Result<Vec<i32>, CgroupError> {
        let Some(dir) = self.any_directory() else {
            return Ok(Vec::new());
        };
        let mut pids = Vec::new();
        collect_pids(dir, &mut pids).map_err(FileError::on("read processes of", dir))?;
        Ok(pids)
    }

    /// One directory that tells the members.
    fn any_directory(&self) -> Option<&Path> {
        self.paths
            .controller("freezer")
            .or_else(|| self.paths.controller("pids"))
            .or(self.paths.unified.as_deref())
            .or_else(|| self.paths.directories().into_iter().next())
    }
}

/// Finds out which hierarchies this host has, for all that follows in this process and its children.
pub(crate) fn read_layout() {
    // The error surfaces when it is used.
    let _ = layout::Layout::of_host();
}
