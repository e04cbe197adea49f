//! Writes the batches of a synchronous volume directly into its replica.

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use rustix::fs::{Advice, fadvise};
use skep_files::FileError;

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
        Ok(Self { path, image, size })
    }

    /// Reads pieces up to their end. When this returns, they survive a power cut.
    pub fn write(&self, from: impl Read) -> Result<(), ReplicaError> {
        let mut pieces = PieceReader::new(from, self.size);
        loop {
            let written = match pieces.read().map_err(ReplicaError::Receive)? {
                Piece::Data(offset, data) => self.image.write_all_at(data, offset),
                // A hole would free reserved space, and the next commit there would have to allocate it.
                Piece::Zeros(range) => self.image.write_all_at(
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

impl Drop for InPlaceWriter {
    fn drop(&mut self) {
        // Nothing reads a replica, and a small write to a large cached page would write all of that.
        let _ = fadvise(&self.image, 0, None, Advice::DontNeed);
    }
}
