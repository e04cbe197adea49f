//! Frames, and the values in them. The crate's documentation has the format.

use std::ffi::{CStr, CString};
use std::io::{Read, Write};
use std::time::{Duration, Instant};

use crate::error::{Result, SyncError, require};

pub const MAGIC: [u8; 8] = *b"skeptre1";
pub const BLOCK_BYTES: usize = 64 << 10;
pub const FRAME_BYTES: usize = 256 << 10;
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// As many levels as fit in `PATH_MAX`.
pub const MAX_DEPTH: usize = 2048;
pub const MAX_NAME_BYTES: usize = 255;
const MAX_FRAME_BYTES: usize = 1 << 20;

pub mod tag {
    pub const END: u8 = 0;
    pub const REMOVE: u8 = 1;
    pub const NEW_DIRECTORY: u8 = 2;
    pub const DIRECTORY: u8 = 3;
    pub const NEW_FILE: u8 = 4;
    pub const FILE: u8 = 5;
    pub const HARD_LINK: u8 = 6;
    pub const SYMLINK: u8 = 7;
    pub const SPECIAL: u8 = 8;
    pub const DATA: u8 = 9;
    pub const HOLE: u8 = 10;
}

/// What changed in a round. Both sides return the same figures.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Round {
    /// Entries that were created, changed or removed. A directory counts only when it is created
    /// or removed, and a removed one counts once.
    pub files: u64,
    /// File contents that were sent.
    pub bytes: u64,
}

#[derive(Debug, Default)]
pub struct Encoder(pub Vec<u8>);

/// Collects records, and passes them on in batches.
pub struct Output<'a> {
    pub records: Encoder,
    pub round: Round,
    batch_bytes: usize,
    flushed_at: Instant,
    sink: &'a mut dyn FnMut(Vec<u8>) -> Result<()>,
}

/// Reads a frame only when it needs a byte of it.
pub struct Input<'a> {
    from: &'a mut dyn Read,
    frame: Vec<u8>,
    position: usize,
}

impl Encoder {
    pub fn raw(&mut self, bytes: &[u8]) -> &mut Self {
        self.0.extend_from_slice(bytes);
        self
    }

    pub fn tag(&mut self, tag: u8) -> &mut Self {
        self.raw(&[tag])
    }

    pub fn u32(&mut self, value: u32) -> &mut Self {
        self.raw(&value.to_le_bytes())
    }

    pub fn u64(&mut self, value: u64) -> &mut Self {
        self.raw(&value.to_le_bytes())
    }

    pub fn length(&mut self, length: impl TryInto<u32>) -> &mut Self {
        // No length is that large, and the receiver would refuse it.
        self.u32(length.try_into().unwrap_or(u32::MAX))
    }

    pub fn bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.length(bytes.len()).raw(bytes)
    }

    pub fn text(&mut self, text: &CStr) -> &mut Self {
        self.bytes(text.to_bytes())
    }
}

impl<'a> Output<'a> {
    pub fn new(batch_bytes: usize, sink: &'a mut dyn FnMut(Vec<u8>) -> Result<()>) -> Self {
        Output {
            records: Encoder::default(),
            round: Round::default(),
            batch_bytes,
            flushed_at: Instant::now(),
            sink,
        }
    }

    /// Also flushes by time, so that a scan that finds no changes notices a broken stream.
    pub fn flush_if_due(&mut self) -> Result<()> {
        if self.records.0.len() >= self.batch_bytes
            || self.flushed_at.elapsed() >= KEEPALIVE_INTERVAL
        {
            self.flush()?;
        }
        Ok(())
    }

    pub fn flush(&mut self) -> Result<()> {
        self.flushed_at = Instant::now();
        let next = Vec::with_capacity(self.batch_bytes + 2 * BLOCK_BYTES);
        (self.sink)(std::mem::replace(&mut self.records.0, next))
    }
}

impl<'a> Input<'a> {
    pub fn new(from: &'a mut dyn Read) -> Self {
        Input {
            from,
            frame: Vec::new(),
            position: 0,
        }
    }

    pub fn is_at_frame_end(&self) -> bool {
        self.position == self.frame.len()
    }

    /// The next bytes: at least one, and at most `limit`.
    pub fn take(&mut self, limit: usize) -> Result<&[u8]> {
        while self.is_at_frame_end() {
            let mut length = [0; 4];
            self.from
                .read_exact(&mut length)
                .map_err(SyncError::Receive)?;
            let length = u32::from_le_bytes(length) as usize;
            require(length <= MAX_FRAME_BYTES, "frame too long")?;
            self.frame.resize(length, 0);
            self.position = 0;
            self.from
                .read_exact(&mut self.frame)
                .map_err(SyncError::Receive)?;
        }
        let start = self.position;
        self.position = self.frame.len().min(start + limit);
        Ok(&self.frame[start..self.position])
    }

    fn fill(&mut self, mut buffer: &mut [u8]) -> Result<()> {
        while !buffer.is_empty() {
            let part = self.take(buffer.len())?;
            buffer[..part.len()].copy_from_slice(part);
            buffer = &mut buffer[part.len()..];
        }
        Ok(())
    }

    pub fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut array = [0; N];
        self.fill(&mut array)?;
        Ok(array)
    }

    pub fn tag(&mut self) -> Result<u8> {
        self.array().map(u8::from_le_bytes)
    }

    pub fn u32(&mut self) -> Result<u32> {
        self.array().map(u32::from_le_bytes)
    }

    pub fn u64(&mut self) -> Result<u64> {
        self.array().map(u64::from_le_bytes)
    }

    pub fn length(&mut self, limit: usize) -> Result<usize> {
        let length = self.u32()? as usize;
        require(length <= limit, "length over the limit")?;
        Ok(length)
    }

    pub fn bytes(&mut self, limit: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; self.length(limit)?];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    pub fn text(&mut self, limit: usize) -> Result<CString> {
        CString::new(self.bytes(limit)?).map_err(|_| SyncError::Malformed("NUL in a name"))
    }

    /// One component of a path, which cannot lead out of its directory.
    pub fn name(&mut self) -> Result<CString> {
        let name = self.text(MAX_NAME_BYTES)?;
        let bytes = name.to_bytes();
        require(
            !matches!(bytes, b"" | b"." | b"..") && !bytes.contains(&b'/'),
            "invalid file name",
        )?;
        Ok(name)
    }
}

/// Writes at least one frame, and flushes.
pub fn write_frames(to: &mut dyn Write, mut batch: &[u8]) -> Result<()> {
    loop {
        let (frame, rest) = batch.split_at(batch.len().min(MAX_FRAME_BYTES));
        to.write_all(&Encoder::default().length(frame.len()).0)
            .map_err(SyncError::Send)?;
        to.write_all(frame).map_err(SyncError::Send)?;
        if rest.is_empty() {
            return to.flush().map_err(SyncError::Send);
        }
        batch = rest;
    }
}
