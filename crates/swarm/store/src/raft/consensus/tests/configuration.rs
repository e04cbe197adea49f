//! Changes of the members.

use ConfChangeType::{AddLearnerNode, AddNode, RemoveNode, UpdateNode};

use super::*;

/// A leader of these voters that has committed its first entry.
fn leader(voters: &[u64]) -> Consensus {
    let mut leader = member(1, voters, 1, &[]);
    stand(&mut leader);
    for from in &voters[1..] {
        leader
            .step(message(MessageType::VoteResp, *from, 1, 2))
            .unwrap();
    }
    work(&mut leader);
    for from in &voters[1..] {
        accept(&mut leader, *from, 1);
    }
    work(&mut leader);
    assert_eq!(leader.status().commit, 1);
    leader
}

fn accept(leader: &mut Consensus, from: u64, index: u64) {
    let accepted = Message {
        index: Some(index),
        ..message(MessageType::AppResp, from, 1, 2)
    };
    leader.step(accepted).unwrap();
}

#[test]
fn members_change_one_at_a_time() {
    let mut leader = leader(&[1, 2, 3]);
    leader.propose_conf(&change(AddNode, 4)).unwrap();
    assert!(leader.propose_conf(&change(AddNode, 5)).is_err());
    let ready = leader.ready();
    assert!(ready.is_some());
    leader.persisted();
    accept(&mut leader, 2, 2);
    let ready = leader.ready().unwrap();
    assert_eq!(ready.committed.len(), 1);
    leader.persisted();
    assert!(
        leader.propose_conf(&change(AddNode, 5)).is_err(),
        "it is not applied"
    );
    leader.apply_conf(&change(AddNode, 4)).unwrap();
    leader.applied();
    leader.propose_conf(&change(AddNode, 5)).unwrap();
}

/// The known gap of single-server changes. The leader of term 1 has an uncommitted entry that adds member 5, on its own
/// disk. The leader of term 2 removes member 1 before any entry of its own is committed. With `{2, 3}` of `{2, 3, 4}` that
/// would be committed, and the first leader could still win with the votes of 1, 4 and 5, and take it back.
#[test]
fn no_change_comes_before_an_entry_of_the_leaders_own() {
    let mut leader = member(2, &[1, 2, 3, 4], 1, &[1]);
    stand(&mut leader);
    let votes = [3, 4].map(|from| message(MessageType::VoteResp, from, 2, 2));
    for vote in votes {
        leader.step(vote).unwrap();
    }
    work(&mut leader);
    assert!(is_leader(&leader));
    assert!(leader.propose_conf(&change(RemoveNode, 1)).is_err());
    for from in [3, 4] {
        let accepted = Message {
            index: Some(2),
            ..message(MessageType::AppResp, from, 2, 2)
        };
        leader.step(accepted).unwrap();
        work(&mut leader);
    }
    leader.propose_conf(&change(RemoveNode, 1)).unwrap();
}

#[test]
fn a_learner_gets_everything_and_does_not_count() {
    let mut leader = leader(&[1, 2]);
    leader.apply_conf(&change(AddLearnerNode, 3)).unwrap();
    let sent = work(&mut leader);
    assert!(sent.iter().any(|message| message.to() == 3));
    leader.propose(vec![Bytes::from_static(b"x")]).unwrap();
    work(&mut leader);
    accept(&mut leader, 3, 2);
    assert_eq!(leader.status().commit, 1, "two of two voters are needed");
    assert_eq!(leader.matched(3), Some(2));
    // With a vote it counts: two of three.
    leader.apply_conf(&change(AddNode, 3)).unwrap();
    assert_eq!(leader.status().commit, 2);
    assert_eq!(leader.conf_state().voters, [1, 2, 3]);
}

#[test]
fn fewer_members_may_have_a_majority_at_once() {
    let mut leader = leader(&[1, 2, 3, 4]);
    leader.propose(vec![Bytes::from_static(b"x")]).unwrap();
    work(&mut leader);
    accept(&mut leader, 2, 2);
    assert_eq!(leader.status().commit, 1, "two of four have it");
    leader.apply_conf(&change(RemoveNode, 4)).unwrap();
    assert_eq!(leader.status().commit, 2, "two of three have it");
}

#[test]
fn an_address_is_nothing_to_raft() {
    let mut leader = leader(&[1, 2, 3]);
    let before = leader.conf_state();
    assert_eq!(leader.apply_conf(&change(UpdateNode, 2)).unwrap(), before);
    assert_eq!(leader.apply_conf(&change(UpdateNode, 9)).unwrap(), before);
}

/// It has to tell the others, and its own disk does not count.
#[test]
fn a_removed_leader_leads_on_and_takes_nothing_new() {
    let mut leader = leader(&[1, 2, 3]);
    leader.apply_conf(&change(RemoveNode, 1)).unwrap();
    assert!(is_leader(&leader));
    assert!(leader.propose(vec![Bytes::from_static(b"x")]).is_err());
    leader.tick();
    assert_eq!(work(&mut leader).len(), 2, "heartbeats");
}

/// It would count the votes of a configuration that is over.
#[test]
fn nobody_stands_before_it_has_applied_a_committed_change() {
    let mut on_disk = start(&[1], 1, &[1, 1]);
    on_disk.entries[1].r#type = Some(1);
    on_disk.hard_state.commit = Some(2);
    let mut member = Consensus::new(config(1), on_disk).unwrap();
    stand(&mut member);
    assert_eq!(member.status().role, Role::Follower);
    assert_eq!(member.ready().unwrap().committed.len(), 2);
    member.persisted();
    member.applied();
    stand(&mut member);
    assert!(is_leader(&member));
}
