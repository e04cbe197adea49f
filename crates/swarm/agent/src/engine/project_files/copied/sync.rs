//! Applies what the project has changed in a mount: all of it, or nothing.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, fchown, lchown, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, OFlags};
use skep_files::reserve::CopyBudget;
use skep_objects::copied_files::{ListedFile, Listing};

use super::plan::{self, Change, Plan};
use super::record::{
    DIRECTORY_MODE, NEW_CONTENT, OLD_CONTENT, Record, STAGING, permissions, unlisted,
};
use super::source::{Source, Version};
use super::tree::{Tree, is_absent};
use crate::engine::project_files::no_follow::{open, reserve};

/// For more files, one sync of the file system is faster than one for each.
const MAX_SINGLE_SYNCS: usize = 64;

/// Called between any two changes of the disk. Its error ends the sync there, as a crash would.
pub(super) type Checkpoint<'a> = &'a dyn Fn() -> io::Result<()>;

/// Returns the paths below the mount that have kept it from syncing. Without a source, a missing mount becomes a directory.
pub(super) fn run(volume: &Path, mount: &Path, source: Option<Source>) -> io::Result<Vec<PathBuf>> {
    run_with_checkpoints(volume, mount, source, &|| Ok(()))
}

pub(super) fn run_with_checkpoints(
    volume: &Path,
    mount: &Path,
    source: Option<Source>,
    checkpoint: Checkpoint<'_>,
) -> io::Result<Vec<PathBuf>> {
    let tree = Tree::open(volume)?;
    rustix::fs::flock(&tree.0, FlockOperation::LockExclusive)?;
    create_directories(volume, mount.parent().unwrap_or(mount))?;
    let Some(version) = source.map(Source::open).transpose()? else {
        return create_directories(volume, mount).map(|()| Vec::new());
    };
    let mut record = Record::load(volume, &tree)?;
    let staging = volume.join(STAGING);
    // An interrupted sync has left it.
    let _ = fs::remove_dir_all(&staging);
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
    if let Err(error) = stage(&tree, &staging, mount, &plan, &version) {
        let _ = fs::remove_dir_all(&staging);
        return Err(error);
    }
    checkpoint()?;
    record.begin(volume, &plan)?;
    apply(&tree, &staging, &plan, checkpoint)?;
    flush(&tree, &plan)?;
    checkpoint()?;
    record.commit(volume)?;
    checkpoint()?;
    let _ = fs::remove_dir_all(&staging);
    Ok(Vec::new())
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

/// Creates each new entry under the index of its change, complete with its owner and permissions.
fn stage(
    tree: &Tree,
    staging: &Path,
    mount: &Path,
    plan: &Plan,
    version: &Version,
) -> io::Result<()> {
    fs::create_dir(staging)?;
    let mut budget = CopyBudget::default();
    let syncs_each = plan.changes.len() <= MAX_SINGLE_SYNCS;
    for (index, (path, change)) in plan.changes.iter().enumerate() {
        let Some(wanted) = change.wanted.as_ref().filter(|_| change.is_rewrite()) else {
            continue;
        };
        let read = || version.read(path.strip_prefix(mount).map_err(io::Error::other)?);
        let mut staged = staging.join(index.to_string());
        if wanted.is_symlink() {
            let mut target = Vec::new();
            read()?.read_to_end(&mut target)?;
            symlink(std::ffi::OsStr::from_bytes(&target), &staged)?;
            ignore_unmapped(lchown(&staged, Some(wanted.uid), Some(wanted.gid)))?;
            continue;
        }
        if plan.overwritten.as_ref() == Some(path) {
            // With both contents, the next sync can tell a half-written file from a container's.
            create_file(
                &staging.join(OLD_CONTENT),
                &mut tree.open_file(path)?,
                &mut budget,
            )?
            .sync_all()?;
            staged = staging.join(NEW_CONTENT);
        }
        let entry = if wanted.is_dir() {
            fs::create_dir(&staged)?;
            open(&staged, OFlags::DIRECTORY)?
        } else {
            create_file(&staged, &mut read()?, &mut budget)?
        };
        set_attributes(&entry, change, wanted, &|| Ok(()))?;
        if syncs_each {
            entry.sync_all()?;
        }
    }
    let directory = File::open(staging)?;
    if syncs_each {
        directory.sync_all()
    } else {
        Ok(rustix::fs::syncfs(directory)?)
    }
}

fn create_file(
    path: &Path,
    content: &mut impl io::Read,
    budget: &mut CopyBudget,
) -> io::Result<File> {
    let file = open(path, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?;
    budget.copy(content, &file)?;
    Ok(file)
}

fn apply(tree: &Tree, staging: &Path, plan: &Plan, checkpoint: Checkpoint<'_>) -> io::Result<()> {
    for (path, change) in plan.changes.iter().rev() {
        checkpoint()?;
        remove_obsolete(tree, path, change)?;
    }
    for (index, (path, change)) in plan.changes.iter().enumerate() {
        let Some(wanted) = &change.wanted else {
            continue;
        };
        checkpoint()?;
        let place = tree.place(path)?;
        if plan.overwritten.as_ref() == Some(path) {
            let mut content = File::open(staging.join(NEW_CONTENT))?;
            let mut file = open(&place.path(), OFlags::WRONLY)?;
            reserve(&file, content.metadata()?.len())?;
            let bytes = io::copy(&mut content, &mut file)?;
            checkpoint()?;
            file.set_len(bytes)?;
            checkpoint()?;
            set_attributes(&file, change, wanted, checkpoint)?;
            file.sync_all()?;
        } else if change.is_rewrite() {
            fs::rename(staging.join(index.to_string()), place.path())?;
        } else if !wanted.is_symlink() {
            let entry = open(&place.path(), OFlags::RDONLY)?;
            set_attributes(&entry, change, wanted, checkpoint)?;
        }
    }
    Ok(())
}

/// Without it, the record could outlast a power loss that undoes the changes.
fn flush(tree: &Tree, plan: &Plan) -> io::Result<()> {
    if plan.changes.len() > MAX_SINGLE_SYNCS {
        return Ok(rustix::fs::syncfs(&tree.0)?);
    }
    let mut changed = BTreeSet::new();
    for (path, change) in &plan.changes {
        if change.is_rewrite() {
            changed.extend(path.parent());
        } else if change.wanted.as_ref().is_some_and(|own| !own.is_symlink()) {
            changed.insert(path.as_path());
        }
    }
    // The record's own replacement syncs the top of the volume.
    changed.remove(Path::new(""));
    for path in changed {
        let is_gone = |change: &Change| change.wanted.as_ref().is_none_or(ListedFile::is_symlink);
        if plan.changes.get(path).is_some_and(is_gone) {
            continue;
        }
        match tree.open_file(path) {
            // The sync or a container has removed it.
            Err(error) if is_absent(&error) => {}
            opened => opened?.sync_all()?,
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
fn set_attributes(
    file: &File,
    change: &Change,
    wanted: &ListedFile,
    checkpoint: Checkpoint<'_>,
) -> io::Result<()> {
    let found = change
        .found
        .as_ref()
        .filter(|found| found.is_dir() == wanted.is_dir());
    let found = found.filter(|found| !found.is_symlink());
    let synced = change.synced.clone().unwrap_or_else(unlisted);
    let owner = found.filter(|found| {
        change.is_beside_data || (found.uid, found.gid) != (synced.uid, synced.gid)
    });
    let mode = found.filter(|found| {
        change.is_beside_data && found.is_dir() || permissions(found) != permissions(&synced)
    });
    let owner = owner.unwrap_or(wanted);
    ignore_unmapped(fchown(file, Some(owner.uid), Some(owner.gid)))?;
    checkpoint()?;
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
