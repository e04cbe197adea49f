//! The index: which blobs a repository has, and in which packs.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use super::Repository;
use super::pack::{BlobKind, PackEntry};
use super::readable::Readable;
use crate::error::Result;
use crate::format::id::Id;
use crate::parallel;
use crate::store::FileKind;

/// One file of the folder `index`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct IndexFile {
    #[serde(default)]
    pub packs: Vec<IndexedPack>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct IndexedPack {
    pub id: Id,
    pub blobs: Vec<PackEntry>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BlobLocation {
    /// A number for [`Index::pack`].
    pub pack: u32,
    pub offset: u32,
    pub length: u32,
    /// Zero if it is not compressed.
    pub uncompressed_length: u32,
}

#[derive(Debug, Default)]
pub(crate) struct Index {
    packs: Vec<Id>,
    blobs: HashMap<(BlobKind, Id), BlobLocation>,
}

/// The packs that the store has, with their sizes. An index may name others: packs get lost, or are pruned while a
/// backup that lost its lock goes on.
#[derive(Debug)]
pub(crate) struct StoredPacks(pub HashMap<Id, u64>);

impl StoredPacks {
    /// To be called after the index is read: a pack is written before the index that names it.
    pub(crate) fn list(repository: &Repository) -> Result<Self> {
        let files = repository.list(FileKind::Pack)?.into_iter();
        let packs = files.filter_map(|(name, size)| Some((Id::parse(&name)?, size)));
        Ok(Self(packs.collect()))
    }

    /// Whether the pack exists, and is long enough for its blobs.
    pub(crate) fn has(&self, pack: &IndexedPack) -> bool {
        let end = |entry: &PackEntry| u64::from(entry.offset) + u64::from(entry.length);
        let size = self.0.get(&pack.id);
        size.is_some_and(|size| pack.blobs.iter().all(|entry| end(entry) <= *size))
    }
}

impl Index {
    /// For a restore. A blob is looked for in a missing pack only if no other pack has it.
    pub(crate) fn load(repository: &Repository) -> Result<Self> {
        let (stored, missing) = stored_and_missing(repository)?;
        Ok(Self::of(missing.iter().chain(&stored)))
    }

    /// For a backup, which has to store again what was in missing packs. Also returns the number of those.
    pub(crate) fn load_stored(repository: &Repository) -> Result<(Self, usize)> {
        let (stored, missing) = stored_and_missing(repository)?;
        Ok((Self::of(stored.iter()), missing.len()))
    }

    /// Of the packs that have the same blob, the last one counts.
    pub(crate) fn of<'a>(packs: impl Iterator<Item = &'a IndexedPack>) -> Self {
        let mut index = Self::default();
        packs.for_each(|pack| index.add(pack));
        index
    }

    fn add(&mut self, pack: &IndexedPack) {
        let number = u32::try_from(self.packs.len()).unwrap_or(u32::MAX);
        self.packs.push(pack.id);
        for entry in &pack.blobs {
            let location = BlobLocation {
                pack: number,
                offset: entry.offset,
                length: entry.length,
                uncompressed_length: entry.uncompressed_length,
            };
            self.blobs.insert((entry.kind, entry.id), location);
        }
    }

    pub(crate) fn contains(&self, kind: BlobKind, id: Id) -> bool {
        self.blobs.contains_key(&(kind, id))
    }

    pub(crate) fn find(&self, kind: BlobKind, id: Id) -> Option<BlobLocation> {
        self.blobs.get(&(kind, id)).copied()
    }

    pub(crate) fn pack_id(&self, number: u32) -> Option<Id> {
        self.packs.get(number as usize).copied()
    }

    /// The name of a pack.
    pub(crate) fn pack(&self, number: u32) -> String {
        let pack = self.pack_id(number);
        pack.as_ref().map(Id::to_string).unwrap_or_default()
    }
}

fn stored_and_missing(repository: &Repository) -> Result<(Vec<IndexedPack>, Vec<IndexedPack>)> {
    let files = files(repository)?.files;
    let stored = StoredPacks::list(repository)?;
    let packs = files.into_iter().flat_map(|(_, file)| file.packs);
    Ok(packs.partition(|pack| stored.has(pack)))
}

/// All files of the folder `index`, with their names.
pub(crate) fn files(repository: &Repository) -> Result<Readable<(String, IndexFile)>> {
    let names = repository.list(FileKind::Index)?;
    let names: Vec<String> = names.into_iter().map(|(name, _)| name).collect();
    Readable::of(parallel::map(names, |name| {
        let file = repository.read_json(FileKind::Index, &name);
        Ok((name.clone(), file.map(|file| (name, file))))
    })?)
}
