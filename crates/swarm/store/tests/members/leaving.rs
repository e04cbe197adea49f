//! Tests of a leader whose log has its own removal, proposed by an earlier leader. If it ended
//! before the other of two members knows, the other would wait for its vote for ever.

use std::cell::RefCell;

use skep_objects::raftpb::{Message, MessageType};
use skep_store::disk::SimDisk;
use skep_store::raft::{Health, RaftConfig, Role, Start, SteppedMember};

use super::{lose_nothing, member, open, open_with, talk};

/// A leader, and a second member with a vote on this disk.
fn voters(first: SteppedMember, disk: &SimDisk) -> [SteppedMember; 2] {
    let join = Start::Join {
        raft_id: 2,
        members: Vec::new(),
    };
    let mut members = [first, open(2, disk, join)];
    let joining = members[0].add_member(member(2));
    for _ in 0..10 {
        members[0].tick();
        talk(&mut members, lose_nothing);
    }
    drop(joining);
    assert!(!members[0].membership().is_learner(2));
    members
}

/// Creates two members. The second one's log has its own removal, which the first proposed before
/// it lost leadership. Returns the index of that entry too.
fn pair(disks: &[SimDisk; 2]) -> ([SteppedMember; 2], u64) {
    let first = open(1, &disks[0], Start::Bootstrap { raft_id: 1 });
    let mut members = voters(first, &disks[1]);
    // The entry reaches the second member. The acknowledgement is lost, and the first gives up
    // leadership.
    let entry = members[0].applied() + 1;
    let removal = members[0].remove_member(2);
    let is_answer = |message: &Message| message.from() == 2;
    talk(&mut members, is_answer);
    for _ in 0..40 {
        members[0].tick();
        talk(&mut members, |message| {
            is_answer(message) || message.r#type() != MessageType::Heartbeat
        });
    }
    assert!(!members[0].status().is_leading);
    drop(removal);
    (members, entry)
}

#[test]
fn a_leader_that_removes_itself_stays_until_the_other_knows() {
    let disks = [SimDisk::new(), SimDisk::new()];
    let (mut members, entry) = pair(&disks);
    // The second member is elected and commits the entry. Its messages about that are lost.
    let tells = |message: &Message| message.from() == 2 && message.commit() >= entry;
    for _ in 0..60 {
        members[1].tick();
        talk(&mut members, tells);
        if members[1].membership().is_removed(2) {
            break;
        }
    }
    assert!(members[1].membership().is_removed(2), "it applied it");
    for _ in 0..5 {
        members[1].tick();
        talk(&mut members, tells);
    }
    assert_eq!(members[1].status().health, Health::Running, "it stays");
    assert!(!members[1].status().is_leading, "and takes no writes");
    comes_back_to_tell(members, &disks[1]);
}

/// After a crash of the second member the entry is committed again, and the first goes on alone.
fn comes_back_to_tell(mut members: [SteppedMember; 2], disk: &SimDisk) {
    members[1] = open(2, disk, Start::Bootstrap { raft_id: 9 });
    assert_eq!(members[1].status().health, Health::Running);
    for _ in 0..80 {
        members[0].tick();
        members[1].tick();
        talk(&mut members, lose_nothing);
        if members[0].membership().is_removed(2) {
            members[1].report_removed();
        }
    }
    assert_eq!(members[1].status().health, Health::Removed);
    assert!(members[0].status().is_leading, "alone, and able to write");
}

/// The new term must be written, and the commit index must not be written with it.
#[test]
fn a_leader_that_removes_itself_stays_though_a_later_term_begins() {
    for is_applied_first in [true, false] {
        let disks = [SimDisk::new(), SimDisk::new()];
        let (mut members, entry) = pair(&disks);
        let commits = RefCell::new(None);
        for _ in (0..60).take_while(|_| commits.borrow().is_none()) {
            members[1].tick();
            talk(&mut members, |message| {
                let is_it = message.r#type() == MessageType::AppResp && message.index() > entry;
                if is_it {
                    commits.replace(Some(message.clone()));
                }
                is_it
            });
        }
        let commits = commits.take().unwrap();
        let later = Message {
            term: Some(commits.term() + 1),
            r#type: Some(MessageType::HeartbeatResp.into()),
            ..commits.clone()
        };
        members[1].take(commits);
        if is_applied_first {
            members[1].advance();
        }
        members[1].step(later);
        drop(members[1].take_messages());
        assert!(members[1].membership().is_removed(2), "it applied it");
        assert_eq!(members[1].status().health, Health::Running, "it stays");
        comes_back_to_tell(members, &disks[1]);
    }
}

#[test]
fn a_removal_waits_while_the_disk_has_no_room_for_its_commit() {
    let disks = [SimDisk::new(), SimDisk::new()];
    // No zeros lie ahead, so each write needs room.
    let tight = |config: &mut RaftConfig| config.write_ahead_bytes = 1;
    let first = open_with(1, &disks[0], Start::Bootstrap { raft_id: 1 }, tight);
    let mut members = voters(first, &disks[1]);
    drop(members[0].remove_member(2));
    disks[0].set_room(Some(0));
    talk(&mut members, lose_nothing);
    assert!(!members[0].membership().dismisses(1, 2));
    assert_eq!(members[1].status().health, Health::Running);

    disks[0].set_room(None);
    members[0].tick();
    assert!(members[0].membership().dismisses(1, 2));
    disks[0].crash(&mut |_| 1);
    let alone = open(1, &disks[0], Start::Bootstrap { raft_id: 9 });
    assert!(alone.status().is_leading);
}

/// A voter that does not know of the removal may need the vote of who is removed; a learner cannot make
/// up for it.
#[test]
fn a_learner_tells_nobody_that_it_was_removed() {
    let disks = [SimDisk::new(), SimDisk::new()];
    let first = open(1, &disks[0], Start::Bootstrap { raft_id: 1 });
    let join = Start::Join {
        raft_id: 2,
        members: Vec::new(),
    };
    let mut members = [first, open(2, &disks[1], join)];
    let is_for_third = |message: &Message| message.to() == 3;
    // Without a tick nobody is given a vote.
    for raft_id in [2, 3] {
        let added = members[0].add_member(member(raft_id));
        talk(&mut members, is_for_third);
        drop(added);
    }
    drop(members[0].remove_member(3));
    members[0].tell_commit();
    talk(&mut members, is_for_third);
    let [leader, learner] = members.each_ref().map(SteppedMember::membership);
    assert!(learner.is_learner(2) && learner.is_removed(3));
    assert!(!learner.dismisses(2, 3));
    assert!(leader.dismisses(1, 3));
}

/// Its log is shorter, and it asks for votes before the other's timeout expires, again and again.
#[test]
fn who_cannot_win_does_not_keep_the_other_from_standing() {
    let disks = [SimDisk::new(), SimDisk::new()];
    drop(pair(&disks));
    let mut other = open(1, &disks[0], Start::Bootstrap { raft_id: 9 });
    for term in (other.status().term + 1..).take(6) {
        for _ in 0..9 {
            other.tick();
            drop(other.take_messages());
        }
        if other.status().role != Role::Follower {
            return;
        }
        other.step(Message {
            r#type: Some(MessageType::Vote.into()),
            from: Some(2),
            to: Some(1),
            term: Some(term),
            log_term: Some(0),
            index: Some(0),
            ..Message::default()
        });
    }
    panic!("it never stands");
}
