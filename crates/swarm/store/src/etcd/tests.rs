//! Tests of whole logs: what is read back, and what is refused.

use skep_objects::raftpb::{ConfState, Entry, HardState, SnapshotMetadata};
use skep_objects::swarmkit::RaftMember;

use super::segment::{ENTRY, SUM, SegmentWriter};
use super::*;

fn key(byte: u8) -> Dek {
    Dek::new([byte; 32])
}

fn counter() -> impl FnMut(&mut [u8]) {
    let mut next = 0;
    move |bytes: &mut [u8]| {
        next += 1;
        bytes.fill(next);
    }
}

fn entry(index: u64, term: u64, data: &str) -> Entry {
    Entry {
        r#type: Some(0),
        term: Some(term),
        index: Some(index),
        data: (!data.is_empty()).then(|| data.as_bytes().to_vec().into()),
    }
}

fn example(snapshot: Option<u64>) -> MemberLog {
    let after = snapshot.unwrap_or_default();
    MemberLog {
        identity: RaftMember {
            raft_id: 7,
            node_id: "node".into(),
            addr: "10.0.0.1:2377".into(),
            status: None,
        },
        hard_state: HardState {
            term: Some(3),
            vote: Some(7),
            commit: Some(after + 2),
        },
        snapshot: snapshot.map(|index| Snapshot {
            data: Some(b"a store".to_vec().into()),
            metadata: Some(SnapshotMetadata {
                conf_state: Some(ConfState {
                    voters: vec![7],
                    ..ConfState::default()
                }),
                index: Some(index),
                term: Some(2),
            }),
        }),
        entries: vec![
            entry(after + 1, 2, "one"),
            entry(after + 2, 3, ""),
            entry(after + 3, 3, "three"),
        ],
    }
}

#[test]
fn a_log_goes_through_both_kinds_of_files_unchanged() {
    for log in [example(None), example(Some(41))] {
        let dir = tempfile::tempdir().unwrap();
        let (etcd, skep) = (dir.path().join("etcd"), dir.path().join("skep"));
        let keys = DekSet::new(key(1));
        write(&log, &etcd, &key(1), &mut counter()).unwrap();
        let first = read(&etcd, &keys).unwrap().unwrap();
        assert_eq!(first, log);
        first.write(&skep, &key(1), &mut counter()).unwrap();
        assert_eq!(MemberLog::read(&skep, keys).unwrap(), Some(log));
    }
}

#[test]
fn only_a_key_of_the_node_opens_a_log() {
    let dir = tempfile::tempdir().unwrap();
    write(&example(Some(3)), dir.path(), &key(1), &mut counter()).unwrap();
    let rotated = DekSet::new(key(2)).with_older(key(1));
    assert!(read(dir.path(), &rotated).unwrap().is_some());
    let error = read(dir.path(), &DekSet::new(key(2))).unwrap_err();
    assert!(matches!(
        error,
        EtcdError::Sealed {
            source: SealError::Key,
            ..
        }
    ));
    let none = read(&dir.path().join("elsewhere"), &rotated);
    assert_eq!(none.unwrap(), None);
}

#[test]
fn an_entry_replaces_those_of_a_leader_that_lost() {
    let mut file = SegmentWriter::default();
    file.put(SUM, None);
    for entry in [
        entry(1, 1, ""),
        entry(2, 1, ""),
        entry(3, 1, ""),
        entry(2, 2, ""),
    ] {
        file.put(ENTRY, Some(prost::Message::encode_to_vec(&entry)));
    }
    let mut replay = Replay::default();
    for record in segment::read(&file.bytes, &mut None).unwrap().records {
        replay.take(&record).unwrap();
    }
    let entries = replay.entries(0, &DekSet::new(key(1))).unwrap();
    let places: Vec<_> = entries.iter().map(|e| (e.index(), e.term())).collect();
    assert_eq!(places, [(1, 1), (2, 2)]);
}

#[test]
fn a_file_that_is_missing_between_others_is_noticed() {
    let dir = tempfile::tempdir().unwrap();
    write(&example(None), dir.path(), &key(1), &mut counter()).unwrap();
    let log = dir.path().join(LOG_DIR);
    fs::write(log.join("0000000000000002-0000000000000009.wal"), b"").unwrap();
    let error = read(dir.path(), &DekSet::new(key(1))).unwrap_err();
    assert!(error.to_string().contains("the file before it is missing"));
}
