//! Combines the records of etcd's log, and writes a log as one file.

use prost::Message;
use skep_objects::raftpb::{ConfState, Entry, HardState};
use skep_objects::swarmkit::RaftMember;

use super::sealed::{self, SealError};
use super::segment::{ENTRY, HARD_STATE, METADATA, Record, SNAPSHOT, SUM, SegmentWriter};
use crate::member_log::{MemberLog, RandomBytes};
use crate::seal::{Dek, DekSet};

/// Where a snapshot is in the log.
#[derive(Clone, PartialEq, Message)]
struct SnapshotMark {
    #[prost(uint64, optional, tag = "1")]
    index: Option<u64>,
    #[prost(uint64, optional, tag = "2")]
    term: Option<u64>,
    #[prost(message, optional, tag = "3")]
    conf_state: Option<ConfState>,
}

/// The state built from the records so far.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    pub(crate) identity: Option<RaftMember>,
    pub(crate) hard_state: HardState,
    /// Still encrypted.
    entries: Vec<Entry>,
}

impl Replay {
    pub(crate) fn take(&mut self, record: &Record) -> Result<(), prost::DecodeError> {
        let data = record.data.clone().unwrap_or_default();
        match record.kind.unwrap_or_default() {
            METADATA => self.identity = Some(RaftMember::decode(data)?),
            HARD_STATE => self.hard_state = HardState::decode(data)?,
            ENTRY => {
                let entry = Entry::decode(data)?;
                // An entry with a repeated index replaces the old entry and all that follow it.
                let kept = self
                    .entries
                    .partition_point(|old| old.index() < entry.index());
                self.entries.truncate(kept);
                self.entries.push(entry);
            }
            // Checksums were verified earlier, and the snapshot's own file has its position in the log.
            _ => {}
        }
        Ok(())
    }

    /// The decrypted entries after an index. The error identifies the entry that failed.
    pub(crate) fn entries(self, after: u64, keys: &DekSet) -> Result<Vec<Entry>, (u64, SealError)> {
        let entries = self
            .entries
            .into_iter()
            .filter(|entry| entry.index() > after);
        let opened = entries.map(|entry| {
            let index = entry.index();
            open(entry, keys).map_err(|error| (index, error))
        });
        opened.collect()
    }
}

fn open(mut entry: Entry, keys: &DekSet) -> Result<Entry, SealError> {
    if !entry.data().is_empty() {
        let data = sealed::open(entry.data(), keys)?;
        entry.data = (!data.is_empty()).then(|| data.into());
    }
    Ok(entry)
}

/// The log as one file, which begins with the first entry.
pub(crate) fn write(log: &MemberLog, key: &Dek, random: RandomBytes<'_>) -> Vec<u8> {
    let mut file = SegmentWriter::default();
    file.put(SUM, None);
    file.put(METADATA, Some(log.identity.encode_to_vec()));
    let mark = |index, term, conf_state| SnapshotMark {
        index: Some(index),
        term: Some(term),
        conf_state,
    };
    // etcd begins every log with this record, and looks for the marker of the snapshot that it resumes from.
    file.put(SNAPSHOT, Some(mark(0, 0, None).encode_to_vec()));
    if let Some(place) = log.snapshot.as_ref().and_then(|s| s.metadata.as_ref()) {
        let mark = mark(place.index(), place.term(), place.conf_state.clone());
        file.put(SNAPSHOT, Some(mark.encode_to_vec()));
    }
    for entry in &log.entries {
        let sealed = Entry {
            data: Some(sealed::seal(entry.data(), key, random).into()),
            ..entry.clone()
        };
        file.put(ENTRY, Some(sealed.encode_to_vec()));
    }
    file.put(HARD_STATE, Some(log.hard_state.encode_to_vec()));
    file.bytes
}
