//! Paths within containers, volumes and images. A subpath of a mounted volume or image is resolved to a
//! handle, which refers to the same file even if names change later; links that lead outside are refused.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Mode, OFlags, ResolveFlags};
use rustix::io::Errno;
use skep_image::layered_root::LayeredRoot;

use crate::error::{EngineError, Result};

const MISSING: &str = "no such file or directory";

/// Without `.`, `..` and doubled slashes; absolute.
pub(crate) fn clean(path: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop();
            }
            part => parts.push(part),
        }
    }
    format!("/{}", parts.join("/"))
}

/// The mount option that carries a subpath to skep's own runtime, which resolves it while mounting.
pub(crate) fn option(subpath: &str) -> String {
    format!("x-skep.subpath={subpath}")
}

/// Whether a path stays inside its base directory, by lexical analysis only.
pub(crate) fn is_local(subpath: &str) -> bool {
    let mut depth = 0i32;
    let stays = Path::new(subpath).components().all(|part| {
        match part {
            Component::Normal(_) => depth += 1,
            Component::ParentDir => depth -= 1,
            Component::CurDir => {}
            Component::RootDir | Component::Prefix(_) => return false,
        }
        depth >= 0
    });
    stays && !subpath.is_empty()
}

/// A handle of what is at `subpath` of the directory `root`; of `root` itself when it is empty.
pub(crate) fn open(root: &Path, subpath: &str) -> Result<OwnedFd> {
    find(root, subpath, ResolveFlags::BENEATH)
}

/// Opens a path of a root file system, where links are resolved as for the container's programs.
pub(crate) fn open_place(root: &Path, place: &str) -> Result<OwnedFd> {
    find(root, place, ResolveFlags::IN_ROOT)
}

fn find(root: &Path, subpath: &str, links: ResolveFlags) -> Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let base = rustix::fs::open(root, flags, Mode::empty())
        .map_err(|error| EngineError::io("open", root)(error.into()))?;
    if subpath.is_empty() {
        return Ok(base);
    }
    let resolve = links | ResolveFlags::NO_MAGICLINKS;
    loop {
        match rustix::fs::openat2(&base, subpath, flags, Mode::empty(), resolve) {
            // A rename elsewhere on the system disturbed the walk.
            Err(Errno::AGAIN) => {}
            Ok(found) => return Ok(found),
            Err(Errno::XDEV) => {
                return Err(EngineError::invalid(format!(
                    "path concatenation escapes the base directory, base: {}, subpath: {subpath}",
                    root.display()
                )));
            }
            Err(error) => {
                let why = match error {
                    Errno::NOENT => MISSING.to_owned(),
                    other => io::Error::from(other).to_string(),
                };
                return Err(refused(&root.join(subpath), &why));
            }
        }
    }
}

fn refused(path: &Path, why: &str) -> EngineError {
    let path = path.display();
    EngineError::invalid(format!("cannot access path {path}: lstat {path}: {why}"))
}

/// Refuses a subpath that is in none of these layers, the topmost first.
pub(crate) fn check_layers(layers: &[PathBuf], subpath: &str) -> Result<()> {
    let found = LayeredRoot::new(layers.iter().cloned()).follow(Path::new(subpath), true);
    match found {
        Some(found) if found.missing.as_os_str().is_empty() => Ok(()),
        _ => {
            let top = layers.first().map_or(Path::new("/"), PathBuf::as_path);
            Err(refused(&top.join(subpath), MISSING))
        }
    }
}

/// Resolves a subpath to a path of the host, for other runtimes.
pub(crate) fn resolve(root: &Path, subpath: &str) -> Result<PathBuf> {
    let found = open(root, subpath)?;
    let link = format!("/proc/self/fd/{}", found.as_raw_fd());
    std::fs::read_link(&link).map_err(EngineError::io("read", Path::new(&link)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_cleaned() {
        for (path, expect) in [("/a//b/../c/.", "/a/c"), ("/..", "/"), ("a", "/a")] {
            assert_eq!(clean(path), expect);
        }
    }

    #[test]
    fn words_that_lead_out_are_detected() {
        for local in ["a", "a/b", "a/../b", "./a", "a/.."] {
            assert!(is_local(local), "{local}");
        }
        for not in ["", "/", "/a", "..", "../a", "a/../../b"] {
            assert!(!is_local(not), "{not}");
        }
    }

    #[test]
    fn links_are_followed_within_and_refused_beyond() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap().join("data");
        std::fs::create_dir_all(root.join("etc/here")).unwrap();
        for (name, to) in [
            ("link", "etc/../etc/here"),
            ("out", "/"),
            ("absolute", "/etc/here"),
            ("climb", "../../.."),
            ("far", "out"),
        ] {
            std::os::unix::fs::symlink(to, root.join(name)).unwrap();
        }
        assert_eq!(resolve(&root, "link").unwrap(), root.join("etc/here"));
        let place = open_place(&root, "/absolute").unwrap();
        let link = format!("/proc/self/fd/{}", place.as_raw_fd());
        assert_eq!(std::fs::read_link(link).unwrap(), root.join("etc/here"));
        for name in ["out", "absolute", "climb", "far", "far/etc"] {
            let error = resolve(&root, name).unwrap_err().to_string();
            let expect = format!(
                "path concatenation escapes the base directory, base: {}, subpath: {name}",
                root.display()
            );
            assert_eq!(error, expect);
        }
        let error = resolve(&root, "nowhere").unwrap_err().to_string();
        assert!(error.starts_with("cannot access path "), "{error}");
    }

    #[test]
    fn a_part_of_several_layers_is_in_one_of_them() {
        let dir = tempfile::tempdir().unwrap();
        let layers = ["upper", "lower"].map(|name| dir.path().join(name));
        std::fs::create_dir_all(&layers[0]).unwrap();
        std::fs::create_dir_all(layers[1].join("etc")).unwrap();
        check_layers(&layers, "etc").unwrap();
        let path = layers[0].join("etc/nope");
        let path = path.display();
        let expect = format!("cannot access path {path}: lstat {path}: no such file or directory");
        let error = check_layers(&layers, "etc/nope").unwrap_err();
        assert_eq!(error.to_string(), expect);
    }
}
