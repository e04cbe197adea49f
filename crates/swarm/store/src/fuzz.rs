//! Entry points for fuzzing. Nothing else uses them.

use prost::Message;
use skep_objects::raftpb::{Entry, HardState};
use skep_objects::swarmkit::RaftMember;

use crate::codec;
use crate::etcd::segment;
use crate::etcd::wal::{self, Replay};
use crate::log::{frame, record};
use crate::member_log::MemberLog;
use crate::seal::{Dek, DekSet, KEY_LEN};
use crate::tables::table::Tables;

/// Bytes of a log file: frames, and records without their seal.
pub fn wal_record(bytes: &[u8]) {
    if let Some(frame) = frame::parse_frame(bytes) {
        assert!(frame.len() <= bytes.len(), "a frame ends within its bytes");
    }
    let _ = record::parse(bytes);
}

/// A raft entry's content.
pub fn raft_entry(bytes: &[u8]) {
    let _ = codec::request_id(bytes);
    let _ = codec::decode_request(bytes, &Tables::default());
}

/// A snapshot, from a disk or from another manager.
pub fn snapshot(bytes: &[u8]) {
    let _ = codec::decode_snapshot(bytes, 1);
}

/// A file of a dockerd manager's log, and its records without their frames and sums.
pub fn etcd_log(bytes: &[u8]) {
    let mut replay = Replay::default();
    if let Ok(segment) = segment::read(bytes, &mut None) {
        for record in &segment.records {
            let _ = replay.take(record);
        }
    }
    let mut rest = bytes;
    while let Ok(record) = segment::Record::decode_length_delimited(&mut rest) {
        let _ = replay.take(&record);
        if rest.is_empty() {
            break;
        }
    }
    let _ = replay.entries(0, &DekSet::new(Dek::new([1; KEY_LEN])));
}

/// Valid input for [`etcd_log`].
pub fn etcd_logs() -> Vec<Vec<u8>> {
    let entry = |index| Entry {
        index: Some(index),
        data: Some(b"data".to_vec().into()),
        ..Entry::default()
    };
    let log = MemberLog {
        identity: RaftMember::default(),
        hard_state: HardState::default(),
        snapshot: None,
        entries: vec![entry(1), entry(2)],
    };
    let file = wal::write(&log, &Dek::new([1; KEY_LEN]), &mut |bytes: &mut [u8]| {
        bytes.fill(1)
    });
    let records = segment::read(&file, &mut None).map(|segment| segment.records);
    let records = records.unwrap_or_default();
    let bare = records
        .iter()
        .flat_map(Message::encode_length_delimited_to_vec);
    vec![bare.collect(), file]
}
