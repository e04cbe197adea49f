//! Which cgroup hierarchies this host has, and where.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};
use std::sync::OnceLock;

use skep_files::FileError;
use skep_files::mountinfo::{self, Mount};

use super::{CgroupError, CgroupPaths};

/// Controllers of version 1. A mount's options hold their names among others.
const V1_CONTROLLERS: [&str; 14] = [
    "cpu",
    "cpuacct",
    "cpuset",
    "memory",
    "devices",
    "freezer",
    "blkio",
    "pids",
    "hugetlb",
    "net_cls",
    "net_prio",
    "perf_event",
    "rdma",
    "misc",
];

#[derive(Debug, Default, Clone)]
pub(super) struct Layout {
    v1: BTreeMap<String, PathBuf>,
    unified: Option<PathBuf>,
}

impl Layout {
    /// Read once for this process and those that it forks: the table of mounts grows with each container.
    /// A host that has no hierarchies may get them yet.
    pub(super) fn of_host() -> Result<Self, CgroupError> {
        static KNOWN: OnceLock<Layout> = OnceLock::new();
        if let Some(known) = KNOWN.get() {
            return Ok(known.clone());
        }
        let layout = Self::from_mounts(&mountinfo::read()?);
        if layout.unified.is_none() && layout.v1.is_empty() {
            return Ok(layout);
        }
        Ok(KNOWN.get_or_init(|| layout).clone())
    }

    fn from_mounts(mounts: &[Mount]) -> Self {
        let mut layout = Self::default();
        for mount in mounts {
            match mount.fs_type.as_str() {
                "cgroup2" => {
                    layout.unified.get_or_insert_with(|| mount.point.clone());
                }
                "cgroup" => {
                    let named = |o: &&str| V1_CONTROLLERS.contains(o) || o.starts_with("name=");
                    for name in mount.super_options.split(',').filter(named) {
                        layout
                            .v1
                            .entry(name.into())
                            .or_insert_with(|| mount.point.clone());
                    }
                }
                _ => {}
            }
        }
        layout
    }

    /// Where a container with this `cgroupsPath` lives.
    pub(super) fn paths_for(&self, cgroups_path: &Path) -> Result<CgroupPaths, CgroupError> {
        if cgroups_path.components().any(|c| c == Component::ParentDir) {
            return Err(CgroupError::Invalid(format!(
                "cgroupsPath {} escapes its parent cgroup",
                cgroups_path.display()
            )));
        }
        let own = if cgroups_path.is_absolute() {
            ProcessCgroups::default()
        } else {
            ProcessCgroups::read("self")?
        };
        let inside = cgroups_path.strip_prefix("/").unwrap_or(cgroups_path);
        Ok(self.below(&own, inside))
    }

    pub(super) fn paths_of(&self, pid: i32) -> Result<CgroupPaths, CgroupError> {
        let own = ProcessCgroups::read(&pid.to_string())?;
        Ok(self.below(&own, Path::new("")))
    }

    fn below(&self, own: &ProcessCgroups, inside: &Path) -> CgroupPaths {
        let place = |mount: &Path, own: Option<&PathBuf>| {
            let own = own.map(|own| own.strip_prefix("/").unwrap_or(own));
            let parts = [own, Some(inside)].into_iter().flatten();
            let parts = parts.filter(|part| !part.as_os_str().is_empty());
            parts.fold(mount.to_owned(), |path, part| path.join(part))
        };
        let v1 = self.v1.iter();
        let v1 = v1.map(|(name, mount)| (name.clone(), place(mount, own.0.get(name))));
        let unified = self.unified.as_deref();
        CgroupPaths {
            v1: v1.collect(),
            unified: unified.map(|mount| place(mount, own.0.get(""))),
        }
    }

    /// The mount point that `dir` is below.
    pub(super) fn root_of(&self, dir: &Path) -> &Path {
        self.v1
            .values()
            .chain(&self.unified)
            .map(PathBuf::as_path)
            .filter(|mount| dir.starts_with(mount))
            .max_by_key(|mount| mount.as_os_str().len())
            .unwrap_or(Path::new("/"))
    }
}

/// Controller (`""` for version 2) to path, from `/proc/PID/cgroup`.
#[derive(Default)]
struct ProcessCgroups(BTreeMap<String, PathBuf>);

impl ProcessCgroups {
    fn read(pid: &str) -> Result<Self, CgroupError> {
        let path = Path::new("/proc").join(pid).join("cgroup");
        Ok(Self::parse(
            &fs::read_to_string(&path).map_err(FileError::on("read", &path))?,
        ))
    }

    fn parse(text: &str) -> Self {
        let mut own = BTreeMap::new();
        for line in text.lines() {
            let mut parts = line.splitn(3, ':').skip(1);
            if let (Some(names), Some(path)) = (parts.next(), parts.next()) {
                for name in names.split(',') {
                    own.insert(name.to_owned(), PathBuf::from(path));
                }
            }
        }
        Self(own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount(fs_type: &str, target: &str, options: &str) -> Mount {
        Mount {
            point: target.into(),
            fs_type: fs_type.into(),
            super_options: options.into(),
            ..Mount::default()
        }
    }

    #[test]
    fn a_hybrid_host_has_every_hierarchy() {
        let layout = Layout::from_mounts(&[
            mount("cgroup", "/c/cpu,cpuacct", "rw,cpu,cpuacct"),
            mount("cgroup", "/c/systemd", "rw,xattr,name=systemd"),
            mount("cgroup2", "/c/unified", "rw,nsdelegate"),
        ]);
        let paths = layout.paths_for(Path::new("/skep/one")).unwrap();
        assert_eq!(paths.controller("cpu"), paths.controller("cpuacct"));
        assert_eq!(
            paths.controller("cpu"),
            Some(Path::new("/c/cpu,cpuacct/skep/one"))
        );
        assert_eq!(
            paths.controller("name=systemd"),
            Some(Path::new("/c/systemd/skep/one"))
        );
        assert_eq!(
            paths.unified.as_deref(),
            Some(Path::new("/c/unified/skep/one"))
        );
        assert_eq!(paths.directories().len(), 3);
        assert!(!paths.is_v2());
    }

    #[test]
    fn named_hierarchies_alone_leave_version_2_in_charge() {
        let layout = Layout::from_mounts(&[
            mount("cgroup2", "/c", "rw"),
            mount("cgroup", "/c/systemd", "rw,name=systemd"),
        ]);
        assert!(layout.paths_for(Path::new("/a")).unwrap().is_v2());
    }

    #[test]
    fn a_path_that_climbs_is_refused() {
        assert!(
            Layout::default()
                .paths_for(Path::new("/a/../../b"))
                .is_err()
        );
    }

    #[test]
    fn own_cgroups_are_parsed() {
        let own = ProcessCgroups::parse("4:cpu,cpuacct:/x\n0::/y:z\n");
        assert_eq!(own.0["cpuacct"], Path::new("/x"));
        assert_eq!(own.0[""], Path::new("/y:z"));
    }
}
