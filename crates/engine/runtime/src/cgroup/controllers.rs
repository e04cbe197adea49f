//! Which limits this kernel has for containers. Some distributions leave controllers off: Raspberry Pi OS that of memory.

use std::path::Path;

use super::CgroupPaths;
use super::files::read;
use super::layout::Layout;

/// What containers can be limited by here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools)] // each is a field of `docker info`
pub struct Controllers {
    pub memory: bool,
    pub swap: bool,
    pub cpu_quota: bool,
    pub cpu_shares: bool,
    pub cpuset: bool,
    pub pids: bool,
}

impl Controllers {
    /// What this host's control groups have files for.
    #[must_use]
    pub fn of_host() -> Self {
        let root = Layout::of_host().and_then(|layout| layout.paths_for(Path::new("/")));
        root.map_or_else(
            |_| Self::of(&CgroupPaths::default()),
            |root| Self::of(&root),
        )
    }

    fn of(root: &CgroupPaths) -> Self {
        let Some(unified) = root.v2() else {
            let has = |controller: &str, file: &str| {
                root.controller(controller)
                    .is_some_and(|dir| dir.join(file).exists())
            };
            return Self {
                memory: has("memory", "memory.limit_in_bytes"),
                swap: has("memory", "memory.memsw.limit_in_bytes"),
                cpu_quota: has("cpu", "cpu.cfs_quota_us"),
                cpu_shares: has("cpu", "cpu.shares"),
                cpuset: has("cpuset", "cpuset.cpus"),
                pids: root.controller("pids").is_some(),
            };
        };
        let known = read(&unified.join("cgroup.controllers")).unwrap_or_default();
        let has = |controller: &str| known.split_whitespace().any(|name| name == controller);
        Self {
            memory: has("memory"),
            swap: has("memory") && counts_swap(unified),
            cpu_quota: has("cpu"),
            cpu_shares: has("cpu"),
            cpuset: has("cpuset"),
            pids: has("pids"),
        }
    }
}

/// The file is in each group that has the controller, which the root does not. `swapaccount=0` removes it.
fn counts_swap(root: &Path) -> bool {
    let groups = std::fs::read_dir(root).into_iter().flatten().flatten();
    let mut limited = groups
        .map(|group| group.path())
        .filter(|group| group.join("memory.max").exists())
        .peekable();
    limited.peek().is_none() || limited.any(|group| group.join("memory.swap.max").exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kernel_may_lack_the_controller_of_memory() {
        let dir = std::env::temp_dir().join(format!("skep-controllers-{}", std::process::id()));
        std::fs::create_dir_all(dir.join("system.slice")).unwrap();
        let root = CgroupPaths {
            unified: Some(dir.clone()),
            ..CgroupPaths::default()
        };
        let with = |controllers: &str| {
            std::fs::write(dir.join("cgroup.controllers"), controllers).unwrap();
            Controllers::of(&root)
        };
        let full = with("cpuset cpu io memory pids\n");
        assert!(full.memory && full.swap && full.cpu_quota && full.cpuset && full.pids);
        let pi = with("cpuset cpu io pids\n");
        assert!(!pi.memory && !pi.swap && pi.cpu_shares && pi.pids);
        std::fs::write(dir.join("system.slice/memory.max"), "max").unwrap();
        assert!(!with("memory").swap);
        std::fs::remove_dir_all(dir).unwrap();
        assert!(!Controllers::of(&CgroupPaths::default()).memory);
    }
}
