//! Stores a stream as one file. This thread reads and cuts it, while others hash, compress and send the blobs.

use std::io::Read;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use parking_lot::Mutex;
use skep_files::FileError;
use skep_restic_codec::chunker::{Chunker, MAX};

use super::packer::Packer;
use crate::error::Result;
use crate::format::id::Id;
use crate::format::reserved::DUMP_FILE;
use crate::format::timestamp::Timestamp;
use crate::format::tree::{Node, NodeKind};
use crate::progress::Progress;
use crate::repository::BlobKind;

/// Each may hold a blob and a pack, so this bounds the memory. It is more than a database's dump keeps busy.
const THREADS: usize = 3;

/// A blob, with its position in the file.
type Chunk = (usize, Vec<u8>);

/// Returns the file. An error of `input` fails the backup.
pub(super) fn store(
    input: &mut dyn Read,
    chunker: &Chunker,
    packer: &Packer<'_>,
    progress: &Progress,
) -> Result<Node> {
    let (chunks, queue) = sync_channel(THREADS);
    let queue = Mutex::new(Some(queue));
    let (size, mut blobs) = std::thread::scope(|scope| -> Result<_> {
        let threads = Vec::from_iter((0..THREADS).map(|_| scope.spawn(|| pack(&queue, packer))));
        let size = cut(input, chunker, chunks, progress);
        let mut blobs = Vec::new();
        for thread in threads {
            let packed = thread.join();
            blobs.extend(packed.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
        }
        Ok((size?, blobs))
    })?;
    blobs.sort_unstable_by_key(|(position, _)| *position);
    progress.add(1, 0);
    Ok(Node {
        name: DUMP_FILE.to_owned(),
        kind: NodeKind::File,
        mode: 0o600,
        size,
        links: 1,
        content: Some(blobs.into_iter().map(|(_, id)| id).collect()),
        subtree: None,
        ..Node::folder(Id::of(&[]), Timestamp::now())
    })
}

/// Returns the stream's length.
fn cut(
    input: &mut dyn Read,
    chunker: &Chunker,
    chunks: SyncSender<Chunk>,
    progress: &Progress,
) -> Result<u64> {
    let mut buffer = Vec::with_capacity(2 * MAX);
    let (mut start, mut size) = (0, 0);
    for position in 0.. {
        // The chunker has to see a whole blob, unless the stream ends.
        if buffer.len() - start < MAX {
            buffer.drain(..std::mem::take(&mut start));
            let room = 2 * MAX - buffer.len();
            let read = input.take(room as u64).read_to_end(&mut buffer);
            read.map_err(FileError::on("read", "the dump"))?;
        }
        progress.check()?;
        let rest = &buffer[start..];
        let length = chunker.cut(rest).unwrap_or(rest.len());
        // The queue is closed when a thread has failed, which returns that error.
        if length == 0 || chunks.send((position, rest[..length].to_vec())).is_err() {
            break;
        }
        start += length;
        size += length as u64;
        progress.add(0, length as u64);
    }
    Ok(size)
}

fn pack(queue: &Mutex<Option<Receiver<Chunk>>>, packer: &Packer<'_>) -> Result<Vec<(usize, Id)>> {
    let mut blobs = Vec::new();
    loop {
        let next = queue.lock().as_ref().and_then(|queue| queue.recv().ok());
        let Some((position, content)) = next else {
            return Ok(blobs);
        };
        let id = packer.add(BlobKind::Data, &content);
        blobs.push((position, id.inspect_err(|_| *queue.lock() = None)?));
    }
}
