//! Handing over leadership, and the end of a leader's program.

use super::*;

fn three() -> Quorum {
    let mut quorum = Quorum::of_logs(&[&[1], &[1], &[1]]);
    for id in 1..=3 {
        quorum.at(id).set_pre_vote(true);
    }
    stand(quorum.at(1));
    quorum.talk();
    assert!(is_leader(quorum.at(1)));
    quorum
}

#[test]
fn a_successor_leads_at_once_although_the_others_hear_a_leader() {
    let mut quorum = three();
    quorum.at(1).transfer_to(2);
    quorum.talk();
    assert!(is_leader(quorum.at(2)));
    assert_eq!(quorum.at(1).status().leader, Some(2));
}

#[test]
fn a_successor_gets_what_it_lacks_first() {
    let mut quorum = three();
    let data = vec![Bytes::from_static(b"x"); 5];
    quorum.at(1).propose(data.clone()).unwrap();
    quorum.talk_but(|message| message.to() == 2);
    quorum.at(1).transfer_to(2);
    assert!(quorum.at(1).status().transferring);
    assert!(quorum.at(1).propose(data).is_err(), "nothing new meanwhile");
    quorum.talk();
    assert!(is_leader(quorum.at(2)));
    assert_eq!(quorum.at(2).status().last_index, 8);
}

/// It has the entry that gives it a vote, and has not applied it when the first request comes.
#[test]
fn a_successor_that_could_not_stand_is_asked_again() {
    let mut quorum = three();
    let own_vote = |kind| change(kind, 2);
    quorum
        .at(2)
        .apply_conf(&own_vote(ConfChangeType::AddLearnerNode))
        .unwrap();
    quorum.at(1).transfer_to(2);
    quorum.talk();
    assert!(is_leader(quorum.at(1)));
    quorum
        .at(2)
        .apply_conf(&own_vote(ConfChangeType::AddNode))
        .unwrap();
    quorum.tick(&[1]);
    quorum.talk();
    assert!(is_leader(quorum.at(2)));
}

#[test]
fn without_a_successor_the_leader_leads_on() {
    let mut quorum = three();
    let to_it = |message: &Message| message.to() == 2;
    quorum.at(1).transfer_to(2);
    for _ in 0..ELECTION_TICKS {
        assert!(quorum.at(1).status().transferring);
        quorum.tick(&[1]);
        quorum.talk_but(to_it);
    }
    assert!(!quorum.at(1).status().transferring);
    assert!(is_leader(quorum.at(1)));
    quorum
        .at(1)
        .propose(vec![Bytes::from_static(b"x")])
        .unwrap();
}

#[test]
fn only_a_voter_can_take_over() {
    let mut quorum = three();
    let learner = change(ConfChangeType::AddLearnerNode, 4);
    quorum.at(1).apply_conf(&learner).unwrap();
    for id in [1, 4, 9] {
        quorum.at(1).transfer_to(id);
        assert!(!quorum.at(1).status().transferring, "to {id}");
    }
}

#[test]
fn the_first_to_know_of_the_leaders_end_stands_at_the_next_tick() {
    let mut quorum = three();
    quorum.at(2).forget_leader(1, 4);
    quorum.at(3).forget_leader(3, 4);
    quorum.tick(&[2, 3]);
    quorum.talk_but(|message| message.to() == 1);
    assert!(is_leader(quorum.at(2)));
    // The other one has a leader, and stands no more.
    for _ in 0..8 {
        quorum.tick(&[2, 3]);
        quorum.talk_but(|message| message.to() == 1);
    }
    assert_eq!(quorum.at(2).status().term, 3);
}

/// After 2, 7, 12 and 17 ticks, then as always.
#[test]
fn quick_elections_end_after_four() {
    let mut quorum = three();
    quorum.at(2).set_pre_vote(false);
    quorum.at(2).forget_leader(2, 5);
    let mut terms = Vec::new();
    for _ in 0..22 {
        quorum.tick(&[2]);
        work(quorum.at(2));
        terms.push(quorum.at(2).status().term);
    }
    let begun: Vec<usize> = (1..terms.len())
        .filter(|at| terms[*at] > terms[at - 1])
        .collect();
    assert_eq!(begun, [1, 6, 11, 16], "{terms:?}");
}
