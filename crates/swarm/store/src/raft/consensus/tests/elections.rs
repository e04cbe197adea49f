//! Who becomes the leader.

use super::*;

/// The answer to one question of a candidate.
fn answer(member: &mut Consensus, question: Message) -> Option<Message> {
    member.step(question).unwrap();
    let mut answers = work(member);
    assert!(answers.len() <= 1);
    answers.pop()
}

fn grants(answer: Option<Message>) -> bool {
    answer.is_some_and(|answer| !answer.reject())
}

#[test]
fn a_member_votes_once_a_term() {
    let mut voter = member(1, &[1, 2, 3], 4, &[1, 4]);
    assert!(grants(answer(&mut voter, vote(2, 1, 5, (2, 4)))));
    assert!(!grants(answer(&mut voter, vote(3, 1, 5, (2, 4)))));
    assert!(
        grants(answer(&mut voter, vote(2, 1, 5, (2, 4)))),
        "the answer was lost"
    );
    assert!(grants(answer(&mut voter, vote(3, 1, 6, (2, 4)))));
}

#[test]
fn the_vote_of_a_term_is_remembered_after_a_restart() {
    let mut voter = member(1, &[1, 2, 3], 4, &[1, 4]);
    assert!(grants(answer(&mut voter, vote(2, 1, 5, (2, 4)))));
    let on_disk = CoreStart {
        hard_state: voter.hard_state(),
        ..start(&[1, 2, 3], 0, &[1, 4])
    };
    let mut voter = Consensus::new(config(1), on_disk).unwrap();
    assert!(!grants(answer(&mut voter, vote(3, 1, 5, (2, 4)))));
    assert!(grants(answer(&mut voter, vote(2, 1, 5, (2, 4)))));
}

/// The election restriction (section 5.4.1): the later last term wins, then the longer log.
#[test]
fn nobody_votes_for_a_log_that_is_behind_its_own() {
    for (last, is_enough) in [
        ((3, 4), true),
        ((4, 4), true),
        ((1, 5), true),
        ((2, 4), false),
        ((9, 3), false),
        ((0, 0), false),
    ] {
        let mut voter = member(1, &[1, 2, 3], 6, &[1, 1, 4]);
        let granted = grants(answer(&mut voter, vote(2, 1, 7, last)));
        assert_eq!(granted, is_enough, "last entry {last:?}");
    }
}

#[test]
fn a_candidate_needs_more_than_half_of_the_votes() {
    for (members, needed) in [(1, 0), (2, 1), (3, 1), (4, 2), (5, 2)] {
        let voters: Vec<u64> = (1..=members).collect();
        let mut candidate = member(1, &voters, 3, &[1]);
        stand(&mut candidate);
        for (from, votes) in (2..=members).zip(0..) {
            assert_eq!(
                is_leader(&candidate),
                votes >= needed,
                "{votes} of {members}"
            );
            // A second answer of the same member does not count.
            for _ in 0..2 {
                let granted = message(MessageType::VoteResp, from, 1, 4);
                candidate.step(granted).unwrap();
            }
        }
        assert!(is_leader(&candidate));
    }
}

#[test]
fn a_candidate_that_cannot_win_any_more_follows() {
    let mut candidate = member(1, &[1, 2, 3, 4], 3, &[1]);
    stand(&mut candidate);
    for (from, role) in [(2, Role::Candidate), (3, Role::Follower)] {
        let refusal = Message {
            reject: Some(true),
            ..message(MessageType::VoteResp, from, 1, 4)
        };
        candidate.step(refusal).unwrap();
        assert_eq!(candidate.status().role, role);
    }
}

#[test]
fn a_vote_is_on_disk_before_anybody_hears_of_it() {
    let mut voter = member(1, &[1, 2, 3], 4, &[1, 4]);
    voter.step(vote(2, 1, 5, (2, 4))).unwrap();
    let ready = voter.ready().unwrap();
    assert!(ready.messages.is_empty() && ready.must_sync);
    assert_eq!(
        (voter.hard_state().term(), voter.hard_state().vote()),
        (5, 2)
    );
    assert_eq!(voter.persisted().messages.len(), 1);

    let mut candidate = member(1, &[1, 2, 3], 4, &[1, 4]);
    stand(&mut candidate);
    let ready = candidate.ready().unwrap();
    assert!(ready.messages.is_empty() && ready.must_sync);
    assert_eq!(candidate.persisted().messages.len(), 2);
}

/// The only voter leads before its term is on disk. Without its disk it would lead in the same term again, and a learner
/// could have an entry of that term that nobody else has.
#[test]
fn the_first_entries_of_a_term_wait_for_the_term_to_be_on_disk() {
    let mut on_disk = start(&[1], 4, &[1, 4]);
    on_disk.conf_state.learners = vec![2];
    let mut leader = Consensus::new(config(1), on_disk).unwrap();
    stand(&mut leader);
    assert!(is_leader(&leader));
    assert!(leader.ready().unwrap().messages.is_empty());
    assert_eq!(leader.persisted().messages.len(), 1);
    leader.applied();
    leader.propose(vec![Bytes::from_static(b"x")]).unwrap();
    leader.tick();
    assert_eq!(leader.ready().unwrap().messages.len(), 1, "these need not");
}

#[test]
fn a_member_stands_after_one_to_two_timeouts_without_a_leader() {
    let mut waits = Vec::new();
    for seed in 0..200 {
        let config = CoreConfig { seed, ..config(1) };
        let mut member = Consensus::new(config, start(&[1, 2, 3], 1, &[1])).unwrap();
        let mut ticks = 0;
        while member.status().role == Role::Follower {
            member.tick();
            ticks += 1;
        }
        waits.push(ticks);
    }
    assert_eq!(waits.iter().min(), Some(&ELECTION_TICKS));
    assert_eq!(waits.iter().max(), Some(&(2 * ELECTION_TICKS - 1)));
}

/// Only a leader and a vote that was given make a member restart its timer.
#[test]
fn a_refused_candidate_keeps_nobody_waiting() {
    let mut voter = member(1, &[1, 2, 3], 4, &[1, 4]);
    for term in 5..30 {
        voter.tick();
        if voter.status().role == Role::Candidate {
            return;
        }
        voter.step(vote(2, 1, term, (1, 1))).unwrap();
    }
    panic!("it never stands");
}

#[test]
fn a_learner_never_stands_and_votes_if_asked() {
    let mut on_disk = start(&[2, 3], 4, &[1, 4]);
    on_disk.conf_state.learners = vec![1];
    let mut learner = Consensus::new(config(1), on_disk).unwrap();
    for _ in 0..5 * ELECTION_TICKS {
        learner.tick();
    }
    stand(&mut learner);
    assert_eq!(learner.status().role, Role::Follower);
    // The candidate may know that it has a vote now.
    assert!(grants(answer(&mut learner, vote(2, 1, 5, (2, 4)))));
}

#[test]
fn whoever_hears_a_leader_ignores_candidates() {
    let mut voter = member(1, &[1, 2, 3], 4, &[1, 4]);
    voter
        .step(message(MessageType::Heartbeat, 3, 1, 4))
        .unwrap();
    work(&mut voter);
    for _ in 0..ELECTION_TICKS - 1 {
        voter.tick();
    }
    assert_eq!(answer(&mut voter, vote(2, 1, 9, (2, 4))), None);
    assert_eq!(voter.status().term, 4);
    voter.tick();
    work(&mut voter);
    assert!(grants(answer(&mut voter, vote(2, 1, 9, (2, 4)))));
}

#[test]
fn a_pre_vote_begins_no_term() {
    let mut quorum = Quorum::of_logs(&[&[1, 1], &[1, 1], &[1]]);
    for id in 1..=3 {
        quorum.at(id).set_pre_vote(true);
    }
    // The third one cannot win, and disturbs nobody.
    stand(quorum.at(3));
    quorum.talk();
    assert!((1..=3).all(|id| quorum.at(id).status().term == 1));
    assert_eq!(quorum.at(3).status().role, Role::Follower);
    stand(quorum.at(1));
    quorum.talk();
    assert!(is_leader(quorum.at(1)));
    assert_eq!(quorum.at(1).status().term, 2);
}

#[test]
fn a_pre_candidate_that_is_behind_learns_the_term() {
    let mut quorum = Quorum::of_logs(&[&[1, 3], &[1, 3], &[1]]);
    *quorum.at(3) = member(3, &[1, 2, 3], 1, &[1]);
    quorum.at(3).set_pre_vote(true);
    stand(quorum.at(3));
    quorum.talk();
    assert_eq!(quorum.at(3).status().term, 3);
}

#[test]
fn a_member_that_is_always_a_term_ahead_and_asks_others_is_won_over() {
    // The first has missed that 4 came and that 2 and 3 went.
    let stale = member(1, &[1, 2, 3], 9, &[1]);
    let mut quorum = Quorum::new([stale, member(4, &[1, 4], 2, &[1, 2])]);
    stand(quorum.at(4));
    quorum.talk();
    quorum.tick(&[4]);
    quorum.talk();
    assert!(is_leader(quorum.at(4)));
}

#[test]
fn a_candidate_that_is_behind_in_term_and_log_waits_as_always() {
    let ahead = member(1, &[1, 2, 3], 9, &[1, 2]);
    let mut quorum = Quorum::new([ahead, member(2, &[1, 2, 3], 2, &[1])]);
    stand(quorum.at(2));
    quorum.talk();
    for _ in 1..ELECTION_TICKS {
        quorum.tick(&[2]);
    }
    let status = quorum.at(2).status();
    assert_eq!((status.role, status.term), (Role::Follower, 9));
}

#[test]
fn a_leader_that_nobody_answers_steps_down() {
    let mut quorum = Quorum::of_logs(&[&[1], &[1], &[1]]);
    stand(quorum.at(1));
    quorum.talk();
    // One answer of two is enough.
    for _ in 0..5 * ELECTION_TICKS {
        quorum.tick(&[1]);
        quorum.talk_but(|message| message.from() == 3);
    }
    assert!(is_leader(quorum.at(1)));
    for _ in 0..2 * ELECTION_TICKS {
        quorum.tick(&[1]);
        quorum.talk_but(|message| message.to() == 1);
    }
    assert!(!is_leader(quorum.at(1)));
    assert_eq!(quorum.at(1).status().leader, None);
}

#[test]
fn a_leader_that_stepped_down_leads_again_as_soon_as_the_others_respond() {
    let mut quorum = Quorum::of_logs(&[&[1], &[1], &[1]]);
    stand(quorum.at(1));
    quorum.talk();
    // The followers have seen delays, so they would wait for long.
    for id in [2, 3] {
        quorum.at(id).set_election_ticks(10 * ELECTION_TICKS);
    }
    quorum.at(1).set_pre_vote(true);
    while is_leader(quorum.at(1)) {
        quorum.tick(&[1, 2, 3]);
        quorum.talk_but(|message| message.from() == 1);
    }
    quorum.tick(&[1]);
    quorum.talk();
    assert!(is_leader(quorum.at(1)));
}

#[test]
fn a_leader_that_was_replaced_follows() {
    let mut quorum = Quorum::of_logs(&[&[1], &[1], &[1]]);
    stand(quorum.at(1));
    quorum.talk();
    quorum.at(2).forget_leader(1, 2);
    quorum.at(3).forget_leader(9, 2);
    quorum.tick(&[2]);
    quorum.talk_but(|message| message.from() == 1 || message.to() == 1);
    assert!(is_leader(quorum.at(1)) && is_leader(quorum.at(2)));
    quorum.tick(&[1, 2]);
    quorum.talk();
    assert_eq!(quorum.at(1).status().role, Role::Follower);
    assert_eq!(quorum.at(1).status().leader, Some(2));
}

#[test]
fn an_idle_leader_with_pre_vote_sends_fewer_heartbeats_and_stays_leader() {
    for (pre_vote, expected) in [(true, 30), (false, 90)] {
        let mut quorum = Quorum::of_logs(&[&[1], &[1], &[1]]);
        stand(quorum.at(1));
        quorum.talk();
        quorum.at(1).set_pre_vote(pre_vote);
        let heartbeats = |quorum: &mut Quorum, ticks| {
            let has_sent = |_: &usize| {
                quorum.arrived = 0;
                let is_deferrable = quorum.at(1).deferrable_ticks() > 0;
                quorum.tick(&[1, 2, 3]);
                quorum.talk();
                assert_eq!(is_deferrable, quorum.arrived == 0);
                quorum.arrived > 0
            };
            (0..ticks).filter(has_sent).count()
        };
        assert_eq!(heartbeats(&mut quorum, 20), 20);
        assert_eq!(heartbeats(&mut quorum, 90), expected);
        quorum
            .at(1)
            .propose(vec![Bytes::from_static(b"x")])
            .unwrap();
        assert_eq!(heartbeats(&mut quorum, 20), 20);
    }
}
