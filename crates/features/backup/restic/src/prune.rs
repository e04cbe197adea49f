//! Removes old backups, and prunes the data that is no longer referenced.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use skep_schedule::RetentionPolicy;

use crate::error::{BackupError, Result};
use crate::format::id::Id;
use crate::parallel;
use crate::repository::{
    BlobKind, BlobReader, EncryptedBlob, Index, IndexFile, IndexedPack, Lock, LockKind, PackEntry,
    Repository, Snapshot, StoredPacks, index_files,
};
use crate::retention::Retention;
use crate::store::FileKind;
use crate::write::{Packer, Progress};

/// Small packs are merged once there are this many.
const SMALL_PACKS: usize = 16;
const SMALL: u64 = 4 << 20;
/// No index has many more blobs.
const MAX_INDEX_BLOBS: usize = 40_000;

type Blob = (BlobKind, Id);

/// Removes the backups that are not kept after the one with the id `made`, and returns how many these were.
pub(crate) fn forget(
    repository: &Repository,
    made: &str,
    keep: &RetentionPolicy,
    retention: &Retention,
) -> Result<usize> {
    // A damaged snapshot does not count, so that more of the others are kept.
    let all = Snapshot::readable(repository)?.files;
    let expired = retention.expired(keep, Snapshot::find_made(repository, &all, made)?, &all);
    for id in &expired {
        repository.remove(FileKind::Snapshot, &id.to_string())?;
    }
    Ok(expired.len())
}

/// Frees the space of what no backup has any more. Does nothing while others work on the repository.
///
/// The listings are checked against each other before anything is removed: the snapshots include `made`, a second listing
/// has no others, those of `earlier` that are not listed cannot be read either, and all that they use is in the index and in a listed pack.
pub(crate) fn prune(
    repository: &Arc<Repository>,
    made: &str,
    earlier: &[String],
    progress: &Progress,
) -> Result<bool> {
    let lock = match Lock::take(repository, LockKind::Alone, progress) {
        Err(BackupError::Locked { .. }) => return Ok(false),
        lock => lock?,
    };
    let snapshots = Snapshot::all(repository)?;
    Snapshot::find_made(repository, &snapshots, made)?;
    let files = index_files(repository)?.strict()?;
    let stored = StoredPacks::list(repository)?;
    let packs = files.iter().flat_map(|(_, file)| &file.packs);
    let (packs, missing): (Vec<_>, Vec<_>) = packs.partition(|pack| stored.has(pack));
    let packs: BTreeMap<Id, &IndexedPack> = packs.into_iter().map(|it| (it.id, it)).collect();
    let index = Index::of(packs.values().copied());
    let used = used(repository, &snapshots, &index, progress)?;
    let seen: HashSet<String> = snapshots.iter().map(|it| it.id.to_string()).collect();
    let again = repository.list(FileKind::Snapshot)?;
    if let Some((name, _)) = again.iter().find(|(name, _)| !seen.contains(name)) {
        return Err(repository.not_listed(FileKind::Snapshot, name));
    }
    for name in earlier.iter().filter(|name| !seen.contains(*name)) {
        if Snapshot::exists(repository, name)? {
            return Err(repository.not_listed(FileKind::Snapshot, name));
        }
    }
    let sorted = Sorted::of(packs.into_values(), |pack, entry| {
        let blob = (entry.kind, entry.id);
        // The same blob may be in another pack, too.
        let location = index.find(entry.kind, entry.id);
        let is_here =
            location.is_some_and(|location| index.pack_id(location.pack) == Some(pack.id));
        is_here && used.contains(&blob)
    });
    let kept: HashSet<Id> = sorted.kept.iter().map(|pack| pack.id).collect();
    if sorted.changes || !missing.is_empty() {
        // All blobs in use stay indexed at all times.
        repack(repository, &lock, &sorted.to_repack, progress)?;
        for packs in in_files(sorted.kept) {
            lock.verify()?;
            repository.write_json(FileKind::Index, &IndexFile { packs })?;
        }
        for (name, _) in &files {
            lock.verify()?;
            repository.remove(FileKind::Index, name)?;
        }
    }
    // Also what killed backups left. Packs that were written since the listing are not in it.
    let unused = stored.0.keys().filter(|id| !kept.contains(id)).collect();
    lock.verify()?;
    parallel::map(unused, |id: &Id| {
        lock.check()?;
        repository.remove(FileKind::Pack, &id.to_string())
    })?;
    Ok(true)
}

/// The blobs of all files and folders that a backup has. It is an error if `index` lacks one.
fn used(
    repository: &Repository,
    snapshots: &[Snapshot],
    index: &Index,
    progress: &Progress,
) -> Result<HashSet<Blob>> {
    let reader = BlobReader::new(repository, index);
    let mut used = HashSet::new();
    for snapshot in snapshots {
        let mut add = |kind, id| match index.contains(kind, id) {
            true => Ok(used.insert((kind, id))),
            false => {
                let name = FileKind::Snapshot.path(&snapshot.id.to_string());
                Err(repository.damaged(
                    &name,
                    "some of its data is missing, or the server does not list it",
                ))
            }
        };
        let mut open = vec![snapshot.tree];
        while let Some(tree) = open.pop() {
            progress.check()?;
            if !add(BlobKind::Tree, tree)? {
                continue;
            }
            for node in reader.tree(tree)?.nodes {
                open.extend(node.subtree);
                for id in node.content.into_iter().flatten() {
                    add(BlobKind::Data, id)?;
                }
            }
        }
    }
    Ok(used)
}

/// Packs, grouped by what happens to them. Unused packs are in neither group.
#[derive(Debug, Default)]
struct Sorted {
    kept: Vec<IndexedPack>,
    /// With the blobs that are used.
    to_repack: Vec<(Id, Vec<PackEntry>)>,
    changes: bool,
}

impl Sorted {
    fn of<'a>(
        packs: impl Iterator<Item = &'a IndexedPack>,
        is_used: impl Fn(&IndexedPack, &PackEntry) -> bool,
    ) -> Self {
        let mut sorted = Self::default();
        let mut small = Vec::new();
        for pack in packs {
            let bytes = |entries: &[PackEntry]| -> u64 {
                entries.iter().map(|entry| u64::from(entry.length)).sum()
            };
            let mut needed = pack.blobs.clone();
            needed.retain(|entry| is_used(pack, entry));
            let (all, needed_bytes) = (bytes(&pack.blobs), bytes(&needed));
            if needed.is_empty() {
                sorted.changes = true;
            } else if needed_bytes * 2 < all {
                sorted.to_repack.push((pack.id, needed));
            } else if all < SMALL {
                small.push((pack, needed));
            } else {
                sorted.kept.push(pack.clone());
            }
        }
        match small.len() > SMALL_PACKS {
            true => {
                let small = small.into_iter().map(|(pack, needed)| (pack.id, needed));
                sorted.to_repack.extend(small);
            }
            false => sorted
                .kept
                .extend(small.into_iter().map(|(pack, _)| pack.clone())),
        }
        sorted.changes |= !sorted.to_repack.is_empty();
        sorted
    }
}

/// Puts blobs into new packs, encrypted as they are.
fn repack(
    repository: &Repository,
    lock: &Lock,
    packs: &[(Id, Vec<PackEntry>)],
    progress: &Progress,
) -> Result<()> {
    let nothing = Index::default();
    let packer = Packer::new(repository, lock, &nothing);
    parallel::map(packs.iter().collect(), |(id, entries)| {
        progress.check()?;
        let name = id.to_string();
        let pack = repository.read(FileKind::Pack, &name, None)?;
        for entry in entries {
            let start = entry.offset as usize;
            let encrypted = pack.get(start..start + entry.length as usize);
            let cut = || repository.damaged(&FileKind::Pack.path(&name), "it is truncated");
            packer.push(&EncryptedBlob {
                id: entry.id,
                kind: entry.kind,
                encrypted: encrypted.ok_or_else(cut)?.to_vec(),
                uncompressed_length: entry.uncompressed_length,
            })?;
        }
        Ok(())
    })?;
    packer.finish()
}

/// Packs as files of the index have them.
fn in_files(packs: Vec<IndexedPack>) -> Vec<Vec<IndexedPack>> {
    let (mut files, mut blobs) = (vec![Vec::new()], 0);
    for pack in packs {
        if blobs > MAX_INDEX_BLOBS {
            files.push(Vec::new());
            blobs = 0;
        }
        blobs += pack.blobs.len();
        if let Some(file) = files.last_mut() {
            file.push(pack);
        }
    }
    files.retain(|file| !file.is_empty());
    files
}
