//! Containers whose cgroup is a scope of systemd.
//!
//! systemd owns the files of the scope's own directory and writes them again whenever it likes. So the
//! container, with its limits, is in a cgroup below it:
//!
//! ```text
//! system.slice/docker-ID.scope/container
//! ```
//!
//! Weights hold among siblings, and the container has none there. systemd gets those for the scope.

use std::path::{Path, PathBuf};

use oci_spec::runtime::LinuxResources;

use super::{CgroupError, CgroupPaths, v2};
use crate::systemd::{Scope, set_weights};

/// The container's own cgroup in its scope.
const CONTAINER_CGROUP: &str = "container";

/// `SLICE:PREFIX:NAME`, as runtimes are asked to leave the cgroup to systemd.
pub(super) fn parse(cgroups_path: &Path) -> Option<Scope> {
    let mut parts = cgroups_path.to_str()?.split(':');
    let (slice, prefix, name) = (parts.next()?, parts.next()?, parts.next()?);
    if parts.next().is_some() || slice.contains('/') || name.is_empty() || name.contains('/') {
        return None;
    }
    let slice = if slice.is_empty() {
        "system.slice"
    } else {
        slice
    };
    let unit = match prefix {
        "" => format!("{name}.scope"),
        prefix => format!("{prefix}-{name}.scope"),
    };
    Some(Scope {
        slice: slice.to_owned(),
        unit,
    })
}

/// The container's cgroup, from the root of the hierarchy.
pub(super) fn container_cgroup(scope: &Scope) -> PathBuf {
    scope.directory().join(CONTAINER_CGROUP)
}

/// The scope that a directory is the container's cgroup of.
fn scope_above(dir: &Path) -> Option<&Path> {
    let scope = dir.parent().filter(|_| dir.ends_with(CONTAINER_CGROUP))?;
    let is_scope = scope.extension().is_some_and(|end| end == "scope");
    is_scope.then_some(scope)
}

/// Gives a scope the weights that `resources` names.
pub(super) fn set_weights_of_scope(
    paths: &CgroupPaths,
    resources: &LinuxResources,
) -> Result<(), CgroupError> {
    let unit = paths.v2().and_then(scope_above).and_then(Path::file_name);
    let Some(unit) = unit.and_then(|name| name.to_str()) else {
        return Ok(());
    };
    let shares = resources.cpu().as_ref().and_then(|cpu| cpu.shares());
    let io = resources.block_io().as_ref().and_then(|io| io.weight());
    let cpu = shares.filter(|shares| *shares != 0).map(v2::weight_of);
    let io = io.filter(|weight| *weight != 0).map(v2::io_weight_of);
    let weights = [("CPUWeight", cpu), ("IOWeight", io)];
    let weights = weights.into_iter();
    let weights: Vec<_> = weights
        .filter_map(|(name, weight)| Some((name, weight?)))
        .collect();
    if weights.is_empty() {
        return Ok(());
    }
    set_weights(unit, &weights).map_err(|source| CgroupError::Systemd {
        unit: unit.to_owned(),
        source,
    })
}

/// Removes a scope's leftovers from the version 1 hierarchies, of which systemd manages only its own. There,
/// and on version 2, systemd removes the scope when the last process exits.
pub(super) fn remove_leftovers(paths: &CgroupPaths) {
    for (controller, dir) in &paths.v1 {
        if let Some(scope) = scope_above(dir).filter(|_| !controller.starts_with("name=")) {
            // It may be systemd's all the same, or shared with another controller.
            let _ = std::fs::remove_dir(scope);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_for_systemd_names_slice_and_scope() {
        let check = |path: &str, expect: Option<&str>| {
            let found = parse(Path::new(path)).map(|scope| container_cgroup(&scope));
            assert_eq!(found.as_deref(), expect.map(Path::new), "{path}");
        };
        let inside = "a.slice/a-b.slice/docker-1.scope/container";
        check("a-b.slice:docker:1", Some(inside));
        check("::1", Some("system.slice/1.scope/container"));
        check("/skep/1", None);
        check("/x:y:z", None);
        check("a.slice:docker:", None);
    }

    #[test]
    fn only_the_container_s_own_cgroup_is_below_its_scope() {
        let scope = |path: &'static str| scope_above(Path::new(path));
        assert_eq!(scope("/c/a.scope/container"), Some(Path::new("/c/a.scope")));
        assert_eq!(scope("/c/a.scope/other"), None);
        assert_eq!(scope("/skep/container"), None);
    }
}
