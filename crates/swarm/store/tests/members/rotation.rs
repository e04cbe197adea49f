//! Tests of a member that gets another key.

use prost::Message as _;
use skep_objects::raftpb::{ConfState, Message, MessageType, Snapshot, SnapshotMetadata};
use skep_objects::swarmkit;
use skep_store::disk::SimDisk;
use skep_store::raft::{Health, Start, SteppedMember};
use skep_store::seal::Dek;

use super::{lose_nothing, member, open, talk};

/// The leader's snapshot up to this entry, with two members and an empty store.
fn snapshot(term: u64, index: u64) -> Message {
    let data = swarmkit::Snapshot {
        membership: Some(swarmkit::ClusterSnapshot {
            members: [1, 2].map(|id| member(id).to_message()).into(),
            removed: Vec::new(),
        }),
        ..swarmkit::Snapshot::default()
    };
    let metadata = SnapshotMetadata {
        index: Some(index),
        term: Some(term),
        conf_state: Some(ConfState {
            voters: vec![1, 2],
            ..ConfState::default()
        }),
    };
    Message {
        r#type: Some(MessageType::Snap.into()),
        from: Some(1),
        to: Some(2),
        term: Some(term),
        snapshot: Some(Snapshot {
            data: Some(data.encode_to_vec().into()),
            metadata: Some(metadata),
        }),
        ..Message::default()
    }
}

/// The program ends at each of the syncs in turn.
#[test]
fn a_key_that_comes_with_a_snapshot_of_the_leader_costs_no_entries() {
    for syncs in 0.. {
        let disks = [SimDisk::new(), SimDisk::new()];
        let first = open(1, &disks[0], Start::Bootstrap { raft_id: 1 });
        let join = Start::Join {
            raft_id: 2,
            members: Vec::new(),
        };
        let mut members = [first, open(2, &disks[1], join)];
        drop(members[0].add_member(member(2)));
        for _ in 0..10 {
            members[0].tick();
            talk(&mut members, lose_nothing);
        }
        let [_, mut second] = members;
        let applied = second.applied();
        assert!(applied > 0);

        // Both wait for the member's thread.
        second.take(snapshot(second.status().term, applied + 100));
        disks[1].die_at_sync(syncs);
        drop(second.rotate_key(Dek::new([2; 32])));
        let is_done = second.status().health == Health::Running;
        drop(second);
        disks[1].set_broken(false);
        let second: SteppedMember = open(2, &disks[1], Start::Bootstrap { raft_id: 9 });
        assert!(second.applied() >= applied, "after {syncs} syncs");
        if is_done {
            assert_eq!(second.applied(), applied + 100);
            return;
        }
    }
}
