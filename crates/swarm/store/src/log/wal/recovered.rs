//! The state recovered from the log files at startup.

use skep_objects::raftpb::{Entry, HardState, SnapshotMetadata};

use crate::log::LogError;
use crate::log::record::{self, Identity, Record};
use crate::log::segment::{Segment, corrupt};

/// The content of the log after a restart.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct RecoveredLog {
    pub(crate) identity: Option<Identity>,
    pub(crate) hard_state: HardState,
    pub(crate) snapshot: Option<SnapshotMetadata>,
    pub(crate) entries: Vec<Entry>,
}

impl RecoveredLog {
    /// Adds a segment's records. Returns the highest index among its entries.
    pub(super) fn replay(&mut self, file: &str, segment: &Segment) -> Result<u64, LogError> {
        let mut highest = 0;
        // The records of one write, which may have several frames. If the last one is missing, the others
        // were never acknowledged.
        let mut write = Vec::new();
        for payload in &segment.payloads {
            let at = usize::try_from(payload.offset).unwrap_or_default();
            let mut records =
                record::parse(&payload.records).map_err(|what| corrupt(file, at, what))?;
            let is_continued = records.pop_if(|last| *last == Record::Continued).is_some();
            write.append(&mut records);
            if is_continued {
                continue;
            }
            for record in write.drain(..) {
                if let Record::Entry(entry) = &record {
                    highest = highest.max(entry.index());
                }
                self.take(record).map_err(|what| corrupt(file, at, what))?;
            }
        }
        Ok(highest)
    }

    fn take(&mut self, record: Record) -> Result<(), String> {
        match record {
            Record::Entry(entry) => {
                let kept = self
                    .entries
                    .partition_point(|old| old.index() < entry.index());
                self.entries.truncate(kept);
                let last = self.entries.last().map(Entry::index);
                if last.is_some_and(|last| last + 1 != entry.index()) {
                    return Err(format!("entry {} follows entry {last:?}", entry.index()));
                }
                self.entries.push(entry);
            }
            Record::HardState(state) => self.hard_state = state,
            Record::Identity(identity) => self.identity = Some(identity),
            Record::Snapshot(snapshot) => {
                self.fit(&snapshot);
                self.snapshot = Some(snapshot);
            }
            Record::Continued => return Err("a write continues within its frame".to_owned()),
        }
        Ok(())
    }
}

impl RecoveredLog {
    /// Drops entries that contradict a snapshot from the leader, which replaces them. A snapshot of
    /// this member contradicts none. The entries after it may be in older segments, and the first
    /// of those may be removed already.
    fn fit(&mut self, snapshot: &SnapshotMetadata) {
        let (index, term) = (snapshot.index(), snapshot.term());
        let own = self.entries.iter().find(|entry| entry.index() == index);
        let is_replaced = match own {
            Some(entry) => entry.term() != term,
            None => self.entries.last().is_some_and(|last| last.index() < index),
        };
        if is_replaced {
            self.entries.clear();
        }
        // Terms never decrease along a log.
        let is_stale = |entry: &Entry| entry.index() > index && entry.term() < term;
        if let Some(place) = self.entries.iter().position(is_stale) {
            self.entries.truncate(place);
        }
    }
}
