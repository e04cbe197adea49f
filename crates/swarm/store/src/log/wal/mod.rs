//! The log: numbered segments of frames. The newest one is being written.
//!
//! A process never writes to the segments of an earlier one. Each start begins a new segment, so a
//! torn end is never overwritten with the same nonces. Each segment begins with the identity, the
//! hard state and the snapshot. So an older segment can be removed when its entries are no longer
//! needed.

mod open_segment;
mod recover;
mod recovered;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::Arc;

use skep_objects::raftpb::{Entry, HardState, SnapshotMetadata};

use self::open_segment::OpenSegment;
pub(crate) use self::open_segment::WriteSizes;
pub(crate) use self::recovered::RecoveredLog;
use super::LogError;
use super::frame::{FileKind, HEADER_LEN, SALT_LEN, Seal};
use super::record::{self, Identity};
use crate::disk::{Disk, DiskFile};
use crate::seal::{Dek, DekSet};

/// A segment beyond this length is followed by a new one.
const SEGMENT_BYTES: u64 = 64 << 20;

/// Draws the random bytes that each file's nonces start with.
pub(crate) type Salts = Box<dyn FnMut() -> [u8; SALT_LEN] + Send>;

/// The log of one member, open for appending.
pub(crate) struct Log {
    disk: Arc<dyn Disk>,
    keys: DekSet,
    salts: Salts,
    sizes: WriteSizes,
    current: Option<OpenSegment>,
    /// Segments by sequence number, with the highest index of an entry in each.
    segments: BTreeMap<u64, u64>,
}

/// The records at the beginning of a segment.
#[derive(Debug, Clone)]
pub(crate) struct Base {
    pub(crate) identity: Identity,
    pub(crate) hard_state: HardState,
    pub(crate) snapshot: Option<SnapshotMetadata>,
}

/// Why a frame could not be appended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AppendError {
    /// The disk is full. The log is unchanged, and the same frame can be tried again later.
    #[error("{0}")]
    Full(LogError),
    /// The disk has failed, and its content is unknown.
    #[error(transparent)]
    Broken(LogError),
}

impl Log {
    /// Begins a new segment with `base` and with entries that older segments need not keep.
    pub(crate) fn roll(&mut self, base: &Base, entries: &[Entry]) -> Result<(), AppendError> {
        self.cut_torn_end()?;
        let sequence = self
            .segments
            .last_key_value()
            .map_or(1, |(last, _)| last + 1);
        let name = name_of(sequence);
        let seal = Seal::new(self.keys.current().clone(), (self.salts)());
        let made = self.create(&name, &seal, sequence).and_then(|file| {
            let (end, allocated) = (HEADER_LEN as u64, HEADER_LEN as u64);
            let mut current = OpenSegment {
                sizes: self.sizes,
                sequence,
                file,
                seal,
                end,
                allocated,
                number: 0,
                is_torn: false,
            };
            let mut records = Vec::new();
            record::put_identity(&mut records, &base.identity);
            if let Some(snapshot) = &base.snapshot {
                record::put_snapshot(&mut records, snapshot);
            }
            current
                .append_all(records, entries, Some(&base.hard_state))
                .map(|()| current)
        });
        match made {
            Ok(current) => {
                self.current = Some(current);
                self.segments.insert(sequence, highest(entries));
                Ok(())
            }
            Err(error) => {
                // The old segment continues. An unfinished new one would look like damage later.
                let removed = self
                    .disk
                    .remove(&name)
                    .and_then(|()| self.disk.sync_names());
                let error = removed.err().unwrap_or(error);
                Err(self.append_error("begin", &name, error))
            }
        }
    }

    /// Removes a partial frame that a full disk left behind. In any segment but the last it would look like damage.
    fn cut_torn_end(&mut self) -> Result<(), AppendError> {
        let Some(current) = self.current.as_mut().filter(|current| current.is_torn) else {
            return Ok(());
        };
        let name = name_of(current.sequence);
        current.allocated = current.end;
        let cut = self.disk.truncate(&name, current.end);
        let cut = cut.and_then(|()| current.file.sync());
        current.is_torn = cut.is_err();
        cut.map_err(|error| self.append_error("truncate", &name, error))
    }

    fn create(&self, name: &str, seal: &Seal, sequence: u64) -> io::Result<Box<dyn DiskFile>> {
        let mut file = self.disk.create(name)?;
        file.write_at(0, &seal.header(FileKind::Log, sequence))?;
        file.sync()?;
        self.disk.sync_names()?;
        Ok(file)
    }

    /// Appends entries and a hard state in one frame with one sync, unless there are very many. All
    /// are durable when this returns.
    pub(crate) fn append(
        &mut self,
        entries: &[Entry],
        hard_state: Option<&HardState>,
    ) -> Result<(), AppendError> {
        let current = self
            .current
            .as_mut()
            .expect("the log is rolled when it is opened");
        let sequence = current.sequence;
        let appended = current.append_all(Vec::new(), entries, hard_state);
        current.is_torn |= appended.is_err();
        appended.map_err(|error| self.append_error("append to", &name_of(sequence), error))?;
        let highest_here = self.segments.entry(sequence).or_default();
        *highest_here = highest(entries).max(*highest_here);
        Ok(())
    }

    /// Whether a new segment is due.
    pub(crate) fn is_long(&self) -> bool {
        self.current
            .as_ref()
            .is_some_and(|current| current.end > SEGMENT_BYTES)
    }

    /// Removes the oldest segments, up to the first with an entry from `first_needed` on.
    ///
    /// A segment in the middle stays, because it may replace entries of an older one.
    pub(crate) fn compact(&mut self, first_needed: u64) -> Result<(), LogError> {
        let current = self.current.as_ref().map(|current| current.sequence);
        while let Some(oldest) = self.segments.first_entry() {
            if Some(*oldest.key()) == current || *oldest.get() >= first_needed {
                break;
            }
            let name = name_of(*oldest.key());
            let disk = self.disk.as_ref();
            disk.remove(&name)
                .map_err(disk_error(disk, "remove", &name))?;
            oldest.remove();
        }
        let disk = self.disk.as_ref();
        disk.sync_names()
            .map_err(disk_error(disk, "sync the directory of", "the log"))
    }

    /// Uses another key from the next segment on.
    pub(crate) fn rotate(&mut self, key: Dek) {
        self.keys.rotate(key);
    }

    pub(crate) fn keys(&self) -> &DekSet {
        &self.keys
    }

    pub(crate) fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// Random bytes for another file.
    pub(crate) fn salt(&mut self) -> [u8; SALT_LEN] {
        (self.salts)()
    }

    fn append_error(&self, action: &'static str, name: &str, error: io::Error) -> AppendError {
        let full = is_full(&error);
        let error = disk_error(self.disk.as_ref(), action, name)(error);
        if full {
            AppendError::Full(error)
        } else {
            AppendError::Broken(error)
        }
    }
}

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Log")
            .field("disk", &self.disk)
            .field("segments", &self.segments)
            .finish_non_exhaustive()
    }
}

fn highest(entries: &[Entry]) -> u64 {
    entries.last().map_or(0, Entry::index)
}

fn name_of(sequence: u64) -> String {
    format!("log-{sequence:016x}")
}

fn sequence_of(name: &str) -> Option<u64> {
    let digits = name.strip_prefix("log-")?;
    u64::from_str_radix(digits, 16)
        .ok()
        .filter(|_| digits.len() == 16)
}

/// Whether the error means that there is no room.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

pub(crate) fn disk_error<'a>(
    disk: &'a dyn Disk,
    action: &'static str,
    name: &'a str,
) -> impl FnOnce(io::Error) -> LogError + 'a {
    move |source| LogError::Disk {
        action,
        file: disk.describe(name),
        source,
    }
}

#[cfg(test)]
mod tests;
