//! Stores new blobs: packs them, uploads full packs, and records them in the index.

use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::error::Result;
use crate::format::id::Id;
use crate::repository::{
    BlobKind, EncryptedBlob, Index, IndexFile, IndexedPack, Lock, OpenPack, PackEntry, Repository,
};
use crate::store::FileKind;

/// An index is written after this many blobs or this much time, so that a backup that resumes after a crash need not
/// upload indexed blobs again.
const MAX_INDEX_BLOBS: usize = 40_000;
const INDEX_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct Packer<'a> {
    repository: &'a Repository,
    lock: &'a Lock,
    index: &'a Index,
    /// Blobs that came since the index was read.
    new: Mutex<HashSet<(BlobKind, Id)>>,
    /// One for files and one for folders, so that these are close to each other.
    open: [Mutex<OpenPack>; 2],
    sent: Mutex<Sent>,
    pub added: AtomicU64,
    pub added_packed: AtomicU64,
}

/// Packs that no index has yet.
#[derive(Debug)]
struct Sent {
    packs: Vec<IndexedPack>,
    blobs: usize,
    since: Instant,
}

impl Sent {
    fn new() -> Self {
        Self {
            packs: Vec::new(),
            blobs: 0,
            since: Instant::now(),
        }
    }
}

impl<'a> Packer<'a> {
    pub(crate) fn new(repository: &'a Repository, lock: &'a Lock, index: &'a Index) -> Self {
        Self {
            repository,
            lock,
            index,
            new: Mutex::default(),
            open: <[Mutex<OpenPack>; 2]>::default(),
            sent: Mutex::new(Sent::new()),
            added: AtomicU64::new(0),
            added_packed: AtomicU64::new(0),
        }
    }

    /// Stores a blob, if it is not there.
    pub(crate) fn add(&self, kind: BlobKind, content: &[u8]) -> Result<Id> {
        let id = Id::of(content);
        if self.index.contains(kind, id) || !self.new.lock().insert((kind, id)) {
            return Ok(id);
        }
        let blob = EncryptedBlob::new(self.repository, kind, id, content);
        self.added
            .fetch_add(content.len() as u64, Ordering::Relaxed);
        self.push(&blob)?;
        Ok(id)
    }

    /// Stores what is encrypted already.
    pub(crate) fn push(&self, blob: &EncryptedBlob) -> Result<()> {
        let encrypted = blob.encrypted.len() as u64;
        self.added_packed.fetch_add(encrypted, Ordering::Relaxed);
        let full = {
            let mut open = self.open[blob.kind as usize].lock();
            match open.push(blob) {
                true => std::mem::take(&mut *open),
                false => return Ok(()),
            }
        };
        self.send(full)
    }

    fn send(&self, pack: OpenPack) -> Result<()> {
        if pack.entries.is_empty() {
            return Ok(());
        }
        self.lock.check()?;
        let (content, blobs) = pack.finish(self.repository.key());
        let id = self.repository.write(FileKind::Pack, &content)?;
        drop(content);
        self.note(id, blobs)
    }

    fn note(&self, id: Id, blobs: Vec<PackEntry>) -> Result<()> {
        let due = {
            let mut sent = self.sent.lock();
            sent.blobs += blobs.len();
            sent.packs.push(IndexedPack { id, blobs });
            if sent.blobs < MAX_INDEX_BLOBS && sent.since.elapsed() < INDEX_INTERVAL {
                return Ok(());
            }
            std::mem::replace(&mut *sent, Sent::new())
        };
        self.write_index(due)
    }

    fn write_index(&self, sent: Sent) -> Result<()> {
        if !sent.packs.is_empty() {
            // Without the lock, a prune may have removed these packs.
            self.lock.verify()?;
            let file = IndexFile { packs: sent.packs };
            self.repository.write_json(FileKind::Index, &file)?;
        }
        Ok(())
    }

    /// Sends what is left. All blobs can be found afterwards.
    pub(crate) fn finish(&self) -> Result<()> {
        for open in &self.open {
            let rest = std::mem::take(&mut *open.lock());
            self.send(rest)?;
        }
        let sent = std::mem::replace(&mut *self.sent.lock(), Sent::new());
        self.write_index(sent)
    }
}
