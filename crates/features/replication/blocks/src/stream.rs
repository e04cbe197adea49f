//! The format in which parts of an image are sent, and stored beside a replica until they are applied.
//!
//! ```text
//! piece:  offset u64 | length u32 | kind u8 | length bytes, or none where all are zero
//! end:    time   u64 | 0 u32 | END u8
//! ```
//! Numbers are little-endian, the snapshot time is in milliseconds since 1970. Without the end it is half a stream, and
//! worth nothing.

use std::io::{self, Read, Write};

use crate::{BLOCK, Range};

/// The longest piece.
pub const MAX_PIECE: u64 = 1024 * 1024;
const DATA: u8 = 1;
const ZEROS: u8 = 2;
const END: u8 = 3;
const HEADER: usize = 13;

/// Writes pieces.
#[derive(Debug)]
pub struct PieceWriter<W> {
    to: W,
    pub bytes: u64,
}

impl<W: Write> PieceWriter<W> {
    pub fn new(to: W) -> Self {
        Self { to, bytes: 0 }
    }

    /// Writes what is at `offset`. Zeros cost next to nothing.
    ///
    /// # Errors
    /// The other end is gone.
    pub fn piece(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        let is_zero = is_zero(data);
        self.header(offset, data.len(), if is_zero { ZEROS } else { DATA })?;
        if !is_zero {
            self.to.write_all(data)?;
            self.bytes += data.len() as u64;
        }
        Ok(())
    }

    fn header(&mut self, offset: u64, length: usize, kind: u8) -> io::Result<()> {
        let length = u32::try_from(length).map_err(io::Error::other)?;
        let mut header = [0; HEADER];
        header[..8].copy_from_slice(&offset.to_le_bytes());
        header[8..12].copy_from_slice(&length.to_le_bytes());
        header[12] = kind;
        self.to.write_all(&header)?;
        self.bytes += HEADER as u64;
        Ok(())
    }

    /// Ends the stream, with the time of the snapshot.
    ///
    /// # Errors
    /// The other end is gone.
    pub fn end(mut self, snapshot_time: u64) -> io::Result<W> {
        self.header(snapshot_time, 0, END)?;
        self.to.flush()?;
        Ok(self.to)
    }
}

/// Where the pieces of one image go.
pub trait Sink {
    /// # Errors
    /// The other end is gone, or has no space.
    fn piece(&mut self, offset: u64, data: &[u8]) -> io::Result<()>;
}

impl<W: Write> Sink for PieceWriter<W> {
    fn piece(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        PieceWriter::piece(self, offset, data)
    }
}

/// Whether there is nothing but zeros.
#[must_use]
pub fn is_zero(data: &[u8]) -> bool {
    const ZEROS: [u8; 4096] = [0; 4096];
    data.chunks(ZEROS.len())
        .all(|chunk| *chunk == ZEROS[..chunk.len()])
}

/// A part of an image.
#[derive(Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    Data(u64, &'a [u8]),
    Zeros(Range),
    /// The stream was complete.
    End {
        snapshot_time: u64,
    },
}

/// Reads pieces.
#[derive(Debug)]
pub struct PieceReader<R> {
    from: R,
    /// The length of the image: no piece may extend beyond it.
    size: u64,
    buffer: Vec<u8>,
}

impl<R: Read> PieceReader<R> {
    pub fn new(from: R, size: u64) -> Self {
        Self {
            from,
            size,
            buffer: Vec::new(),
        }
    }

    /// The next piece.
    ///
    /// # Errors
    /// The stream is malformed, is truncated, or points outside the image.
    pub fn read(&mut self) -> io::Result<Piece<'_>> {
        let bad = |what: &str| io::Error::new(io::ErrorKind::InvalidData, what.to_owned());
        let mut header = [0; HEADER];
        self.from.read_exact(&mut header)?;
        let (numbers, kind) = header.split_at(12);
        let (offset, length) = numbers.split_at(8);
        let number = |bytes: &[u8]| {
            let bytes = bytes.iter().rev();
            bytes.fold(0, |sum, byte| sum << 8 | u64::from(*byte))
        };
        let (offset, length) = (number(offset), number(length));
        if kind == [END] {
            return Ok(Piece::End {
                snapshot_time: offset,
            });
        }
        let is_whole = offset % BLOCK == 0 && length % BLOCK == 0 && length > 0;
        let end = offset.checked_add(length);
        if !is_whole || length > MAX_PIECE || end.is_none_or(|end| end > self.size) {
            return Err(bad("a piece does not fit into the image"));
        }
        match kind {
            [ZEROS] => Ok(Piece::Zeros(Range { offset, length })),
            [DATA] => {
                let length = usize::try_from(length).unwrap_or(0);
                if self.buffer.len() < length {
                    self.buffer = vec![0; length];
                }
                let data = &mut self.buffer[..length];
                self.from.read_exact(data)?;
                Ok(Piece::Data(offset, data))
            }
            _ => Err(bad("unknown kind of a piece")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stream() -> Vec<u8> {
        let mut writer = PieceWriter::new(Vec::new());
        writer.piece(4096, &[7; 4096]).unwrap();
        writer.piece(0, &[0; 4096]).unwrap();
        writer.end(99).unwrap()
    }

    #[test]
    fn pieces_arrive_as_they_left() {
        let sent = stream();
        assert!(sent.len() < 5000, "zeros do not travel");
        let mut reader = PieceReader::new(sent.as_slice(), 8192);
        assert_eq!(reader.read().unwrap(), Piece::Data(4096, &[7; 4096]));
        let zeros = Range {
            offset: 0,
            length: 4096,
        };
        assert_eq!(reader.read().unwrap(), Piece::Zeros(zeros));
        assert_eq!(reader.read().unwrap(), Piece::End { snapshot_time: 99 });
    }

    #[test]
    fn half_a_stream_and_pieces_outside_of_the_image_are_refused() {
        let sent = stream();
        let read = |bytes: &[u8], size| {
            let mut reader = PieceReader::new(bytes, size);
            while !matches!(reader.read()?, Piece::End { .. }) {}
            io::Result::Ok(())
        };
        read(&sent, 8192).unwrap();
        assert!(read(&sent, 4096).is_err());
        for length in 0..sent.len() {
            assert!(read(&sent[..length], 8192).is_err());
        }
    }
}
