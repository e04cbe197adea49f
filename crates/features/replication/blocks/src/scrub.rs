//! Compares one window of an image in use with its replica, to find changes that no write explains.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::hashes::CHUNK;
use crate::stream::is_zero;
use crate::{ImageReader, Range, Ranges};

/// The bytes that are compared at once. Both nodes must agree on it.
pub const WINDOW: u64 = 64 * CHUNK;

/// The content of one chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Checksum {
    Zeros,
    Data([u8; 8]),
    Unreadable,
}

/// The damage in one window.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// What has to be sent to the replica again.
    pub differing: Ranges,
    /// On the primary. The replica keeps what it has there.
    pub unreadable_bytes: u64,
}

/// The chunks of the window at `offset`, in an image of this size.
pub fn chunks(offset: u64, size: u64) -> Vec<Range> {
    let length = WINDOW.min(size.saturating_sub(offset));
    Ranges::from_iter([Range { offset, length }])
        .iter(CHUNK)
        .collect()
}

pub fn checksums(image: &mut ImageReader, chunks: &[Range]) -> Vec<Checksum> {
    let checksum = |chunk: &Range| {
        if image.is_hole(*chunk) {
            return Checksum::Zeros;
        }
        match image.read(*chunk) {
            Ok(data) if is_zero(data) => Checksum::Zeros,
            Ok(data) => {
                let hash = Sha256::digest(data);
                Checksum::Data(std::array::from_fn(|at| hash[at]))
            }
            Err(_) => Checksum::Unreadable,
        }
    };
    chunks.iter().map(checksum).collect()
}

/// Copies the chunks at these offsets, of one window, into files in `dir` that are named by their offsets. They are on disk
/// when this returns. A chunk that cannot be read has nothing to keep.
pub fn keep(image: &Path, offsets: &[u64], dir: &Path) -> io::Result<()> {
    let mut image = ImageReader::open(image)?;
    let window = chunks(offsets.first().copied().unwrap_or_default(), image.size()?);
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)?;
    for chunk in window
        .iter()
        .filter(|chunk| offsets.contains(&chunk.offset))
    {
        if let Ok(data) = image.read(*chunk) {
            let mut file = fs::File::create(dir.join(chunk.offset.to_string()))?;
            file.write_all(data)?;
            file.sync_all()?;
        }
    }
    let mut created = dir.ancestors().take(3);
    created.try_for_each(|dir| fs::File::open(dir)?.sync_all())
}

/// `written` must have all writes from the replica's snapshot until `own` was read.
#[must_use]
pub fn compare(
    chunks: &[Range],
    own: &[Checksum],
    replica: &[Checksum],
    written: &Ranges,
) -> Findings {
    let mut findings = Findings::default();
    for (at, (chunk, own)) in chunks.iter().zip(own).enumerate() {
        if *own == Checksum::Unreadable {
            findings.unreadable_bytes += chunk.length;
        } else if replica.get(at) != Some(own) && !written.overlaps(*chunk) {
            findings.differing.add(*chunk);
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;
    use crate::BLOCK;

    #[test]
    fn only_differences_that_no_write_explains_are_found() {
        let size = 6 * CHUNK + BLOCK;
        let chunks = chunks(0, size);
        let of = |bytes: &[(u64, u8)]| {
            let file = tempfile::NamedTempFile::new().unwrap();
            file.as_file().set_len(size).unwrap();
            for (chunk, byte) in bytes {
                file.as_file()
                    .write_all_at(&[*byte], chunk * CHUNK)
                    .unwrap();
            }
            checksums(&mut ImageReader::open(file.path()).unwrap(), &chunks)
        };
        let own = of(&[(0, 1), (1, 1), (2, 1), (3, 1), (4, 0)]);
        let replica = of(&[(0, 1), (1, 2), (2, 2), (6, 1)]);
        let found = compare(&chunks, &own, &replica, &Ranges::from_iter([chunks[2]]));
        assert_eq!(
            found.differing,
            Ranges::from_iter([1, 3, 6].map(|at| chunks[at]))
        );
        assert_eq!(found.unreadable_bytes, 0);
    }

    #[test]
    fn a_replica_is_repaired_only_from_what_the_primary_can_read() {
        let (chunks, good, bad) = (
            chunks(0, 2 * CHUNK),
            Checksum::Data([1; 8]),
            Checksum::Unreadable,
        );
        let found = compare(&chunks, &[bad, good], &[good, bad], &Ranges::default());
        assert_eq!(found.differing, Ranges::from_iter([chunks[1]]));
        assert_eq!(found.unreadable_bytes, CHUNK);
    }
}
