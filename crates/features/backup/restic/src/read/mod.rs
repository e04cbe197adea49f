//! Restores backups: into a folder that is not there yet, so that a restore that fails changes nothing.

mod attributes;
mod contents;
mod placing;
mod plan;

use std::path::{Component, Path};
use std::sync::Arc;

pub use self::placing::put_in_place;
use self::plan::Plan;
use crate::error::{BackupError, Result};
use crate::format::name;
use crate::format::tree::Node;
use crate::ids::IdMap;
use crate::repository::{BlobReader, Choice, Index, Lock, LockKind, Repository, Snapshot};
use crate::write::Progress;

/// Writes a volume as it was, or one file or folder of it, to `into`, which must not exist. Its parent has to.
/// Returns the backup that it took.
pub(crate) fn restore(
    repository: &Arc<Repository>,
    choice: &Choice,
    part: &Path,
    into: &Path,
    ids: &IdMap,
    progress: &Progress,
) -> Result<Snapshot> {
    // First the lock: the blobs of a backup that is removed after the choice stay while it is held.
    let _lock = Lock::take(repository, LockKind::Shared, progress)?;
    let all = Snapshot::all(repository)?;
    let snapshot = choice.find(&all, &crate::host_name())?;
    let index = Index::load(repository)?;
    let reader = BlobReader::new(repository, &index);
    let node = find(&reader, snapshot, part)?;
    let plan = Plan::make(&reader, node, into, progress)?;
    contents::write(&reader, &plan, progress)?;
    plan.link()?;
    attributes::apply(&plan, ids, progress)?;
    // The host may be turned off as soon as the restore reports success.
    let folder = std::fs::File::open(into.parent().unwrap_or(into));
    let synced = folder.and_then(|folder| Ok(rustix::fs::syncfs(folder)?));
    synced.map_err(skep_files::FileError::on("sync", into))?;
    Ok(snapshot.clone())
}

/// What was backed up, or what is at `part` below it.
fn find(reader: &BlobReader<'_>, snapshot: &Snapshot, part: &Path) -> Result<Node> {
    let missing = || {
        let moment = snapshot.time.to_string();
        BackupError::NotInBackup(part.display().to_string(), moment)
    };
    // restic stores the folders above it, too.
    let [path] = snapshot.paths.as_slice() else {
        return Err(missing());
    };
    let (mut tree, mut found) = (Some(snapshot.tree), None);
    for component in Path::new(path).components().chain(part.components()) {
        let wanted = match component {
            Component::RootDir | Component::CurDir => continue,
            Component::Normal(name) => name::quote(name),
            Component::ParentDir | Component::Prefix(_) => return Err(missing()),
        };
        let mut nodes = reader.tree(tree.ok_or_else(missing)?)?.nodes.into_iter();
        let node = nodes.find(|node| node.name == wanted).ok_or_else(missing)?;
        tree = node.subtree;
        found = Some(node);
    }
    found.ok_or_else(missing)
}
