//! Compares a regular file with the hashes of what was sent, and sends the difference.

use std::ffi::CStr;
use std::fs::File;
use std::ops::Range;

use rustix::fs::{self, SeekFrom};
use rustix::io::{Errno, pread, retry_on_intr};
use twox_hash::XxHash3_128;

use super::cursor::Cursor;
use crate::error::{Result, on};
use crate::wire::{BLOCK_BYTES, Encoder, tag};

pub type Hash = [u8; 16];

/// Not cryptographic. The seed is random and never sent, so a writer cannot test for collisions.
#[derive(Clone, Copy)]
pub struct Hasher {
    pub seed: u64,
}

/// Data that the receiver has. Everything between blocks is a hole.
#[derive(PartialEq, Eq)]
pub struct Block {
    range: Range<u64>,
    hash: Hash,
}

/// The record of one file, which begins with the first difference.
pub struct Delta<'a, 'b> {
    pub cursor: &'a mut Cursor<'b>,
    /// The tag and the name, until they are sent.
    pub header: Option<(u8, &'a CStr)>,
    pub size: u64,
    pub old: &'a [Block],
}

impl Hasher {
    pub fn hash(self, bytes: &[u8]) -> Hash {
        XxHash3_128::oneshot_with_seed(self.seed, bytes).to_le_bytes()
    }
}

impl Delta<'_, '_> {
    pub fn record(&mut self, tag: u8) -> &mut Encoder {
        if let Some((tag, name)) = self.header.take() {
            self.cursor.entry(tag, name).u64(self.size);
        }
        self.cursor.out.records.tag(tag)
    }

    /// Returns exactly what the receiver then has, however the file changes meanwhile.
    pub fn send(&mut self, file: &File, hasher: Hasher, buffer: &mut [u8]) -> Result<Box<[Block]>> {
        let mut blocks = Vec::with_capacity(self.old.len().max(1));
        let mut offset = 0;
        'file: while let Some(extent) = next_extent(file, offset, self.size)? {
            self.hole(offset..extent.start)?;
            offset = extent.start;
            while offset < extent.end {
                let end = extent
                    .end
                    .min((offset + 1).next_multiple_of(BLOCK_BYTES as u64));
                let wanted = usize::try_from(end - offset).unwrap_or(BLOCK_BYTES);
                let read = retry_on_intr(|| pread(file, &mut buffer[..wanted], offset));
                let data = &buffer[..read.map_err(on("read"))?];
                if data.is_empty() {
                    break 'file;
                }
                let block = Block {
                    range: offset..offset + data.len() as u64,
                    hash: hasher.hash(data),
                };
                self.skip_to(offset);
                if self.old.first() != Some(&block) {
                    self.record(tag::DATA).u64(offset).bytes(data);
                    self.cursor.out.round.bytes += data.len() as u64;
                }
                offset = block.range.end;
                blocks.push(block);
                self.cursor.out.flush_if_due()?;
            }
        }
        self.hole(offset..self.size)?;
        Ok(blocks.into())
    }

    fn skip_to(&mut self, offset: u64) {
        while self
            .old
            .first()
            .is_some_and(|block| block.range.end <= offset)
        {
            self.old = &self.old[1..];
        }
    }

    fn hole(&mut self, hole: Range<u64>) -> Result<()> {
        self.skip_to(hole.start);
        for block in self.old {
            let start = block.range.start.max(hole.start);
            let end = block.range.end.min(hole.end);
            if start >= end {
                break;
            }
            self.record(tag::HOLE).u64(start).length(end - start);
            self.cursor.out.flush_if_due()?;
        }
        Ok(())
    }
}

/// The first range of data between `offset` and `size`.
fn next_extent(file: &File, offset: u64, size: u64) -> Result<Option<Range<u64>>> {
    if offset >= size {
        return Ok(None);
    }
    let extent = fs::seek(file, SeekFrom::Data(offset))
        .and_then(|start| Ok((start, fs::seek(file, SeekFrom::Hole(start))?)));
    match extent {
        // A hole that is punched between the two calls must not stop progress.
        Ok((start, end)) if start < size => Ok(Some(start..end.clamp(start + 1, size))),
        Ok(_) | Err(Errno::NXIO) => Ok(None),
        Err(error) => Err(on("find the holes of")(error)),
    }
}
