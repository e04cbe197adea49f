//! Packs: files of a few megabytes that hold many blobs, followed by a list of them.
//!
//! ```text
//! blob | blob | … | list of blobs, encrypted | its length (4 bytes)
//! ```

use serde::{Deserialize, Serialize};
use skep_restic_codec::crypto::CryptoKey;

use super::Repository;
use crate::format::id::Id;

/// A pack of so many bytes takes no more blobs.
pub(crate) const FULL: usize = 16 << 20;
/// glibc maps a buffer of this size separately, and returns it to the system when it is freed. One that grows step by step
/// stays in the heap of each thread that has added to it. Only the pages that are written take memory.
const RESERVED_BYTES: usize = 32 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum BlobKind {
    /// A blob of a file.
    Data,
    /// A folder.
    Tree,
}

/// A blob in a pack, as indexes tell it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PackEntry {
    pub id: Id,
    #[serde(rename = "type")]
    pub kind: BlobKind,
    pub offset: u32,
    pub length: u32,
    /// Zero if it is not compressed.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub uncompressed_length: u32,
}

#[allow(clippy::trivially_copy_pass_by_ref)] // serde wants it so
fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// A pack that is being written.
#[derive(Debug, Default)]
pub(crate) struct OpenPack {
    pub content: Vec<u8>,
    pub entries: Vec<PackEntry>,
}

/// A blob that is ready for a pack.
#[derive(Debug)]
pub(crate) struct EncryptedBlob {
    pub id: Id,
    pub kind: BlobKind,
    pub encrypted: Vec<u8>,
    pub uncompressed_length: u32,
}

impl EncryptedBlob {
    pub(crate) fn new(repository: &Repository, kind: BlobKind, id: Id, content: &[u8]) -> Self {
        let compressed = repository.compress(content);
        // Blobs of files are 8 MB at most, and folders far below 4 GB.
        let length = u32::try_from(content.len()).unwrap_or(u32::MAX);
        Self {
            id,
            kind,
            encrypted: repository
                .key()
                .encrypt(compressed.as_deref().unwrap_or(content)),
            uncompressed_length: if compressed.is_some() { length } else { 0 },
        }
    }
}

impl OpenPack {
    /// Adds a blob, and tells whether the pack is full.
    pub(crate) fn push(&mut self, blob: &EncryptedBlob) -> bool {
        let position = |length: usize| u32::try_from(length).unwrap_or(u32::MAX);
        self.entries.push(PackEntry {
            id: blob.id,
            kind: blob.kind,
            offset: position(self.content.len()),
            length: position(blob.encrypted.len()),
            uncompressed_length: blob.uncompressed_length,
        });
        if self.content.is_empty() {
            self.content.reserve_exact(RESERVED_BYTES);
        }
        self.content.extend_from_slice(&blob.encrypted);
        self.content.len() >= FULL
    }

    /// Appends the list of blobs.
    pub(crate) fn finish(mut self, key: &CryptoKey) -> (Vec<u8>, Vec<PackEntry>) {
        let mut list = Vec::with_capacity(self.entries.len() * 41);
        for entry in &self.entries {
            let is_compressed = entry.uncompressed_length > 0;
            let kind = match entry.kind {
                BlobKind::Data => 0,
                BlobKind::Tree => 1,
            };
            list.push(kind + if is_compressed { 2 } else { 0 });
            list.extend_from_slice(&entry.length.to_le_bytes());
            if is_compressed {
                list.extend_from_slice(&entry.uncompressed_length.to_le_bytes());
            }
            list.extend_from_slice(entry.id.bytes());
        }
        let start = self.content.len();
        key.encrypt_into(&list, &mut self.content);
        let length = u32::try_from(self.content.len() - start).unwrap_or(u32::MAX);
        self.content.extend_from_slice(&length.to_le_bytes());
        (self.content, self.entries)
    }
}
