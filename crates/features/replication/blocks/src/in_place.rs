//! Writes the batches of a synchronous volume directly into its replica.

use std::fs::File;
use std::io::Read;
use std::path::PathBuf;

use rustix::fs::{OFlags, fcntl_setfl};
use skep_files::FileError;

use crate::direct_io::write_direct;
use crate::stream::{Piece, PieceReader};
use crate::{ReplicaError, ReplicaImage};

#[derive(Debug)]
pub struct InPlaceWriter {
    path: PathBuf,
    image: File,
    size: u64,
}

impl InPlaceWriter {
    pub fn open(replica: &ReplicaImage) -> Result<Self, ReplicaError> {
        let path = replica.image();
        let opened = File::options()
            .write(true)
            .open(&path)
            .and_then(|it| Ok((it.metadata()?.len(), it)));
        let (size, image) = opened.map_err(FileError::on("open", &path))?;
        // The page cache may be full of another synchronous volume's writes, which wait for the sender's node in turn.
        fcntl_setfl(&image, OFlags::DIRECT).map_err(FileError::on("use direct I/O on", &path))?;
        Ok(Self { path, image, size })
    }

    /// Reads pieces up to their end. When this returns, they survive a power cut.
    pub fn write(&self, from: impl Read) -> Result<(), ReplicaError> {
        let mut pieces = PieceReader::new(from, self.size);
        loop {
            let written = match pieces.read().map_err(ReplicaError::Receive)? {
                Piece::Data(offset, data) => write_direct(&self.image, data, offset),
                // A hole would free reserved space, and the next commit there would have to allocate it.
                Piece::Zeros(range) => write_direct(
                    &self.image,
                    &vec![0; usize::try_from(range.length).unwrap_or(0)],
                    range.offset,
                ),
                Piece::End { .. } => break,
            };
            written.map_err(FileError::on("write", &self.path))?;
        }
        Ok(self
            .image
            .sync_data()
            .map_err(FileError::on("sync", &self.path))?)
    }
}
