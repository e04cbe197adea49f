//! Compares three states of a mount: as it was last synced, as the project has it, and as it is.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use skep_objects::copied_files::{ListedFile, Listing};

use super::tree::{Tree, is_absent};

/// All paths are relative to the volume.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub changes: BTreeMap<PathBuf, Change>,
    /// What others have written at paths that the project changes. With any, no change is made.
    pub conflicts: Vec<PathBuf>,
    /// The mount, if it is a file that gets other content. Running tasks have mounted this very file, and would lose their
    /// writes if it got a new inode.
    pub overwritten: Option<PathBuf>,
}

#[derive(Debug)]
pub(super) struct Change {
    pub synced: Option<ListedFile>,
    pub found: Option<ListedFile>,
    pub wanted: Option<ListedFile>,
    /// Others have written to the mount, and count on its owners and on the permissions of its directories.
    pub is_beside_data: bool,
}

impl Change {
    /// Whether the path has to get other content, or be removed.
    pub(super) fn is_rewrite(&self) -> bool {
        !is_same(self.found.as_ref(), self.wanted.as_ref())
    }
}

fn is_same(one: Option<&ListedFile>, other: Option<&ListedFile>) -> bool {
    match (one, other) {
        (Some(one), Some(other)) => one.has_content_of(other),
        _ => one.is_none() && other.is_none(),
    }
}

pub(super) fn make(
    tree: &Tree,
    mount: &Path,
    synced: &Listing,
    wanted: &Listing,
) -> io::Result<Plan> {
    let mut plan = Plan::default();
    let is_missing = match tree.place(mount)?.path().symlink_metadata() {
        Err(error) if is_absent(&error) => true,
        found => found.map(|_| false)?,
    };
    let mut paths = changed_paths(mount, synced, wanted, is_missing);
    let is_beside_data =
        !is_missing && !paths.is_empty() && is_written_by_others(tree, mount, synced)?;
    if is_beside_data {
        paths.retain(|path| {
            !wanted
                .get(path)
                .or(synced.get(path))
                .is_some_and(|file| file.is_ignored)
        });
    }
    let mut parents = BTreeSet::new();
    while let Some(path) = paths.pop_last() {
        let change = Change {
            synced: synced.get(&path).cloned(),
            found: tree.find(&path)?,
            wanted: wanted.get(&path).cloned(),
            is_beside_data,
        };
        // Only its owner or permissions differ in this checkout, which is no reason to touch what others have written.
        let has_same_content = is_same(change.synced.as_ref(), change.wanted.as_ref());
        if has_same_content && change.is_rewrite() && is_beside_data && !parents.contains(&path) {
            continue;
        }
        // A container may have deleted or replaced the directory of a new file.
        if change.found.is_none() && change.wanted.is_some() && path != mount {
            paths.extend(path.parent().map(Path::to_owned));
            parents.extend(path.parent().map(Path::to_owned));
        }
        if is_conflict(tree, &path, &change, synced)? {
            plan.conflicts.push(path.clone());
        }
        plan.changes.insert(path, change);
    }
    plan.conflicts.sort();
    let is_overwritten = plan.changes.get(mount).is_some_and(|change| {
        let is_file = |file: &Option<ListedFile>| file.as_ref().is_some_and(ListedFile::is_file);
        change.is_rewrite() && is_file(&change.found) && is_file(&change.wanted)
    });
    plan.overwritten = is_overwritten.then(|| mount.to_owned());
    Ok(plan)
}

/// What the project has changed. A mount that has vanished begins anew.
fn changed_paths(
    mount: &Path,
    synced: &Listing,
    wanted: &Listing,
    is_missing: bool,
) -> BTreeSet<PathBuf> {
    let before = synced.keys().filter(|path| path.starts_with(mount));
    let mut paths = BTreeSet::from_iter(before.chain(wanted.keys()).cloned());
    // Whether Git ignores a file depends on the checkout, and is no change.
    let essence = |file: &ListedFile| ListedFile {
        is_ignored: false,
        ..file.clone()
    };
    paths.retain(|path| {
        is_missing || synced.get(path).map(essence) != wanted.get(path).map(essence)
    });
    paths
}

fn is_written_by_others(tree: &Tree, mount: &Path, synced: &Listing) -> io::Result<bool> {
    if is_empty_directory(tree, mount) {
        return Ok(synced
            .keys()
            .any(|path| path.starts_with(mount) && path != mount));
    }
    tree.has_foreign(mount, synced)
}

fn is_empty_directory(tree: &Tree, path: &Path) -> bool {
    tree.names(path).is_ok_and(|names| names.is_empty())
}

fn is_conflict(tree: &Tree, path: &Path, change: &Change, synced: &Listing) -> io::Result<bool> {
    let Some(found) = change.found.as_ref().filter(|_| change.is_rewrite()) else {
        return Ok(false);
    };
    if !found.is_dir() {
        return Ok(!is_same(Some(found), change.synced.as_ref()));
    }
    // A removed directory stays for as long as it has others' files. A file cannot take its place.
    let is_replaced = change.wanted.is_some();
    Ok(is_replaced && !is_empty_directory(tree, path) && tree.has_foreign(path, synced)?)
}
