//! Reads an image without the host's page cache, which would otherwise hold a second copy of it.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

use rustix::fs::{OFlags, SeekFrom};

use crate::stream::MAX_PIECE;
use crate::{BLOCK, Range, Ranges};

/// An open image.
#[derive(Debug)]
pub struct ImageReader {
    file: File,
    /// Longer than a piece: the kernel reads to addresses that are multiples of a block only.
    buffer: Vec<u8>,
    start: usize,
}

impl ImageReader {
    /// # Errors
    /// There is no such file.
    pub fn open(image: &Path) -> io::Result<Self> {
        let direct = i32::try_from(OFlags::DIRECT.bits()).unwrap_or(0);
        let opened = OpenOptions::new()
            .read(true)
            .custom_flags(direct)
            .open(image);
        let file = match opened {
            // This file system cannot.
            Err(error) if error.kind() == ErrorKind::InvalidInput => File::open(image)?,
            opened => opened?,
        };
        let block = usize::try_from(BLOCK).unwrap_or(0);
        let buffer = vec![0; usize::try_from(MAX_PIECE).unwrap_or(0) + block];
        let start = buffer.as_ptr().align_offset(block);
        Ok(Self {
            file,
            buffer,
            start,
        })
    }

    /// # Errors
    /// The file is gone.
    pub fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// Reads a range, which is no longer than a piece.
    ///
    /// # Errors
    /// The disk fails, or the range lies outside the image.
    pub fn read(&mut self, range: Range) -> io::Result<&[u8]> {
        let length = usize::try_from(range.length.min(MAX_PIECE)).unwrap_or(0);
        let place = &mut self.buffer[self.start..self.start + length];
        self.file.read_exact_at(place, range.offset)?;
        Ok(place)
    }

    /// Whether a range is known to take no space, and so to be zero.
    #[must_use]
    pub fn is_hole(&self, range: Range) -> bool {
        match rustix::fs::seek(&self.file, SeekFrom::Data(range.offset)) {
            Ok(start) => start >= range.offset.saturating_add(range.length),
            Err(error) => error == rustix::io::Errno::NXIO,
        }
    }

    /// Where the image has content: the rest takes no space, and is zero.
    ///
    /// # Errors
    /// The disk fails.
    pub fn content(&self) -> io::Result<Ranges> {
        let size = self.size()?;
        let (mut found, mut at) = (Ranges::default(), 0);
        while at < size {
            let start = match rustix::fs::seek(&self.file, SeekFrom::Data(at)) {
                Err(rustix::io::Errno::NXIO) => break,
                start => start? / BLOCK * BLOCK,
            };
            let end = rustix::fs::seek(&self.file, SeekFrom::Hole(start))?;
            at = end.next_multiple_of(BLOCK).min(size);
            found.add(Range {
                offset: start,
                length: at - start,
            });
        }
        Ok(found)
    }
}
