//! Finds the files of a writable directory that both the project and someone on the node have changed.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::OFlags;
use skep_objects::project_files::Entry;

use super::copier::{content, had_version, is_own, is_tracked, open, path_of, read};

/// `at` reaches `path` through its open parent. What Git ignores is no conflict, because it is left out beside data.
pub(super) fn find(
    markers: &Path,
    at: &Path,
    path: &Path,
    wanted: Option<&Entry>,
) -> io::Result<Vec<PathBuf>> {
    if !wanted.map_or_else(|| is_tracked(markers, path), |new| new.is_tracked) {
        return Ok(Vec::new());
    }
    let Some(found) = read(at)? else {
        return Ok(Vec::new());
    };
    if found.is_dir() && wanted.is_none_or(Entry::is_dir) {
        let dir = open(at, OFlags::DIRECTORY)?;
        let names = fs::read_dir(path_of(&dir))?.map(|entry| Ok(entry?.file_name()));
        let mut conflicts = Vec::new();
        for name in names.collect::<io::Result<BTreeSet<OsString>>>()? {
            let child = wanted.and_then(|new| new.children.get(name.to_str()?));
            conflicts.extend(find(
                markers,
                &path_of(&dir).join(&name),
                &path.join(&name),
                child,
            )?);
        }
        return Ok(conflicts);
    }
    let is_no_change = wanted.is_some_and(|new| {
        // An empty file is a placeholder for data.
        let is_placeholder = content(new).is_some_and(<[u8]>::is_empty);
        is_placeholder || content(new) == content(&found) || had_version(markers, path, new)
    });
    let is_conflict = !is_no_change && !is_own(markers, path, &found);
    Ok(Vec::from_iter(is_conflict.then(|| path.to_owned())))
}
