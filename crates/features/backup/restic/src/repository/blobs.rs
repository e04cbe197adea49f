//! Reads blobs. Those of folders are close to each other, so whole packs of them are kept for a while.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use skep_restic_codec::zstd;

use super::Repository;
use super::index::{BlobLocation, Index};
use super::pack::BlobKind;
use crate::error::Result;
use crate::format::id::Id;
use crate::format::tree::Tree;
use crate::store::FileKind;

const KEPT_PACKS: usize = 4;
/// A folder with a million of files has some hundreds of megabytes.
const MAX_BLOB: usize = 1 << 30;

type KeptPack = (u32, Arc<Vec<u8>>);

#[derive(Debug)]
pub(crate) struct BlobReader<'a> {
    pub repository: &'a Repository,
    pub index: &'a Index,
    kept: Mutex<VecDeque<KeptPack>>,
}

impl<'a> BlobReader<'a> {
    pub(crate) fn new(repository: &'a Repository, index: &'a Index) -> Self {
        Self {
            repository,
            index,
            kept: Mutex::default(),
        }
    }

    pub(crate) fn tree(&self, id: Id) -> Result<Tree> {
        let missing = || {
            self.repository
                .damaged(&id.to_string(), "it is in no index")
        };
        let location = self.index.find(BlobKind::Tree, id).ok_or_else(missing)?;
        let pack = self.pack(location.pack)?;
        let (start, length) = (location.offset as usize, location.length as usize);
        let encrypted = pack.get(start..start + length).unwrap_or_default();
        let content = self.open(id, location, encrypted)?;
        let tree = serde_json::from_slice(&content);
        tree.map_err(|error| self.repository.damaged(&id.to_string(), &error.to_string()))
    }

    fn pack(&self, number: u32) -> Result<Arc<Vec<u8>>> {
        // Held while it is read: others want the same one.
        let mut kept = self.kept.lock();
        if let Some(at) = kept.iter().position(|(kept, _)| *kept == number)
            && let Some(found) = kept.remove(at)
        {
            kept.push_back(found.clone());
            return Ok(found.1);
        }
        let name = self.index.pack(number);
        let pack = Arc::new(self.repository.read(FileKind::Pack, &name, None)?);
        if kept.len() == KEPT_PACKS {
            kept.pop_front();
        }
        kept.push_back((number, pack.clone()));
        Ok(pack)
    }

    /// The decrypted content, verified against its id.
    pub(crate) fn open(&self, id: Id, location: BlobLocation, encrypted: &[u8]) -> Result<Vec<u8>> {
        let damaged = |why: &str| {
            let name = FileKind::Pack.path(&self.index.pack(location.pack));
            self.repository.damaged(&name, why)
        };
        let mut content = self
            .repository
            .key()
            .decrypt(encrypted)
            .map_err(|_| damaged("a blob failed authentication"))?;
        if location.uncompressed_length > 0 {
            let length = (location.uncompressed_length as usize).min(MAX_BLOB);
            content = zstd::decompress(&content, length).map_err(|why| damaged(&why))?;
        }
        match Id::of(&content) == id {
            true => Ok(content),
            false => Err(damaged("a blob does not match its id")),
        }
    }
}
