//! Fuzz targets for data from other nodes.

use crate::hashes;
use crate::stream::{Piece, PieceReader, PieceWriter};

const SIZE: u64 = 4 << 20;

/// Reads bytes as pieces of an image, and as its hashes.
pub fn pieces(bytes: &[u8]) {
    let mut reader = PieceReader::new(bytes, SIZE);
    while let Ok(Piece::Data(..) | Piece::Zeros(_)) = reader.read() {}
    let differing = hashes::differences(SIZE, &[], bytes);
    let mut ranges = differing.iter(u64::MAX);
    assert!(ranges.all(|range| range.offset + range.length <= SIZE));
}

#[must_use]
pub fn seeds() -> Vec<Vec<u8>> {
    let mut writer = PieceWriter::new(Vec::new());
    let written = writer.piece(0, &[0; 4096]);
    let written = written.and_then(|()| writer.piece(8192, &[1; 4096]));
    written.and_then(|()| writer.end(1)).into_iter().collect()
}
