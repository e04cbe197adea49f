//! A volume's replica on a node other than the primary.
//!
//! ```text
//! <volume>/
//!   image       the file system, a complete snapshot
//!   copy.json   which snapshot that is
//!   incoming    changes that are still being received
//!   staged      changes that are whole, and wait for those of the other volumes of a consistency group
//!   received    changes that are being written into the image
//!   image.new   an image that is being received as a whole
//! ```
//! After a crash the next start writes what was received into the image once more, and forgets what was half received.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, BufWriter, Read, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::FallocateFlags;
use serde::{Deserialize, Serialize};
use skep_files::{Durability, FileError, ignore_not_found};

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
    /// Set if the pieces are part of one snapshot of several volumes. Earlier releases ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupSnapshot>,
}

/// One snapshot of the volumes of a consistency group. A node applies it to all of them, or to none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupSnapshot {
    pub id: u64,
    /// How many volumes are sent to this node with it.
    pub volumes: usize,
}

/// The content of `copy.json`.
#[derive(Debug, Serialize, Deserialize)]
struct Stored {
    #[serde(flatten)]
    snapshot: Snapshot,
    /// The id of the [`GroupSnapshot`] that last changed the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    group: Option<u64>,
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
    #[error("the changes of the task's other volumes did not arrive")]
    GroupIncomplete,
}

/// A replica on disk.
#[derive(Debug, Clone)]
pub struct ReplicaImage {
    dir: PathBuf,
}

impl ReplicaImage {
    /// The replica in a volume's directory. Completes what a crash has interrupted.
    pub fn open(dir: &Path) -> Result<Self, ReplicaError> {
        let replica = Self {
            dir: dir.to_owned(),
        };
        for half in ["incoming", "staged", "image.new"] {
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

    fn staged(&self) -> PathBuf {
        self.dir.join("staged")
    }

    fn stored(&self) -> io::Result<Option<Stored>> {
        match fs::read(self.dir.join("copy.json")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            _ if !self.image().try_exists()? => Ok(None),
            text => Ok(Some(serde_json::from_slice(&text?)?)),
        }
    }

    /// The replica's snapshot; none before it is complete.
    pub fn read_snapshot(&self) -> Result<Option<Snapshot>, ReplicaError> {
        let failed = FileError::on("read", self.dir.join("copy.json"));
        Ok(self.stored().map_err(failed)?.map(|it| it.snapshot))
    }

    /// The snapshot, if it can be read. `None` is no proof that the image may be overwritten.
    #[must_use]
    pub fn snapshot(&self) -> Option<Snapshot> {
        self.read_snapshot().ok()?
    }

    /// The id of the group snapshot that the replica has, or will have after [`Self::open`].
    pub fn group_snapshot(&self) -> Result<Option<u64>, ReplicaError> {
        let failed = FileError::on("read", self.dir.join("copy.json"));
        match group_of(&self.received())? {
            None => Ok(self.stored().map_err(failed)?.and_then(|it| it.group)),
            id => Ok(id),
        }
    }

    /// Keeps the staged changes if `is_committed` says that another volume has applied its part of their snapshot. To
    /// be called before [`Self::open`], which discards them otherwise.
    pub fn recover(
        &self,
        is_committed: impl FnOnce(u64) -> Result<bool, ReplicaError>,
    ) -> Result<(), ReplicaError> {
        match group_of(&self.staged())?.map_or(Ok(false), is_committed)? {
            true => self.rename(&self.staged(), &self.received()),
            false => Ok(()),
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), ReplicaError> {
        fs::rename(from, to).map_err(FileError::on("rename", from))?;
        Ok(skep_files::sync_folder(&self.dir).map_err(FileError::on("sync", &self.dir))?)
    }

    /// Records that nothing has changed up to this snapshot.
    pub fn confirm(&self, snapshot: Snapshot) -> Result<(), ReplicaError> {
        let group = self.stored().ok().and_then(|stored| stored?.group);
        self.store(&Stored { snapshot, group })
    }

    fn store(&self, stored: &Stored) -> Result<(), ReplicaError> {
        let path = self.dir.join("copy.json");
        let text =
            serde_json::to_vec(stored).map_err(|error| FileError::on("write", &path)(error))?;
        skep_files::replace(&path, &text, 0o600, Durability::Content)
            .map_err(FileError::on("write", &path))?;
        Ok(())
    }

    /// The image is no longer a replica: this node writes to it.
    pub fn become_original(&self) -> Result<(), ReplicaError> {
        remove(&self.dir.join("copy.json"))?;
        // Changes that a power cut brought back would be written over newer ones.
        Ok(skep_files::sync_folder(&self.dir).map_err(FileError::on("sync", &self.dir))?)
    }

    /// Deletes the replica.
    pub fn delete(&self) -> Result<(), ReplicaError> {
        let files = [
            "received",
            "staged",
            "incoming",
            "image.new",
            "image",
            "copy.json",
        ];
        files
            .iter()
            .try_for_each(|file| remove(&self.dir.join(file)))
    }

    /// Receives an image, or its changes. Blocks. When this returns, the replica is at the new snapshot, also after a
    /// power cut. Changes of a group are applied only if `await_group` says that all its volumes have theirs on disk.
    ///
    /// # Errors
    /// The stream is interrupted, or does not belong to this replica. Then the replica is unchanged.
    pub fn receive(
        &self,
        parcel: &Parcel,
        from: impl Read,
        await_group: impl FnOnce(GroupSnapshot) -> bool,
    ) -> Result<Snapshot, ReplicaError> {
        let known = self.read_snapshot()?;
        if known.is_some_and(|known| known.epoch > parcel.epoch) {
            return Err(ReplicaError::Old(parcel.epoch));
        }
        let at = match &parcel.base {
            Base::Nothing => self.receive_whole(parcel, from)?,
            Base::Any if known.is_none() => return Err(ReplicaError::OtherSnapshot),
            Base::Snapshot(snapshot) if known != Some(*snapshot) => {
                return Err(ReplicaError::OtherSnapshot);
            }
            Base::Any | Base::Snapshot(_) => {
                let at = self.receive_changes(parcel, from)?;
                self.commit(parcel.group, await_group)?;
                at
            }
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
        self.rename(&beside, &image)?;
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
        attempt().map_err(|error| {
            let _ = fs::remove_file(&incoming);
            ReplicaError::Receive(error)
        })
    }

    fn commit(
        &self,
        group: Option<GroupSnapshot>,
        await_group: impl FnOnce(GroupSnapshot) -> bool,
    ) -> Result<(), ReplicaError> {
        let mut changes = self.dir.join("incoming");
        if let Some(group) = group {
            self.rename(&changes, &self.staged())?;
            changes = self.staged();
            if !await_group(group) {
                remove(&changes)?;
                return Err(ReplicaError::GroupIncomplete);
            }
        }
        self.rename(&changes, &self.received())?;
        self.apply()
    }

    /// Writes what was received into the image. Doing it twice does no harm.
    fn apply(&self) -> Result<(), ReplicaError> {
        let received = self.received();
        let attempt = || -> io::Result<Stored> {
            let (parcel, file) = open_changes(&received)?;
            let image = File::options().write(true).open(self.image())?;
            if image.metadata()?.len() < parcel.size {
                image.set_len(parcel.size)?;
            }
            let at = write_into(&image, &mut PieceReader::new(file, parcel.size))?;
            image.sync_data()?;
            let epoch = parcel.epoch;
            Ok(Stored {
                snapshot: Snapshot { epoch, at },
                group: parcel.group.map(|group| group.id),
            })
        };
        self.store(&attempt().map_err(FileError::on("write into the image", &received))?)?;
        remove(&received)
    }
}

/// The header of a file with changes, and the pieces that follow it.
fn open_changes(path: &Path) -> io::Result<(Parcel, BufReader<File>)> {
    let mut file = BufReader::new(File::open(path)?);
    let mut line = Vec::new();
    file.read_until(b'\n', &mut line)?;
    Ok((serde_json::from_slice(&line)?, file))
}

fn group_of(changes: &Path) -> Result<Option<u64>, ReplicaError> {
    match open_changes(changes) {
        Ok((parcel, _)) => Ok(parcel.group.map(|it| it.id)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(FileError::on("read", changes)(error).into()),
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
    Ok(ignore_not_found(fs::remove_file(path)).map_err(FileError::on("remove", path))?)
}
