//! Resolves a symbolic link, whether or not its target exists.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::io;
use std::path::{Component, Path, PathBuf};

use rustix::io::Errno;

/// As many as the kernel follows.
const MAX_LINKS: usize = 40;

/// Resolves all links of an absolute path in the thread's root.
pub(in crate::container) fn resolve(path: &Path) -> io::Result<PathBuf> {
    let mut links = 0;
    let mut rest: VecDeque<OsString> = parts(path).collect();
    let mut at = PathBuf::from("/");
    while let Some(part) = rest.pop_front() {
        if part == ".." {
            at.pop();
            continue;
        }
        let next = at.join(&part);
        let Ok(target) = std::fs::read_link(&next) else {
            at = next;
            continue;
        };
        links += 1;
        if links > MAX_LINKS {
            return Err(Errno::LOOP.into());
        }
        if target.is_absolute() {
            at = PathBuf::from("/");
        }
        parts(&target).rev().for_each(|part| rest.push_front(part));
    }
    Ok(at)
}

fn parts(path: &Path) -> impl DoubleEndedIterator<Item = OsString> + '_ {
    path.components().filter_map(|part| match part {
        Component::Normal(name) => Some(name.to_owned()),
        Component::ParentDir => Some("..".into()),
        Component::RootDir | Component::CurDir | Component::Prefix(_) => None,
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_are_followed_to_places_that_are_not_there() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        for (link, target) in [
            ("beside", "nofile"),
            ("on", "beside"),
            ("up", "../x/./y"),
            ("away", "/no/where"),
            ("loop", "loop"),
        ] {
            symlink(target, root.join(link)).unwrap();
        }
        let check = |link: &str, expect: PathBuf| {
            assert_eq!(resolve(&root.join(link)).unwrap(), expect, "{link}");
        };
        check("beside", root.join("nofile"));
        check("on", root.join("nofile"));
        check("up", root.parent().unwrap().join("x/y"));
        check("away/z", "/no/where/z".into());
        let looped = resolve(&root.join("loop")).unwrap_err();
        assert_eq!(looped.raw_os_error(), Some(Errno::LOOP.raw_os_error()));
    }
}
