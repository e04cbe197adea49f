//! Holds the last changes of a round, from the freeze until they are sent.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rustix::fs::{Mode, OFlags};

use crate::direct_io::{with_buffer, write_direct};
use crate::stream::Sink;

pub(crate) enum Spool {
    /// Offsets in the image, with their data.
    Memory(Vec<(u64, Vec<u8>)>),
    File {
        file: File,
        size: u64,
        /// Offsets in the image, with their lengths.
        pieces: Vec<(u64, usize)>,
    },
}

impl Spool {
    /// Uses an unnamed file if there is a directory.
    pub fn new(directory: Option<&Path>) -> io::Result<Self> {
        let Some(directory) = directory else {
            return Ok(Self::Memory(Vec::new()));
        };
        // The page cache may be full of the writes that wait for this.
        let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::DIRECT | OFlags::CLOEXEC;
        let file = rustix::fs::open(directory, flags, Mode::RUSR | Mode::WUSR)?.into();
        Ok(Self::File {
            file,
            size: 0,
            pieces: Vec::new(),
        })
    }

    pub fn send(self, sink: &mut impl Sink) -> io::Result<()> {
        match self {
            Self::Memory(pieces) => pieces
                .into_iter()
                .try_for_each(|(offset, data)| sink.piece(offset, &data)),
            Self::File { file, pieces, .. } => {
                let mut position = 0;
                for (offset, length) in pieces {
                    with_buffer(length, |data| {
                        file.read_exact_at(data, position)?;
                        sink.piece(offset, data)
                    })?;
                    position += length as u64;
                }
                Ok(())
            }
        }
    }
}

impl Sink for Spool {
    fn piece(&mut self, offset: u64, data: &[u8]) -> io::Result<()> {
        match self {
            Self::Memory(pieces) => pieces.push((offset, data.to_vec())),
            Self::File { file, size, pieces } => {
                write_direct(file, data, *size)?;
                *size += data.len() as u64;
                pieces.push((offset, data.len()));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stream::PieceWriter;

    fn fill(sink: &mut impl Sink) {
        for (block, byte, blocks) in [(9, 1, 3), (0, 0, 1), (500, 2, 256), (2, 3, 1)] {
            sink.piece(block * 4096, &vec![byte; blocks * 4096])
                .unwrap();
        }
    }

    #[test]
    fn pieces_leave_unchanged_and_the_file_has_no_name() {
        // Not in /tmp, which may lack direct I/O.
        let directory = tempfile::tempdir_in("/var/tmp").unwrap();
        let mut expected = Vec::new();
        fill(&mut PieceWriter::new(&mut expected));
        for place in [None, Some(directory.path())] {
            let (mut spool, mut sent) = (Spool::new(place).unwrap(), Vec::new());
            fill(&mut spool);
            assert_eq!(directory.path().read_dir().unwrap().count(), 0);
            spool.send(&mut PieceWriter::new(&mut sent)).unwrap();
            assert!(sent == expected);
        }
    }
}
