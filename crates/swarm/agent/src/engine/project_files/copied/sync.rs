//! Applies what the project has changed in a mount: all of it, or nothing.
//!
//! The record of what was synced is in the volume, beside the mounted files. So it moves and is backed up with them, and no
//! container sees it.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, fchown, lchown, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, OFlags};
use serde::{Deserialize, Serialize};
use skep_files::Durability;
use skep_objects::copied_files::{LISTING, ListedFile, Listing};

use super::plan::{self, Change, Plan};
use super::source::{Source, Version};
use super::tree::Tree;
use crate::engine::project_files::no_follow::{open, reserve};

const STAGING: &str = "staging";
/// For more files, one sync of the file system is faster than one for each.
const MAX_SINGLE_SYNCS: usize = 64;
const DIRECTORY_MODE: u32 = 0o755;

/// Paths are relative to the volume.
#[derive(Default, Serialize, Deserialize)]
struct Record {
    synced: Listing,
    /// What a sync was about to write when it was interrupted.
    pending: Listing,
}

/// Returns the paths below the mount that have kept it from syncing. Without a source, a missing mount becomes a directory.
pub(super) fn run(volume: &Path, mount: &Path, source: Option<Source>) -> io::Result<Vec<PathBuf>> {
    let tree = Tree::open(volume)?;
    rustix::fs::flock(&tree.0, FlockOperation::LockExclusive)?;
    create_directories(volume, mount.parent().unwrap_or(mount))?;
    let Some(version) = source.map(Source::open).transpose()? else {
        return create_directories(volume, mount).map(|()| Vec::new());
    };
    let mut record = Record::load(volume, &tree)?;
    let in_volume = |path: &PathBuf| PathBuf::from_iter(mount.iter().chain(path));
    let listed = version.listing.iter();
    let wanted = Listing::from_iter(listed.map(|(path, file)| (in_volume(path), file.clone())));
    let plan = plan::make(&tree, mount, &record.synced, &wanted)?;
    if !plan.conflicts.is_empty() || plan.changes.is_empty() {
        let conflicts = plan.conflicts.iter();
        return Ok(conflicts
            .filter_map(|path| Some(path.strip_prefix(mount).ok()?.to_owned()))
            .collect());
    }
    // A full disk fails here, before the mount changes.
    let staging = volume.join(STAGING);
    let applied = stage(&staging, mount, &plan, &version).and_then(|()| {
        let changes = plan.changes.iter();
        record.pending = changes
            .filter_map(|(path, change)| Some((path.clone(), change.wanted.clone()?)))
            .collect();
        record.store(volume)?;
        apply(&tree, &staging, mount, &plan)
    });
    let _ = fs::remove_dir_all(&staging);
    applied?;
    record
        .synced
        .retain(|path, _| !plan.changes.contains_key(path));
    record.synced.append(&mut record.pending);
    record.store(volume)?;
    Ok(Vec::new())
}

impl Record {
    fn load(volume: &Path, tree: &Tree) -> io::Result<Self> {
        let mut record: Self = match fs::read(volume.join(LISTING)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self::default()),
            // Without a record every file counts as data, which loses nothing.
            bytes => serde_json::from_slice(&bytes?).unwrap_or_default(),
        };
        for (path, file) in std::mem::take(&mut record.pending) {
            if tree
                .find(&path)?
                .is_some_and(|found| found.has_content_of(&file))
            {
                record.synced.insert(path, file);
            }
        }
        Ok(record)
    }

    fn store(&self, volume: &Path) -> io::Result<()> {
        let json = serde_json::to_vec(self)?;
        skep_files::replace(&volume.join(LISTING), &json, 0o600, Durability::Full)
    }
}

/// Leaves whatever is at the path already.
pub(super) fn create_directories(volume: &Path, path: &Path) -> io::Result<()> {
    let (tree, mut above) = (Tree::open(volume)?, PathBuf::new());
    for name in path {
        above.push(name);
        let place = tree.place(&above)?;
        match fs::create_dir(place.path()) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => continue,
            created => created?,
        }
        let dir = open(&place.path(), OFlags::DIRECTORY)?;
        dir.set_permissions(fs::Permissions::from_mode(DIRECTORY_MODE))?;
    }
    Ok(())
}

/// Writes each new file and link under the index of its change.
fn stage(staging: &Path, mount: &Path, plan: &Plan, version: &Version) -> io::Result<()> {
    let _ = fs::remove_dir_all(staging);
    fs::create_dir(staging)?;
    let syncs_each = plan.changes.len() <= MAX_SINGLE_SYNCS;
    for (index, (path, change)) in plan.changes.iter().enumerate() {
        let wanted = change.wanted.as_ref().filter(|wanted| !wanted.is_dir());
        let Some(wanted) = wanted.filter(|_| change.is_rewrite()) else {
            continue;
        };
        let mut content = version.read(path.strip_prefix(mount).map_err(io::Error::other)?)?;
        let staged = staging.join(index.to_string());
        if wanted.is_symlink() {
            let mut target = Vec::new();
            content.read_to_end(&mut target)?;
            symlink(std::ffi::OsStr::from_bytes(&target), &staged)?;
            ignore_unmapped(lchown(&staged, Some(wanted.uid), Some(wanted.gid)))?;
            continue;
        }
        let file = open(&staged, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?;
        io::copy(&mut content, &mut skep_files::reserve::Writer(&file))?;
        set_attributes(&file, change, wanted)?;
        if syncs_each {
            file.sync_all()?;
        }
    }
    if !syncs_each {
        rustix::fs::syncfs(File::open(staging)?)?;
    }
    Ok(())
}

fn apply(tree: &Tree, staging: &Path, mount: &Path, plan: &Plan) -> io::Result<()> {
    for (path, change) in plan.changes.iter().rev() {
        remove_obsolete(tree, path, change)?;
    }
    for (index, (path, change)) in plan.changes.iter().enumerate() {
        let Some(wanted) = &change.wanted else {
            continue;
        };
        let (place, staged) = (tree.place(path)?, staging.join(index.to_string()));
        let is_file = |file: &ListedFile| !file.is_dir() && !file.is_symlink();
        if !change.is_rewrite() || wanted.is_dir() {
            if change.is_rewrite() {
                fs::create_dir(place.path())?;
            }
            if !wanted.is_symlink() {
                set_attributes(&open(&place.path(), OFlags::RDONLY)?, change, wanted)?;
            }
        } else if path == mount && change.found.as_ref().is_some_and(is_file) {
            // Running tasks have mounted this very file, and would lose their writes if it got a new inode.
            let mut file = open(&place.path(), OFlags::WRONLY)?;
            reserve(&file, staged.metadata()?.len())?;
            let bytes = io::copy(&mut File::open(staged)?, &mut file)?;
            file.set_len(bytes)?;
            set_attributes(&file, change, wanted)?;
            file.sync_all()?;
        } else {
            fs::rename(staged, place.path())?;
        }
    }
    Ok(())
}

/// Removes what is no longer wanted, and what is in the way of another type.
fn remove_obsolete(tree: &Tree, path: &Path, change: &Change) -> io::Result<()> {
    let Some(found) = change.found.as_ref().filter(|_| change.is_rewrite()) else {
        return Ok(());
    };
    let place = tree.place(path)?;
    if found.is_dir() {
        return match fs::remove_dir(place.path()) {
            Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => Ok(()),
            removed => removed,
        };
    }
    if change.wanted.as_ref().is_none_or(ListedFile::is_dir) {
        fs::remove_file(place.path())?;
    }
    Ok(())
}

/// An owner or permissions that a container has set stay, because entrypoints give the files to their user.
fn set_attributes(file: &File, change: &Change, wanted: &ListedFile) -> io::Result<()> {
    let found = change
        .found
        .as_ref()
        .filter(|found| found.is_dir() == wanted.is_dir());
    let found = found.filter(|found| !found.is_symlink());
    // A directory that was created for a missing source has these.
    let unlisted = ListedFile {
        mode: DIRECTORY_MODE,
        ..ListedFile::default()
    };
    let synced = change.synced.as_ref().unwrap_or(&unlisted);
    let permissions = |file: &ListedFile| file.mode & 0o1777;
    let owner = found.filter(|found| {
        change.is_beside_data || (found.uid, found.gid) != (synced.uid, synced.gid)
    });
    let mode = found.filter(|found| {
        change.is_beside_data && found.is_dir() || permissions(found) != permissions(synced)
    });
    let owner = owner.unwrap_or(wanted);
    ignore_unmapped(fchown(file, Some(owner.uid), Some(owner.gid)))?;
    file.set_permissions(fs::Permissions::from_mode(permissions(
        mode.unwrap_or(wanted),
    )))
}

/// The daemon's user namespace may lack the ids.
fn ignore_unmapped(changed: io::Result<()>) -> io::Result<()> {
    match changed {
        Err(error) if error.kind() == ErrorKind::InvalidInput => Ok(()),
        other => other,
    }
}
