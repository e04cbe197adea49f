//! How logs become the same, and what is committed.

use super::*;

/// The followers of figure 7, and the leader that is elected for term 8: what they lack comes, what they have too many
/// goes.
#[test]
fn every_log_becomes_the_leaders() {
    let leader: &[u64] = &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6];
    let followers: [&[u64]; 6] = [
        &[1, 1, 1, 4, 4, 5, 5, 6, 6],
        &[1, 1, 1, 4],
        &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6],
        &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7],
        &[1, 1, 1, 4, 4, 4, 4],
        &[1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3],
    ];
    let logs: Vec<&[u64]> = [leader].into_iter().chain(followers).collect();
    let mut quorum = Quorum::of_logs(&logs);
    stand(quorum.at(1));
    quorum.talk();
    assert!(
        is_leader(quorum.at(1)),
        "of (a), (b), (e) and (f) it gets the votes"
    );
    let expected = [leader, &[8]].concat();
    for id in 1..=7 {
        assert_eq!(terms(quorum.at(id)), expected, "log of {id}");
        assert_eq!(quorum.at(1).matched(id), Some(11));
    }
    assert_eq!(quorum.at(1).status().commit, 11);
}

/// Figure 8: in (c) the entry of term 2 is on three of five disks, and the last member can still be elected.
#[test]
fn an_older_entry_is_committed_only_with_one_of_the_leaders_own() {
    let mut quorum = Quorum::of_logs(&[&[1, 2], &[1, 2], &[1], &[1], &[1, 3]]);
    stand(quorum.at(1));
    let of_the_last = |message: &Message| message.from() == 5 || message.to() == 5;
    // The leader's own entry, the third, reaches nobody.
    let is_own = |message: &Message| message.entries.iter().any(|entry| entry.index() == 3);
    quorum.talk_but(|message| of_the_last(message) || is_own(message));
    assert!(is_leader(quorum.at(1)));
    let refusal = |from| Message {
        index: Some(2),
        reject: Some(true),
        reject_hint: Some(1),
        log_term: Some(1),
        ..message(MessageType::AppResp, from, 1, 4)
    };
    let accepted = |from, index| Message {
        index: Some(index),
        ..message(MessageType::AppResp, from, 1, 4)
    };
    quorum.at(1).step(refusal(3)).unwrap();
    quorum.at(1).step(accepted(2, 2)).unwrap();
    quorum.at(1).step(accepted(3, 2)).unwrap();
    assert_eq!(quorum.at(1).status().commit, 0, "three of five have it");
    quorum.at(1).step(accepted(2, 3)).unwrap();
    assert_eq!(quorum.at(1).status().commit, 0);
    quorum.at(1).step(accepted(3, 3)).unwrap();
    assert_eq!(quorum.at(1).status().commit, 3, "and all before it");
}

#[test]
fn a_leader_counts_itself_when_the_entry_is_on_its_disk() {
    let mut leader = member(1, &[1, 2, 3], 1, &[1]);
    stand(&mut leader);
    leader
        .step(message(MessageType::VoteResp, 2, 1, 2))
        .unwrap();
    let accepted = Message {
        index: Some(2),
        ..message(MessageType::AppResp, 2, 1, 2)
    };
    leader.step(accepted).unwrap();
    assert_eq!(leader.status().commit, 0);
    assert!(leader.ready().unwrap().committed.is_empty());
    assert_eq!(leader.persisted().committed.len(), 2);
}

#[test]
fn a_follower_commits_no_further_than_the_logs_are_known_to_agree() {
    let mut follower = member(1, &[1, 2, 3], 3, &[1, 1, 2]);
    let append = |index, log_term, entries, commit| Message {
        index: Some(index),
        log_term: Some(log_term),
        entries,
        commit: Some(commit),
        ..message(MessageType::App, 2, 1, 3)
    };
    // Its third entry is not the leader's.
    follower.step(append(1, 1, vec![entry(1, 2)], 3)).unwrap();
    assert_eq!(follower.status().commit, 2);
    assert_eq!(terms(&follower), [1, 1, 2], "it may be an old message");
    follower.step(append(2, 1, vec![entry(3, 3)], 3)).unwrap();
    assert_eq!(follower.status().commit, 3);
    work(&mut follower);
    assert_eq!(terms(&follower), [1, 1, 3]);
}

#[test]
fn an_old_message_takes_nothing_back() {
    let mut follower = member(1, &[1, 2, 3], 1, &[]);
    let append = |index: u64, count: u64| Message {
        index: Some(index),
        log_term: Some(u64::from(index > 0)),
        entries: (index + 1..=index + count).map(|at| entry(1, at)).collect(),
        commit: Some(index),
        ..message(MessageType::App, 2, 1, 1)
    };
    for (late, reached) in [
        ((0, 3), 3),
        ((0, 1), 3),
        ((3, 2), 5),
        ((1, 2), 5),
        ((0, 5), 5),
    ] {
        follower.step(append(late.0, late.1)).unwrap();
        let answers = work(&mut follower);
        assert!(!answers[0].reject());
        assert_eq!(follower.status().last_index, reached, "after {late:?}");
    }
}

/// Its own 5,000 entries are of many terms, and the leader's are of one.
#[test]
fn where_two_logs_part_is_found_in_few_steps() {
    let own: Vec<u64> = (0..5_000).map(|n| 1 + n / 10).collect();
    let leading = [vec![1; 4_000], vec![600; 3_000]].concat();
    let mut quorum = Quorum::of_logs(&[&leading, &own, &leading]);
    stand(quorum.at(1));
    quorum.talk_but(|message| message.from() == 2 && message.r#type() != MessageType::AppResp);
    assert_eq!(quorum.at(1).matched(2), Some(7_001));
    assert!(quorum.arrived < 20, "{} messages", quorum.arrived);
}

#[test]
fn messages_to_a_silent_member_are_bounded_in_number_and_size() {
    let config = CoreConfig {
        // Two entries of 24 bytes and one of data.
        max_message_bytes: 50,
        max_unanswered: 3,
        ..config(1)
    };
    let mut leader = Consensus::new(config, start(&[1, 2, 3], 1, &[1])).unwrap();
    stand(&mut leader);
    leader
        .step(message(MessageType::VoteResp, 2, 1, 2))
        .unwrap();
    work(&mut leader);
    let accepted = |index| Message {
        index: Some(index),
        ..message(MessageType::AppResp, 2, 1, 2)
    };
    leader.step(accepted(2)).unwrap();
    work(&mut leader);
    leader.propose(vec![Bytes::from_static(b"x"); 11]).unwrap();
    let sent = |leader: &mut Consensus| {
        let messages = work(leader).into_iter();
        let messages = messages.filter(|m| m.to() == 2 && !m.entries.is_empty());
        let spans = messages.map(|m| (m.entries[0].index(), m.entries.len()));
        spans.collect::<Vec<_>>()
    };
    assert_eq!(sent(&mut leader), [(3, 2), (5, 2), (7, 2)]);
    leader.step(accepted(4)).unwrap();
    assert_eq!(sent(&mut leader), [(9, 2)]);
    leader.step(accepted(6)).unwrap();
    assert_eq!(sent(&mut leader), [(11, 2)]);
    leader.step(accepted(12)).unwrap();
    assert_eq!(sent(&mut leader), [(13, 1)]);
}

/// What was sent without waiting is lost. The answer to a heartbeat makes the leader ask.
#[test]
fn lost_entries_are_sent_again() {
    let mut quorum = Quorum::of_logs(&[&[1], &[1], &[1]]);
    stand(quorum.at(1));
    quorum.talk();
    for _ in 0..3 {
        let data = vec![Bytes::from_static(b"x")];
        quorum.at(1).propose(data).unwrap();
        quorum.talk_but(|message| message.to() == 2);
    }
    assert_eq!(quorum.at(2).status().last_index, 2);
    quorum.tick(&[1]);
    quorum.talk();
    assert_eq!(quorum.at(2).status().last_index, 5);
}

#[test]
fn a_commit_is_sent_with_the_next_entries() {
    let mut quorum = Quorum::of_logs(&[&[1], &[1], &[1]]);
    stand(quorum.at(1));
    quorum.talk();
    quorum.at(1).tell_commit();
    quorum.talk();
    let commits = |quorum: &mut Quorum| [1, 2, 3].map(|id| quorum.at(id).status().commit);
    assert_eq!(commits(&mut quorum), [2, 2, 2]);
    let before = quorum.arrived;
    quorum
        .at(1)
        .propose(vec![Bytes::from_static(b"x")])
        .unwrap();
    quorum.talk();
    assert_eq!(quorum.arrived - before, 4, "two for each follower");
    assert_eq!(commits(&mut quorum), [3, 2, 2]);
    quorum
        .at(1)
        .propose(vec![Bytes::from_static(b"x")])
        .unwrap();
    quorum.talk();
    assert_eq!(commits(&mut quorum), [4, 3, 3]);
    quorum.at(1).tell_commit();
    quorum.talk();
    assert_eq!(commits(&mut quorum), [4, 4, 4]);
    assert_eq!(quorum.at(1).known_commit(2), 4);
}

#[test]
fn a_leader_takes_all_proposals_or_none() {
    let mut follower = member(1, &[1, 2, 3], 1, &[1]);
    let data = || vec![Bytes::from_static(b"x"); 3];
    assert!(follower.propose(data()).is_err());
    let mut leader = member(1, &[1], 1, &[1]);
    stand(&mut leader);
    leader.propose(data()).unwrap();
    assert_eq!(leader.status().last_index, 5);
}
