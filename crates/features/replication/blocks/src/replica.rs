//! A volume's replica on a node other than the primary.
//!
//! ```text
//! <volume>/
//!   image       the file system, a complete snapshot
//!   copy.json   which snapshot that is
//!   incoming    changes that are still being received; `received` when they are whole and are being written into the image
//!   image.new   an image that is being received as a whole
//! ```
//! After a crash the next start writes what was received into the image once more, and forgets what was half received.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, BufWriter, Read, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::FallocateFlags;
use serde::{Deserialize, Serialize};
use skep_files::{Durability, FileError};

use crate::stream::{Piece, PieceReader, PieceWriter};

/// Identifies the snapshot that a replica holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Snapshot {
    /// The epoch of the lease under which it was taken.
    #[serde(rename = "number")]
    pub epoch: u64,
    /// By the clock of the node that wrote, in milliseconds since 1970.
    pub at: u64,
}

/// The header that a sender sends before the pieces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parcel {
    /// The epoch of the sender's lease.
    #[serde(rename = "number")]
    pub epoch: u64,
    /// The length of the image.
    pub size: u64,
    /// The replica that the pieces change, or none where they are the whole image.
    pub base: Base,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Base {
    /// Nothing: they are the whole image.
    Nothing,
    /// The replica, at any snapshot: they are all differences.
    Any,
    /// The replica, if it is at this snapshot.
    #[serde(rename = "Moment")]
    Snapshot(Snapshot),
}

#[derive(Debug, thiserror::Error)]
pub enum ReplicaError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("receive an image: {0}")]
    Receive(#[source] io::Error),
    /// The sender has to compare the images.
    #[error("the changes are based on another snapshot than the replica has")]
    OtherSnapshot,
    /// Another node has become the primary since.
    #[error("the changes are from epoch {0}, and the replica is from a later one")]
    Old(u64),
}

/// A replica on disk.
#[derive(Debug, Clone)]
pub struct ReplicaImage {
    dir: PathBuf,
}

impl ReplicaImage {
    /// The replica in a volume's directory. Completes what a crash has interrupted.
    ///
    /// # Errors
    /// The disk fails.
    pub fn open(dir: &Path) -> Result<Self, ReplicaError> {
        let replica = Self {
            dir: dir.to_owned(),
        };
        for half in ["incoming", "image.new"] {
            remove(&replica.dir.join(half))?;
        }
        if replica.received().exists() {
            replica.apply()?;
        }
        Ok(replica)
    }

    /// The replica in a directory that was opened before.
    #[must_use]
    pub fn at(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
        }
    }

    #[must_use]
    pub fn image(&self) -> PathBuf {
        self.dir.join("image")
    }

    fn received(&self) -> PathBuf {
        self.dir.join("received")
    }

    /// The replica's snapshot; none before it is complete.
    #[must_use]
    pub fn snapshot(&self) -> Option<Snapshot> {
        let text = fs::read(self.dir.join("copy.json")).ok()?;
        let snapshot = serde_json::from_slice(&text).ok()?;
        self.image().exists().then_some(snapshot)
    }

    /// Records that nothing has changed up to this snapshot.
    ///
    /// # Errors
    /// The disk fails.
    pub fn confirm(&self, snapshot: Snapshot) -> Result<(), ReplicaError> {
        let path = self.dir.join("copy.json");
        let text =
            serde_json::to_vec(&snapshot).map_err(|error| FileError::on("write", &path)(error))?;
        skep_files::replace(&path, &text, 0o600, Durability::Content)
            .map_err(FileError::on("write", &path))?;
        Ok(())
    }

    /// The image is no longer a replica: this node writes to it.
    ///
    /// # Errors
    /// The disk fails.
    pub fn become_original(&self) -> Result<(), ReplicaError> {
        remove(&self.dir.join("copy.json"))?;
        // Changes that a power cut brought back would be written over newer ones.
        Ok(skep_files::sync_folder(&self.dir).map_err(FileError::on("sync", &self.dir))?)
    }

    /// Deletes the replica.
    ///
    /// # Errors
    /// The disk fails.
    pub fn delete(&self) -> Result<(), ReplicaError> {
        let files = ["received", "incoming", "image.new", "image", "copy.json"];
        files
            .iter()
            .try_for_each(|file| remove(&self.dir.join(file)))
    }

    /// Receives an image, or its changes. Blocks. When this returns, the replica is at the new snapshot, also after a
    /// power cut.
    ///
    /// # Errors
    /// The stream is interrupted, or does not belong to this replica. Then the replica is unchanged.
    pub fn receive(&self, parcel: &Parcel, from: impl Read) -> Result<Snapshot, ReplicaError> {
        let known = self.snapshot();
        if known.is_some_and(|known| known.epoch > parcel.epoch) {
            return Err(ReplicaError::Old(parcel.epoch));
        }
        let at = match &parcel.base {
            Base::Nothing => self.receive_whole(parcel, from)?,
            Base::Any if known.is_none() => return Err(ReplicaError::OtherSnapshot),
            Base::Snapshot(snapshot) if known != Some(*snapshot) => {
                return Err(ReplicaError::OtherSnapshot);
            }
            Base::Any | Base::Snapshot(_) => self.receive_changes(parcel, from)?,
        };
        Ok(Snapshot {
            epoch: parcel.epoch,
            at,
        })
    }

    fn receive_whole(&self, parcel: &Parcel, from: impl Read) -> Result<u64, ReplicaError> {
        let beside = self.dir.join("image.new");
        let file = create(&beside).map_err(FileError::on("create", &beside))?;
        let mut reader = PieceReader::new(from, parcel.size);
        let received = file
            .set_len(parcel.size)
            .and_then(|()| write_into(&file, &mut reader));
        let received = received.and_then(|at| file.sync_all().map(|()| at));
        let at = match received {
            Ok(at) => at,
            Err(error) => {
                remove(&beside)?;
                return Err(ReplicaError::Receive(error));
            }
        };
        let image = self.image();
        // The snapshot time of an image before it must never pass for that of this one.
        self.become_original()?;
        fs::rename(&beside, &image).map_err(FileError::on("rename", &beside))?;
        skep_files::sync_folder(&self.dir).map_err(FileError::on("sync", &self.dir))?;
        self.confirm(Snapshot {
            epoch: parcel.epoch,
            at,
        })?;
        Ok(at)
    }

    fn receive_changes(&self, parcel: &Parcel, from: impl Read) -> Result<u64, ReplicaError> {
        let incoming = self.dir.join("incoming");
        let attempt = || -> io::Result<u64> {
            let mut file = BufWriter::new(create(&incoming)?);
            serde_json::to_writer(&mut file, parcel)?;
            file.write_all(b"\n")?;
            let mut reader = PieceReader::new(from, parcel.size);
            let mut writer = PieceWriter::new(file);
            let zeros = vec![0; usize::try_from(crate::stream::MAX_PIECE).unwrap_or(0)];
            let at = loop {
                match reader.read()? {
                    Piece::Data(offset, data) => writer.piece(offset, data)?,
                    Piece::Zeros(range) => {
                        let length = usize::try_from(range.length).unwrap_or(0);
                        writer.piece(range.offset, &zeros[..length])?;
                    }
                    Piece::End { snapshot_time } => break snapshot_time,
                }
            };
            writer.end(at)?.into_inner()?.sync_data()?;
            Ok(at)
        };
        let at = attempt().map_err(|error| {
            let _ = fs::remove_file(&incoming);
            ReplicaError::Receive(error)
        })?;
        fs::rename(&incoming, self.received()).map_err(FileError::on("rename", &incoming))?;
        skep_files::sync_folder(&self.dir).map_err(FileError::on("sync", &self.dir))?;
        self.apply()?;
        Ok(at)
    }

    /// Writes what was received into the image. Doing it twice does no harm.
    fn apply(&self) -> Result<(), ReplicaError> {
        let received = self.received();
        let attempt = || -> io::Result<Snapshot> {
            let mut file = BufReader::new(File::open(&received)?);
            let mut line = Vec::new();
            file.read_until(b'\n', &mut line)?;
            let parcel: Parcel = serde_json::from_slice(&line)?;
            let image = File::options().write(true).open(self.image())?;
            if image.metadata()?.len() < parcel.size {
                image.set_len(parcel.size)?;
            }
            let at = write_into(&image, &mut PieceReader::new(file, parcel.size))?;
            image.sync_data()?;
            Ok(Snapshot {
                epoch: parcel.epoch,
                at,
            })
        };
        let snapshot = attempt().map_err(FileError::on("write into the image", &received))?;
        self.confirm(snapshot)?;
        remove(&received)
    }
}

/// Writes pieces at their offsets; returns the snapshot time at their end.
fn write_into(image: &File, pieces: &mut PieceReader<impl Read>) -> io::Result<u64> {
    loop {
        match pieces.read()? {
            Piece::Data(offset, data) => image.write_all_at(data, offset)?,
            Piece::Zeros(range) => {
                let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
                rustix::fs::fallocate(image, flags, range.offset, range.length)?;
            }
            Piece::End { snapshot_time } => return Ok(snapshot_time),
        }
    }
}

/// Only root may read it: it contains all files of the volume, regardless of their permissions.
fn create(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    options.open(path)
}

fn remove(path: &Path) -> Result<(), ReplicaError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(FileError::on("remove", path)(error).into())
        }
        _ => Ok(()),
    }
}
