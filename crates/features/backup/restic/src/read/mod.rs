//! Restores backups: into a folder that is not there yet, so that a restore that fails changes nothing.

mod attributes;
mod contents;
mod long_path;
mod plan;

use std::path::{Component, Path};
use std::sync::Arc;
use std::time::Duration;

use self::plan::Plan;
use crate::error::{BackupError, Result};
use crate::format::name;
use crate::format::tree::Node;
use crate::ids::IdMap;
use crate::repository::{BlobReader, Choice, Index, Lock, Repository, Snapshot};
use crate::write::Progress;

/// How long a restore waits for a prune, whose host may have died.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);

/// Writes a volume as it was, or one file or folder of it, to `into`, which must not exist. Its parent has to.
/// The folders above a part go to that path with the extension `parents`, empty and numbered.
/// Returns the backup that it took, and the number of damaged ones, which may be newer.
pub(crate) fn restore(
    repository: &Arc<Repository>,
    choice: &Choice,
    part: &Path,
    into: &Path,
    ids: &IdMap,
    progress: &Progress,
) -> Result<(Snapshot, usize)> {
    // First the lock: the blobs of a backup that is removed after the choice stay while it is held.
    let _lock = Lock::take_to_restore(repository, LOCK_TIMEOUT, progress)?;
    let all = Snapshot::readable(repository)?;
    let snapshot = choice.find(&all.files, &crate::host_name())?;
    let index = Index::load(repository)?;
    let reader = BlobReader::new(repository, &index);
    let (node, parents) = find(&reader, snapshot, part)?;
    let is_root = parents.is_empty();
    for (number, parent) in parents.into_iter().skip(1).enumerate() {
        let (folder, subtree) = (into.with_extension("parents"), None);
        std::fs::create_dir_all(&folder).map_err(skep_files::FileError::on("create", &folder))?;
        let (empty, path) = (Node { subtree, ..parent }, folder.join(number.to_string()));
        attributes::apply(
            &Plan::make(&reader, empty, &path, false, progress)?,
            ids,
            progress,
        )?;
    }
    let plan = Plan::make(&reader, node, into, is_root, progress)?;
    contents::write(&reader, &plan, progress)?;
    plan.link()?;
    attributes::apply(&plan, ids, progress)?;
    // The host may be turned off as soon as the restore reports success.
    let folder = std::fs::File::open(into.parent().unwrap_or(into));
    let synced = folder.and_then(|folder| Ok(rustix::fs::syncfs(folder)?));
    synced.map_err(skep_files::FileError::on("sync", into))?;
    Ok((snapshot.clone(), all.damaged.len()))
}

/// What was backed up, or what is at `part` below it, and the folders above that.
fn find(reader: &BlobReader<'_>, snapshot: &Snapshot, part: &Path) -> Result<(Node, Vec<Node>)> {
    let missing = || {
        let moment = snapshot.time.to_string();
        BackupError::NotInBackup(part.display().to_string(), moment)
    };
    let (mut found, mut parents) = (top_folder(reader, snapshot)?, Vec::new());
    for component in part.components() {
        let wanted = match component {
            Component::RootDir | Component::CurDir => continue,
            Component::Normal(name) => name::quote(name),
            Component::ParentDir | Component::Prefix(_) => return Err(missing()),
        };
        let mut nodes = reader
            .tree(found.subtree.ok_or_else(missing)?)?
            .nodes
            .into_iter();
        let next = nodes.find(|node| node.name == wanted).ok_or_else(missing)?;
        parents.push(std::mem::replace(&mut found, next));
    }
    Ok((found, parents))
}

/// The folder that was backed up. If that is not a single folder, it is one with everything in the snapshot.
///
/// restic also stores the folders above it, as far as its command line named them, while `paths` is always absolute.
fn top_folder(reader: &BlobReader<'_>, snapshot: &Snapshot) -> Result<Node> {
    let names: Vec<String> = match snapshot.paths.as_slice() {
        [path] => Path::new(path).iter().skip(1).map(name::quote).collect(),
        _ => Vec::new(),
    };
    let root = Node::folder(snapshot.tree, snapshot.time);
    'suffixes: for first in 0..names.len() {
        let mut found = root.clone();
        for name in &names[first..] {
            let nodes = found.subtree.map(|tree| reader.tree(tree)).transpose()?;
            match nodes.unwrap_or_default().nodes.as_slice() {
                [only] if only.name == *name && only.subtree.is_some() => found = only.clone(),
                _ => continue 'suffixes,
            }
        }
        return Ok(found);
    }
    Ok(root)
}
