//! Where the cgroup of a container is.

use std::path::{Path, PathBuf};

use crate::config::EngineConfig;
use crate::error::{EngineError, Result};
use crate::paths;

/// What the names of the daemon's own cgroups begin with.
const OWN_PREFIX: &str = "docker-skep-";

/// The parent of a daemon's containers, where no other is asked for. Programs that go from a cgroup to a container
/// look for a path that begins with `/docker`, or for `docker/ID` in it. No two daemons have the same.
pub(crate) fn own(instance: &str) -> String {
    format!("{OWN_PREFIX}{instance}/docker")
}

/// The cgroups that the daemon has made above those of its containers, innermost first.
pub(in crate::container) fn made(parent: &str) -> Vec<PathBuf> {
    let parent = PathBuf::from(paths::clean(parent));
    let above = parent.parent().map(Path::to_owned);
    let own = above.filter(|above| {
        above
            .to_string_lossy()
            .starts_with(&format!("/{OWN_PREFIX}"))
    });
    // Before it was the same for all daemons.
    let shared = own.is_some().then(|| PathBuf::from("/skep"));
    [Some(parent), own, shared].into_iter().flatten().collect()
}

/// `cgroupsPath` of a container below `parent`. A slice is systemd's to make, and what is in it a scope.
/// The names of scopes are Docker's, by which programs that watch containers find them.
pub(in crate::container) fn path(parent: &str, id: &str, has_systemd: bool) -> String {
    match has_systemd && parent.ends_with(".slice") {
        true => format!("{}:docker:{id}", parent.trim_matches('/')),
        false => paths::clean(&format!("{parent}/{id}")),
    }
}

/// With systemd as the driver every parent is a slice.
pub(in crate::container) fn validate(parent: &str, config: &EngineConfig) -> Result<()> {
    let is_slice = parent.len() > ".slice".len() && parent.ends_with(".slice");
    if parent.is_empty() || is_slice || !config.systemd_cgroups {
        return Ok(());
    }
    Err(EngineError::invalid(
        "cgroup-parent for systemd cgroup should be a valid slice named as \"xxx.slice\"",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_in_a_slice_is_a_scope_of_systemd() {
        assert_eq!(path("a-b.slice", "1", true), "a-b.slice:docker:1");
        assert_eq!(path("a-b.slice", "1", false), "/a-b.slice/1");
        assert_eq!(path("/any/", "1", true), "/any/1");
        assert_eq!(path("../../x", "1", false), "/x/1");
    }

    #[test]
    fn the_cgroups_of_a_daemon_are_its_own() {
        let parent = own("1a2b3c");
        assert_eq!(path(&parent, "1", false), "/docker-skep-1a2b3c/docker/1");
        let paths = |parent: &str| {
            let paths = made(parent).into_iter();
            let paths = paths.map(|path| path.display().to_string());
            paths.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(
            paths(&parent),
            "/docker-skep-1a2b3c/docker /docker-skep-1a2b3c /skep"
        );
        assert_eq!(paths("/a/b"), "/a/b");
    }

    #[test]
    fn the_driver_systemd_wants_slices() {
        let mut config = EngineConfig::default();
        assert!(validate("/any", &config).is_ok());
        config.systemd_cgroups = true;
        assert!(validate("a.slice", &config).is_ok() && validate("", &config).is_ok());
        assert!(validate("/any", &config).is_err() && validate(".slice", &config).is_err());
    }
}
