//! The segment that new entries are written to.

use std::io;

use skep_objects::raftpb::{Entry, HardState};

use super::is_full;
use crate::disk::DiskFile;
use crate::log::frame::Seal;
use crate::log::record;

/// The sizes of what is written at once.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WriteSizes {
    /// The number of zeros written ahead. A frame then overwrites existing bytes, and a sync does not wait for the
    /// file system's journal. On ext4 that is three to five times faster.
    pub(crate) ahead_bytes: u64,
    /// A frame longer than this is followed by another.
    pub(crate) frame_bytes: usize,
}

/// The segment that is written.
#[derive(Debug)]
pub(super) struct OpenSegment {
    pub(super) sequence: u64,
    pub(super) file: Box<dyn DiskFile>,
    pub(super) seal: Seal,
    /// The position of the next frame.
    pub(super) end: u64,
    /// The end of the zeros written ahead.
    pub(super) allocated: u64,
    pub(super) sizes: WriteSizes,
    /// The number of the last frame.
    pub(super) number: u64,
    /// Whether a write has failed, so that a part of its frame may remain after the end.
    pub(super) is_torn: bool,
}

impl OpenSegment {
    /// Appends records in frames of limited length. Without the last frame the others do not count. Otherwise a crash
    /// between two frames would leave entries without the commit index that belongs to them, and a new segment that
    /// repeats the log would replace it by its beginning.
    pub(super) fn append_all(
        &mut self,
        mut records: Vec<u8>,
        entries: &[Entry],
        hard_state: Option<&HardState>,
    ) -> io::Result<()> {
        for entry in entries {
            if records.len() > self.sizes.frame_bytes {
                record::put_continued(&mut records);
                self.append(&records)?;
                records.clear();
            }
            record::put_entry(&mut records, entry);
        }
        if let Some(state) = hard_state {
            record::put_hard_state(&mut records, state);
        }
        self.append(&records)
    }

    pub(super) fn append(&mut self, records: &[u8]) -> io::Result<()> {
        let frame = self.seal.frame(self.number + 1, records);
        self.file.write_at(self.end, &frame)?;
        let end = self.end + frame.len() as u64;
        if end > self.allocated {
            let allocated = end.next_multiple_of(self.sizes.ahead_bytes);
            let zeros = vec![0; usize::try_from(allocated - end).unwrap_or_default()];
            // The zeros only save time. A disk that is too full for them still took the frame.
            match self.file.write_at(end, &zeros) {
                Ok(()) => self.allocated = allocated,
                Err(error) if is_full(&error) => self.allocated = end,
                Err(error) => return Err(error),
            }
        }
        self.file.sync()?;
        self.end = end;
        self.number += 1;
        Ok(())
    }
}
