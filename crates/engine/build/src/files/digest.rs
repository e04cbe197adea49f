//! The digest of files, by which the cache knows them: their times do not count.
//!
//! The digest of a file's content is kept as an extended attribute of the file, with size and time of the change that
//! it belongs to, and the inode number: a copy has the attribute too, and what is written into it may have the same
//! length and time. So a context of which little changed needs little more than `stat` calls.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

use rustix::fs::XattrFlags;
use sha2::{Digest, Sha256};
use skep_image::parallel;

use super::select::{MIN_FILES_PER_THREAD, SelectedFile, Selection};
use crate::BuildError;

const XATTR: &str = "trusted.skep.digest";
/// Size, seconds, nanoseconds and the inode number: they precede the digest in the attribute.
const STATE_BYTES: usize = 32;
/// Larger files are read by several threads, in parts of this size.
const PART_BYTES: usize = 4 << 20;

/// The digest of a selection: names, kinds, modes, owners and contents.
pub(crate) fn digest(selection: &Selection) -> Result<String, BuildError> {
    let mut hash = Sha256::new();
    for found in selection.found() {
        if !found.entry.is_dir() {
            hash.update(found.name.as_bytes());
            hash.update([0]);
        }
        selection.walk(found, &mut |files| {
            for part in parallel::map(files, MIN_FILES_PER_THREAD, digested_bytes) {
                hash.update(part?);
            }
            Ok(())
        })?;
    }
    Ok(hex::encode(hash.finalize()))
}

/// What the digest covers of a file or directory.
fn digested_bytes(file: &SelectedFile<'_>) -> Result<Vec<u8>, BuildError> {
    let (meta, top) = (&file.meta, file.entry.top());
    let name = file.place.as_os_str().as_bytes();
    let mut bytes = (name.len() as u64).to_le_bytes().to_vec();
    bytes.extend_from_slice(name);
    // If only a directory's content is selected, its mode is not copied.
    if !name.is_empty() || !meta.is_dir() {
        for number in [meta.mode(), meta.uid(), meta.gid()] {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
    }
    if meta.is_file() {
        bytes.extend_from_slice(&meta.len().to_le_bytes());
        bytes.extend(file_digest(top, meta).map_err(BuildError::io("read", top))?);
    } else if meta.is_symlink() {
        let target = std::fs::read_link(top).map_err(BuildError::io("read", top))?;
        bytes.extend_from_slice(target.as_os_str().as_bytes());
    } else if !meta.is_dir() {
        bytes.extend_from_slice(&meta.rdev().to_le_bytes());
    }
    Ok(bytes)
}

/// The digest of a file's content.
fn file_digest(path: &Path, meta: &Metadata) -> io::Result<[u8; 32]> {
    let mut state = [0; STATE_BYTES];
    state[..8].copy_from_slice(&meta.len().to_le_bytes());
    state[8..16].copy_from_slice(&meta.mtime().to_le_bytes());
    state[16..24].copy_from_slice(&meta.mtime_nsec().to_le_bytes());
    state[24..].copy_from_slice(&meta.ino().to_le_bytes());
    let mut kept = [0; STATE_BYTES + 32];
    if rustix::fs::lgetxattr(path, XATTR, &mut kept[..]).is_ok_and(|length| length == kept.len())
        && kept[..STATE_BYTES] == state
        && let Ok(digest) = kept[STATE_BYTES..].try_into()
    {
        return Ok(digest);
    }
    let file = File::open(path)?;
    let count = meta.len().div_ceil(PART_BYTES as u64);
    let digest = match count {
        0 | 1 => part_digest(&file, 0)?,
        count => parts_digest(&file, count)?,
    };
    kept[..STATE_BYTES].copy_from_slice(&state);
    kept[STATE_BYTES..].copy_from_slice(&digest);
    // Without such attributes the file is read again at the next build.
    let _ = rustix::fs::lsetxattr(path, XATTR, &kept, XattrFlags::empty());
    Ok(digest)
}

/// The digest of the digests of all parts.
fn parts_digest(file: &File, count: u64) -> io::Result<[u8; 32]> {
    let parts: Vec<u64> = (0..count).collect();
    let mut hash = Sha256::new();
    for digest in parallel::map(&parts, 1, |part| part_digest(file, *part)) {
        hash.update(digest?);
    }
    Ok(hash.finalize().into())
}

fn part_digest(file: &File, part: u64) -> io::Result<[u8; 32]> {
    // `ring` is almost twice as fast as `sha2` on processors without SHA instructions.
    let mut hash = ring::digest::Context::new(&ring::digest::SHA256);
    let mut buffer = [0; 32 << 10];
    let (mut at, end) = (part * PART_BYTES as u64, (part + 1) * PART_BYTES as u64);
    while at < end {
        let most = usize::try_from(end - at).unwrap_or(usize::MAX);
        let most = most.min(buffer.len());
        match file.read_at(&mut buffer[..most], at)? {
            0 => break,
            count => {
                hash.update(&buffer[..count]);
                at += count as u64;
            }
        }
    }
    hash.finish().as_ref().try_into().map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_of_a_long_file_counts() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("long");
        let digest_with = |change: Option<usize>| {
            let mut bytes = vec![7; 2 * PART_BYTES + 5];
            if let Some(at) = change {
                bytes[at] = 8;
            }
            std::fs::write(&path, bytes).unwrap();
            let file = File::open(&path).unwrap();
            parts_digest(&file, 3).unwrap()
        };
        let plain = digest_with(None);
        assert_eq!(digest_with(None), plain);
        for at in [0, PART_BYTES - 1, PART_BYTES, 2 * PART_BYTES + 4] {
            assert_ne!(digest_with(Some(at)), plain, "{at}");
        }
    }
}
