//! Verifies a repository: that every backup's data is there, and for some or all packs, that it is intact.

use std::collections::HashMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::error::{BackupError, Result};
use crate::format::id::Id;
use crate::parallel;
use crate::progress::Progress;
use crate::repository::{
    BlobKind, BlobLocation, BlobReader, Index, IndexedPack, Lock, PackEntry, Repository, Snapshot,
    StoredPacks, index_files,
};
use crate::store::FileKind;

/// Which packs are read: one of so many equal parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subset {
    /// From zero.
    pub part: u8,
    pub of: u8,
}

impl Subset {
    pub const ALL: Self = Self { part: 0, of: 1 };

    fn contains(self, pack: Id) -> bool {
        pack.bytes()[0].checked_rem(self.of) == Some(self.part)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Checked {
    pub backups: usize,
    pub packs: usize,
    pub packs_read: usize,
    /// The index names them. restic fails on such an index, also if no backup needs them.
    #[serde(default)]
    pub packs_missing: usize,
    /// One sentence for each damaged file, and for each backup that cannot be restored.
    pub problems: Vec<String>,
}

/// Backups may run meanwhile: a snapshot is written after its index and packs, and is read before them here.
pub(crate) fn check(
    repository: &Arc<Repository>,
    data: Option<Subset>,
    progress: &Progress,
) -> Result<Checked> {
    let _lock = Lock::take_to_read(repository, progress)?;
    let (snapshots, indexes) = (Snapshot::readable(repository)?, index_files(repository)?);
    let stored = StoredPacks::list(repository)?;
    let damaged = snapshots.damaged.iter().chain(&indexes.damaged);
    let mut problems: Vec<String> = damaged.map(|(_, error)| error.to_string()).collect();
    let packs = indexes.files.iter().flat_map(|(_, file)| &file.packs);
    let packs: HashMap<Id, &IndexedPack> = packs.map(|pack| (pack.id, pack)).collect();
    let is_read = |pack: &IndexedPack| data.is_some_and(|subset| subset.contains(pack.id));
    let (present, missing): (Vec<_>, Vec<_>) =
        packs.values().copied().partition(|it| stored.has(it));
    let packs_read = present.iter().filter(|pack| is_read(pack)).count();
    let verdicts = parallel::map(present, |pack| {
        Ok((
            pack,
            !is_read(pack) || is_intact(repository, pack, progress)?,
        ))
    })?;
    let fault = |pack: &IndexedPack, why| {
        let name = FileKind::Pack.path(&pack.id.to_string());
        repository.damaged(&name, why).to_string()
    };
    let mut intact = Vec::new();
    for (pack, is_intact) in verdicts {
        match is_intact {
            true => intact.push(pack),
            false => problems.push(fault(pack, "its content has changed")),
        }
    }
    let index = Index::of(intact.into_iter());
    let mut trees = Trees {
        reader: BlobReader::new(repository, &index),
        progress,
        known: HashMap::new(),
    };
    let mut lost = Vec::new();
    for snapshot in &snapshots.files {
        if !trees.is_whole(snapshot.tree)? {
            let (id, paths) = (snapshot.short_id(), snapshot.paths.join(" "));
            let volume = snapshot.volume().unwrap_or(&paths);
            lost.push(format!("backup {id} of {volume} cannot be restored"));
        }
    }
    // A missing pack does no harm once its data is stored again. The next prune drops it from the index.
    if !lost.is_empty() {
        problems.extend(
            missing
                .iter()
                .map(|it| fault(it, "it is missing or truncated")),
        );
    }
    problems.sort();
    problems.append(&mut lost);
    Ok(Checked {
        backups: snapshots.files.len() + snapshots.damaged.len(),
        packs: packs.len(),
        packs_read,
        packs_missing: missing.len(),
        problems,
    })
}

/// Also decrypts each blob: a fault in the writer's memory leaves a pack whose name matches its content.
fn is_intact(repository: &Repository, pack: &IndexedPack, progress: &Progress) -> Result<bool> {
    progress.check()?;
    let content = repository.read(FileKind::Pack, &pack.id.to_string(), None)?;
    progress.add(1, content.len() as u64);
    let no_index = Index::default();
    let reader = BlobReader::new(repository, &no_index);
    let opens = |entry: &PackEntry| {
        let location = BlobLocation {
            pack: 0,
            offset: entry.offset,
            length: entry.length,
            uncompressed_length: entry.uncompressed_length,
        };
        let start = entry.offset as usize;
        let encrypted = content.get(start..start + entry.length as usize);
        encrypted.is_some_and(|encrypted| reader.open(entry.id, location, encrypted).is_ok())
    };
    Ok(Id::of(&content) == pack.id && pack.blobs.iter().all(opens))
}

struct Trees<'a> {
    reader: BlobReader<'a>,
    progress: &'a Progress,
    /// Backups share most of their folders.
    known: HashMap<Id, bool>,
}

impl Trees<'_> {
    /// Whether a folder can be read, and the index has everything below it.
    fn is_whole(&mut self, id: Id) -> Result<bool> {
        if let Some(known) = self.known.get(&id) {
            return Ok(*known);
        }
        self.progress.check()?;
        let (mut is_whole, nodes) = match self.reader.tree(id) {
            Err(BackupError::Damaged { .. }) => (false, Vec::new()),
            tree => (true, tree?.nodes),
        };
        for node in nodes {
            let mut blobs = node.content.iter().flatten();
            is_whole &= blobs.all(|id| self.reader.index.contains(BlobKind::Data, *id));
            if let Some(subtree) = node.subtree {
                is_whole = is_whole && self.is_whole(subtree)?;
            }
        }
        self.known.insert(id, is_whole);
        Ok(is_whole)
    }
}
