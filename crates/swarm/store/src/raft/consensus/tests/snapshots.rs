//! Members that are too far behind for the log.

use skep_objects::raftpb::{Snapshot, SnapshotMetadata};

use super::*;

/// A leader whose log begins after entry 4, and a member that has nothing.
fn pair() -> Quorum {
    let mut quorum = Quorum::of_logs(&[&[1, 1, 1, 1, 1], &[]]);
    stand(quorum.at(1));
    // The leader learns that it lacks everything.
    quorum.talk_but(|message| !message.entries.is_empty() && message.index() < 5);
    quorum
}

fn snapshot(index: u64, voters: &[u64]) -> Message {
    let metadata = SnapshotMetadata {
        index: Some(index),
        term: Some(1),
        conf_state: Some(ConfState {
            voters: voters.to_vec(),
            ..ConfState::default()
        }),
    };
    Message {
        snapshot: Some(Snapshot {
            data: Some(Bytes::from_static(b"all")),
            metadata: Some(metadata),
        }),
        ..message(MessageType::Snap, 2, 1, 1)
    }
}

#[test]
fn a_snapshot_replaces_the_log() {
    let mut follower = member(1, &[1, 2], 1, &[1]);
    follower.step(snapshot(7, &[1, 2, 3])).unwrap();
    let next = Message {
        index: Some(7),
        log_term: Some(1),
        entries: vec![entry(1, 8)],
        commit: Some(8),
        ..message(MessageType::App, 2, 1, 1)
    };
    follower.step(next).unwrap();
    let ready = follower.ready().unwrap();
    assert_eq!(ready.snapshot.unwrap().data(), b"all");
    assert_eq!((ready.entries.len(), ready.committed.len()), (1, 0));
    let after = follower.persisted();
    assert_eq!(after.committed.len(), 1, "the entry behind it");
    assert_eq!(after.messages.last().unwrap().index(), 8);
    assert_eq!(follower.conf_state().voters, [1, 2, 3]);
    assert_eq!(follower.term_of(7), Some(1));
}

#[test]
fn an_old_snapshot_changes_nothing() {
    let mut follower = member(1, &[1, 2], 1, &[1, 1, 1]);
    follower.step(snapshot(2, &[1, 2, 3])).unwrap();
    let ready = follower.ready().unwrap();
    assert!(ready.snapshot.is_none(), "it has these entries");
    assert_eq!(ready.committed.len(), 2);
    assert_eq!(follower.persisted().messages[0].index(), 2);
    follower.applied();
    follower.step(snapshot(1, &[9])).unwrap();
    assert_eq!(work(&mut follower)[0].index(), 2);
    assert_eq!(follower.conf_state().voters, [1, 2]);
}

/// Managers before Docker 23 do not name a new member in its first snapshot.
#[test]
fn a_receiver_that_is_not_named_is_a_learner() {
    let mut follower = member(1, &[], 0, &[]);
    follower.step(snapshot(7, &[2, 3])).unwrap();
    let ready = follower.ready().unwrap();
    let metadata = ready.snapshot.unwrap().metadata.unwrap();
    assert_eq!(metadata.conf_state.unwrap().learners, [1]);
    assert_eq!(follower.conf_state().learners, [1]);
}

#[test]
fn a_leader_without_the_entries_sends_a_snapshot_that_names_the_member() {
    let mut quorum = pair();
    let leader = quorum.at(1);
    assert!(is_leader(leader));
    leader.log.commit_to(5);
    work(leader);
    leader.compact(4);
    let heartbeat = message(MessageType::HeartbeatResp, 2, 1, 2);
    leader.step(heartbeat.clone()).unwrap();
    assert!(work(leader).is_empty());
    assert!(leader.wants_snapshot());
    assert!(!leader.wants_snapshot(), "told once");

    let state = |voters: &[u64]| ConfState {
        voters: voters.to_vec(),
        ..ConfState::default()
    };
    for (index, voters) in [(3, vec![1, 2]), (4, vec![1])] {
        leader.set_snapshot(index, 1, state(&voters));
        leader.step(heartbeat.clone()).unwrap();
        assert!(work(leader).is_empty(), "{index} {voters:?} is no use");
        assert!(leader.wants_snapshot());
    }
    leader.set_snapshot(4, 1, state(&[1, 2]));
    leader.step(heartbeat.clone()).unwrap();
    let sent = work(leader);
    assert_eq!(sent.len(), 1);
    assert_eq!(sent[0].r#type(), MessageType::Snap);
    // Until it is known to have arrived or not, nothing follows.
    leader.step(heartbeat.clone()).unwrap();
    leader.tell_commit();
    assert!(work(leader).is_empty());
    leader.report_snapshot(2, true);
    leader.step(heartbeat).unwrap();
    let sent = work(leader);
    assert_eq!((sent[0].index(), sent[0].entries.len()), (4, 2));
}
