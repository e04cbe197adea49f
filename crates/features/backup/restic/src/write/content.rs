//! Reads a file and stores its blobs. Holes of sparse files are not read.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use rustix::fs::SeekFrom;
use rustix::io::Errno;
use skep_restic_codec::chunker::{Chunker, MAX, MIN};

use super::packer::Packer;
use crate::error::Result;
use crate::format::id::Id;
use crate::repository::BlobKind;

/// What a file has from `offset` on, as far as it was read.
pub(super) struct Window {
    buffer: Vec<u8>,
    held: Range<usize>,
    offset: u64,
}

/// Why a file was not stored.
#[derive(Debug)]
pub(super) enum ContentError {
    /// The file cannot be read.
    File(io::Error),
    /// The backup cannot go on.
    Backup(crate::error::BackupError),
}

impl From<io::Error> for ContentError {
    fn from(error: io::Error) -> Self {
        Self::File(error)
    }
}

impl From<crate::error::BackupError> for ContentError {
    fn from(error: crate::error::BackupError) -> Self {
        Self::Backup(error)
    }
}

impl Window {
    /// The buffer is reused for each file.
    pub(super) fn new() -> Self {
        Self {
            buffer: Vec::new(),
            held: 0..0,
            offset: 0,
        }
    }

    /// Reads until a whole blob is there, or the file has ended.
    fn fill(&mut self, file: &File, expected: u64) -> io::Result<()> {
        let length = self.held.len();
        if length >= MAX {
            return Ok(());
        }
        self.buffer.copy_within(self.held.clone(), 0);
        self.held = 0..length;
        // One byte more tells that it has ended.
        let left = usize::try_from(expected.saturating_sub(self.offset)).unwrap_or(usize::MAX);
        let wanted = left.saturating_add(1).clamp(4096, 2 * MAX);
        if self.buffer.len() < wanted {
            self.buffer.resize(wanted, 0);
        }
        while self.held.end < self.buffer.len() {
            let at = self.offset + self.held.end as u64;
            match file.read_at(&mut self.buffer[self.held.end..], at) {
                Ok(0) => break,
                Ok(read) => self.held.end += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn skip(&mut self, length: usize) {
        self.offset += length as u64;
        self.held.start = (self.held.start + length).min(self.held.end);
    }

    /// Stores all blobs of a file, and returns them with its length.
    pub(super) fn store(
        &mut self,
        file: &File,
        chunker: &Chunker,
        packer: &Packer<'_>,
        progress: &dyn Fn(u64) -> Result<()>,
    ) -> std::result::Result<(Vec<Id>, u64), ContentError> {
        (self.held, self.offset) = (0..0, 0);
        let meta = file.metadata()?;
        let is_sparse = std::os::unix::fs::MetadataExt::blocks(&meta) * 512 < meta.len();
        let mut hole = 0..0;
        let mut blobs = Vec::new();
        loop {
            if is_sparse && self.offset >= hole.end {
                hole = next_hole(file, self.offset, meta.len())?;
            }
            let length = if hole.start <= self.offset && self.offset + MIN as u64 <= hole.end {
                // Zeros are cut as early as can be.
                blobs.push(packer.add(BlobKind::Data, zeros())?);
                MIN
            } else {
                self.fill(file, meta.len())?;
                let content = &self.buffer[self.held.clone()];
                if content.is_empty() {
                    break;
                }
                let length = chunker.cut(content).unwrap_or(content.len());
                blobs.push(packer.add(BlobKind::Data, &content[..length])?);
                length
            };
            self.skip(length);
            progress(length as u64)?;
        }
        Ok((blobs, self.offset))
    }
}

fn zeros() -> &'static [u8] {
    static ZEROS: [u8; MIN] = [0; MIN];
    &ZEROS
}

/// Finds the file's next hole, from `offset` on.
fn next_hole(file: &File, offset: u64, length: u64) -> io::Result<Range<u64>> {
    let start = match rustix::fs::seek(file, SeekFrom::Hole(offset)) {
        // Past the end.
        Err(Errno::NXIO) => return Ok(u64::MAX..u64::MAX),
        start => start?,
    };
    match rustix::fs::seek(file, SeekFrom::Data(start)) {
        // It ends with a hole.
        Err(Errno::NXIO) => Ok(start..length.max(start + 1)),
        end => Ok(start..end?.max(start + 1)),
    }
}
