//! Messages that make no sense, and logs that were lost.

use proptest::prelude::*;
use skep_objects::raftpb::{Snapshot, SnapshotMetadata};

use super::*;
use crate::raft::core::CoreError;

#[test]
fn a_member_that_lost_acknowledged_entries_says_so() {
    let mut follower = member(1, &[1, 2, 3], 2, &[1, 1]);
    let heartbeat = |term, commit| Message {
        commit: Some(commit),
        ..message(MessageType::Heartbeat, 2, 1, term)
    };
    follower.step(heartbeat(2, 2)).unwrap();
    follower.step(heartbeat(1, 9)).unwrap();
    let lost = CoreError::LogLost { commit: 3, last: 2 };
    assert_eq!(follower.step(heartbeat(2, 3)), Err(lost));
}

#[test]
fn what_makes_no_sense_is_refused() {
    let append = |entries| Message {
        entries,
        ..message(MessageType::App, 2, 1, 2)
    };
    let high = 1 << 63;
    for (what, refused) in [
        ("a gap", append(vec![entry(1, 1), entry(1, 3)])),
        ("terms that fall", append(vec![entry(2, 1), entry(1, 2)])),
        ("a term that is to come", append(vec![entry(3, 1)])),
        ("a proposal", message(MessageType::Prop, 2, 1, 2)),
        ("a local message", message(MessageType::Hup, 2, 1, 2)),
        (
            "a stranger's answer",
            message(MessageType::AppResp, 9, 1, 2),
        ),
        ("its own message", message(MessageType::Heartbeat, 1, 1, 2)),
        (
            "a term that cannot be",
            message(MessageType::Heartbeat, 2, 1, high),
        ),
    ] {
        let mut follower = member(1, &[1, 2, 3], 2, &[1, 1]);
        let answer = follower.step(refused);
        assert!(
            matches!(answer, Err(CoreError::Refused(_))),
            "{what}: {answer:?}"
        );
        assert!(follower.ready().is_none(), "{what} changes something");
    }
}

#[test]
fn a_log_that_does_not_fit_together_is_not_opened() {
    let mut on_disk = start(&[1], 1, &[1, 1]);
    on_disk.hard_state.commit = Some(3);
    assert!(Consensus::new(config(1), on_disk).is_err());
}

fn any_message() -> impl Strategy<Value = Message> {
    let number = || prop_oneof![0..6_u64, Just(u64::MAX), Just(u64::MAX - 1)];
    let entry = (number(), number(), 0..4_i32).prop_map(|(term, index, kind)| Entry {
        r#type: Some(kind),
        ..super::entry(term, index)
    });
    let place = (0..26_i32, 0..5_u64, number(), number(), number());
    let rest = (number(), number(), any::<bool>(), any::<bool>());
    let entries = prop::collection::vec(entry, 0..4);
    (place, rest, entries).prop_map(|(place, rest, entries)| {
        let (kind, from, term, index, log_term) = place;
        let (commit, reject_hint, reject, has_snapshot) = rest;
        let metadata = SnapshotMetadata {
            index: Some(reject_hint),
            term: Some(log_term),
            conf_state: None,
        };
        Message {
            r#type: Some(kind),
            to: Some(1),
            from: Some(from),
            term: Some(term),
            index: Some(index),
            log_term: Some(log_term),
            entries,
            commit: Some(commit),
            reject: Some(reject),
            reject_hint: Some(reject_hint),
            snapshot: has_snapshot.then(|| Snapshot {
                data: None,
                metadata: Some(metadata),
            }),
            context: None,
        }
    })
}

proptest! {
    /// Whatever comes, in whatever role, is answered, ignored or refused.
    #[test]
    fn no_message_ends_a_member(
        messages in prop::collection::vec(any_message(), 1..30),
        begins in 0..3,
    ) {
        let mut member = member(1, &[1, 2, 3], 2, &[1, 1, 2]);
        if begins > 0 {
            stand(&mut member);
        }
        if begins > 1 {
            member.step(message(MessageType::VoteResp, 2, 1, 3)).unwrap();
        }
        for message in messages {
            let commit = member.status().commit;
            let _ = member.step(message);
            member.tick();
            work(&mut member);
            prop_assert!(member.status().commit >= commit);
        }
    }
}
