//! [`PluginPaths`]: where the host has the files of a managed plugin.
//!
//! **Invariant.** Links in the plugin's directories are followed as the plugin sees them, so that none leads to other
//! files of the host.

use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};

/// As many as the kernel follows for one path.
const MAX_LINKS: usize = 40;

/// Directories of a plugin, and where the host has them. The longest that fits counts.
#[derive(Debug, Default)]
pub(crate) struct PluginPaths(Vec<(PathBuf, PathBuf)>);

impl PluginPaths {
    /// In the order in which they are mounted, the root first. A link may be on the way to any of them.
    pub(crate) fn new(places: Vec<(PathBuf, PathBuf)>) -> Self {
        let mut paths = Self::default();
        for (inside, host) in places {
            let inside = paths.followed(&inside).unwrap_or(inside);
            paths.0.push((inside, host));
        }
        paths
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The host path for a path of the plugin; `None` for a symbolic link loop.
    pub(crate) fn on_host(&self, path: &Path) -> Option<PathBuf> {
        self.followed(path).map(|path| self.place(&path))
    }

    /// The path without links and `..`, still as the plugin has it. What does not exist yet stays as it is.
    fn followed(&self, path: &Path) -> Option<PathBuf> {
        let mut found = PathBuf::from("/");
        let mut rest = parts(path);
        let mut links = 0;
        while let Some(part) = rest.pop() {
            if part == ".." {
                found.pop();
                continue;
            }
            found.push(part);
            let Ok(target) = std::fs::read_link(self.place(&found)) else {
                continue;
            };
            links += 1;
            if links > MAX_LINKS {
                return None;
            }
            found.pop();
            if target.is_absolute() {
                found = PathBuf::from("/");
            }
            rest.extend(parts(&target));
        }
        Some(found)
    }

    /// Where the host has a path that has no links.
    fn place(&self, path: &Path) -> PathBuf {
        let places = self.0.iter();
        let fitting = places
            .filter_map(|(inside, host)| Some((inside, host, path.strip_prefix(inside).ok()?)));
        let longest = fitting.max_by_key(|(inside, _, _)| inside.as_os_str().len());
        match longest {
            // With a trailing slash the paths would not compare equal.
            Some((_, host, rest)) if rest.as_os_str().is_empty() => host.clone(),
            Some((_, host, rest)) => host.join(rest),
            None => path.to_owned(),
        }
    }
}

/// Its names and `..`, the last one first.
fn parts(path: &Path) -> Vec<OsString> {
    let parts = path.components().rev();
    let steps = parts.filter(|part| matches!(part, Component::Normal(_) | Component::ParentDir));
    steps.map(|part| part.as_os_str().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn no_path_and_no_link_leads_out_of_a_plugin() {
        let dir = tempfile::tempdir().unwrap();
        let (root, shared) = (dir.path().join("root"), dir.path().join("shared"));
        std::fs::create_dir_all(root.join("data/volumes")).unwrap();
        std::fs::create_dir_all(&shared).unwrap();
        for (target, link) in [
            ("/etc", "absolute"),
            ("../../../../etc", "climb"),
            ("data", "mnt"),
            ("b", "a"),
            ("a", "b"),
        ] {
            symlink(target, root.join(link)).unwrap();
        }
        symlink("/absolute/passwd", shared.join("v2")).unwrap();
        let paths = PluginPaths::new(vec![
            (PathBuf::from("/"), root.clone()),
            (PathBuf::from("/mnt/volumes"), shared.clone()),
        ]);
        for (path, expected) in [
            ("/", Some(root.clone())),
            ("/absolute/passwd", Some(root.join("etc/passwd"))),
            ("/climb/passwd", Some(root.join("etc/passwd"))),
            ("/data/../../etc", Some(root.join("etc"))),
            ("/mnt/volumes/v1/", Some(shared.join("v1"))),
            ("/data/volumes", Some(shared.clone())),
            ("/mnt/volumes/v2", Some(root.join("etc/passwd"))),
            ("/mnt/volumes/../x", Some(root.join("data/x"))),
            ("/a/x", None),
        ] {
            assert_eq!(paths.on_host(path.as_ref()), expected, "{path}");
        }
    }
}
