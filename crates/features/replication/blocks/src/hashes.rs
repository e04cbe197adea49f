//! Compares two images on two nodes: each is read locally, and only hashes are sent.

use std::collections::BTreeSet;
use std::io;

use sha2::{Digest as _, Sha256};

use crate::stream::{MAX_PIECE, is_zero};
use crate::{ImageReader, Range, Ranges};

/// Bytes of an image for which there is one hash.
pub const CHUNK: u64 = CHUNK_BYTES as u64;
const CHUNK_BYTES: usize = 64 * 1024;
/// The part of a SHA-256 that is sent.
const HASH: usize = 16;
/// A chunk's offset, little-endian, and its hash.
const ENTRY: usize = 8 + HASH;

/// The offsets and hashes of all chunks that are not zero, one after the other. An image is as large as a disk, and
/// mostly empty.
///
/// # Errors
/// The disk fails.
pub fn of(image: &mut ImageReader) -> io::Result<Vec<u8>> {
    let mut hashes = Vec::new();
    for range in chunks_with_content(image)?.iter(MAX_PIECE) {
        let chunks = image.read(range)?.chunks(CHUNK_BYTES);
        for (data, offset) in chunks.zip((range.offset..).step_by(CHUNK_BYTES)) {
            if !is_zero(data) {
                hashes.extend(offset.to_le_bytes());
                hashes.extend(&Sha256::digest(data)[..HASH]);
            }
        }
    }
    Ok(hashes)
}

/// The most bytes that [`of`] gives for an image of this size.
#[must_use]
pub fn most_bytes(size: u64) -> u64 {
    size.div_ceil(CHUNK) * ENTRY as u64
}

/// Where two images of this size differ, by their hashes.
#[must_use]
pub fn differences(size: u64, own: &[u8], others: &[u8]) -> Ranges {
    let (own, others): (BTreeSet<&[u8]>, BTreeSet<&[u8]>) =
        (own.chunks(ENTRY).collect(), others.chunks(ENTRY).collect());
    let range = |entry: &&[u8]| {
        let offset = u64::from_le_bytes(*entry.first_chunk()?) / CHUNK * CHUNK;
        let length = CHUNK.min(size.checked_sub(offset)?);
        Some(Range { offset, length })
    };
    let differing = own.symmetric_difference(&others);
    differing.filter_map(range).collect()
}

/// Whole chunks, but for the last one of the image.
fn chunks_with_content(image: &ImageReader) -> io::Result<Ranges> {
    let size = image.size()?;
    let content = image.content()?;
    let whole = content.iter(u64::MAX).map(|range| {
        let offset = range.offset / CHUNK * CHUNK;
        let end = (range.offset + range.length).next_multiple_of(CHUNK);
        Range {
            offset,
            length: end.min(size) - offset,
        }
    });
    Ok(whole.collect())
}
