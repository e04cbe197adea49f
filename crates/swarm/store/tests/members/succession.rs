//! Tests of what follows the end of a leader's program.

use skep_objects::raftpb::Message;
use skep_store::disk::SimDisk;
use skep_store::raft::{Member, Start, SteppedMember};

use super::{lose_nothing, member, open, talk};

/// Three members that vote. The first leads.
fn three() -> Vec<SteppedMember> {
    let mut members = vec![open(1, &SimDisk::new(), Start::Bootstrap { raft_id: 1 })];
    for raft_id in [2, 3] {
        let join = Start::Join {
            raft_id,
            members: Vec::new(),
        };
        members.push(open(raft_id, &SimDisk::new(), join));
        let joining = members[0].add_member(member(raft_id));
        for _ in 0..10 {
            members[0].tick();
            talk(&mut members, lose_nothing);
        }
        drop(joining);
        assert!(!members[0].membership().is_learner(raft_id));
    }
    members
}

/// Ticks of the members 2 and 3 until one of them leads. Member 3 hears of the first one's end `late` ticks
/// after member 2.
fn ticks_without_leader(mut members: Vec<SteppedMember>, late: u32) -> u32 {
    let of_the_dead = |message: &Message| message.from() == 1 || message.to() == 1;
    members[1].report_gone(1);
    for tick in 0..40 {
        if tick == late {
            members[2].report_gone(1);
        }
        for survivor in &mut members[1..] {
            survivor.tick();
        }
        talk(&mut members, of_the_dead);
        if members[1..].iter().any(|member| member.status().is_leading) {
            return tick + 1;
        }
    }
    panic!("nobody leads");
}

#[test]
fn the_first_to_hear_of_it_leads_at_once() {
    assert_eq!(ticks_without_leader(three(), 0), 1);
}

/// Only member 2 has the leader's last entry, and it asks for the other's vote before that one knows.
#[test]
fn a_vote_that_was_asked_for_too_early_is_asked_for_again() {
    let mut members = three();
    let moved = Member {
        addr: "elsewhere:1".into(),
        ..member(2)
    };
    drop(members[0].update_member(moved));
    talk(&mut members, |message| message.to() != 2);
    assert_eq!(ticks_without_leader(members, 2), 5);
}
