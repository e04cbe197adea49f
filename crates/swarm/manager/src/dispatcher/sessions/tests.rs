use super::deadlines::STALL;
use super::entry::RATE_WINDOW;
use super::*;

const MS: Duration = Duration::from_millis(1);
const GRACE: Duration = Timing::DEFAULT.grace;

fn sessions() -> (Sessions, Instant) {
    (Sessions::new(Timing::DEFAULT, "own"), Instant::now())
}

fn down(node: &str) -> Vec<Arc<str>> {
    vec![node.into()]
}

fn nobody() -> Vec<Arc<str>> {
    Vec::new()
}

#[test]
fn a_silent_node_is_down_after_its_grace_and_not_before() {
    let (mut sessions, start) = sessions();
    sessions.register("n", "", start).unwrap();
    assert_eq!(sessions.next_deadline(), Some(start + GRACE));
    let early = start + GRACE - MS;
    assert_eq!(sessions.expire(early, early), nobody());
    let at = start + GRACE;
    assert_eq!(sessions.expire(at, at), down("n"));
    assert_eq!(sessions.expire(at, at), nobody());
}

#[test]
fn every_beat_gives_the_whole_grace_again() {
    let (mut sessions, start) = sessions();
    let session = sessions.register("n", "", start).unwrap();
    let mut now = start;
    for _ in 0..100 {
        now += GRACE - MS;
        assert_eq!(sessions.expire(now, now), nobody());
        sessions.beat("n", &session.id, now).unwrap();
    }
    assert_eq!(sessions.queue.len(), 1);
    now += GRACE;
    assert_eq!(sessions.expire(now, now), down("n"));
}

#[test]
fn a_new_session_ends_the_one_before() {
    let (mut sessions, start) = sessions();
    let first = sessions.register("n", "", start).unwrap();
    let second = sessions.register("n", "other", start).unwrap();
    assert!(first.ended.is_cancelled());
    assert_eq!(
        sessions.beat("n", &first.id, start),
        Err(SessionError::Invalid)
    );
    assert!(sessions.beat("n", &second.id, start).is_ok());
    let again = sessions.register("n", &second.id, start).unwrap();
    assert_eq!(again.id, second.id);
    assert!(!second.ended.is_cancelled());
}

#[test]
fn a_node_that_is_down_has_no_session_and_may_come_back() {
    let (mut sessions, start) = sessions();
    let session = sessions.register("n", "", start).unwrap();
    let at = start + GRACE;
    sessions.expire(at, at);
    assert!(session.ended.is_cancelled());
    assert_eq!(
        sessions.beat("n", &session.id, at),
        Err(SessionError::NotRegistered)
    );
    let session = sessions.register("n", &session.id, at).unwrap();
    assert!(sessions.beat("n", &session.id, at).is_ok());
    let at = at + GRACE;
    assert_eq!(sessions.expire(at, at), down("n"));
}

#[test]
fn registrations_in_quick_succession_are_limited() {
    let (mut sessions, start) = sessions();
    for _ in 0..3 {
        sessions.register("n", "", start).unwrap();
    }
    assert_eq!(
        sessions.register("n", "", start).unwrap_err(),
        SessionError::TooMany
    );
    assert!(sessions.register("other", "", start).is_ok());
    assert!(sessions.register("n", "", start + RATE_WINDOW + MS).is_ok());
}

#[test]
fn a_daemon_that_restarts_gets_longer_than_a_host_that_is_silent() {
    let (mut sessions, start) = sessions();
    let session = sessions.register("n", "", start).unwrap();
    sessions.disconnected("n", &session.id, start + MS);
    let at = start + GRACE;
    assert_eq!(sessions.expire(at, at), nobody());
    let at = start + MS + Timing::DEFAULT.reconnect;
    assert_eq!(sessions.expire(at, at), down("n"));
}

#[test]
fn the_end_of_an_old_connection_gives_nothing() {
    let (mut sessions, start) = sessions();
    let first = sessions.register("n", "", start).unwrap();
    sessions.register("n", "", start).unwrap();
    sessions.disconnected("n", &first.id, start + GRACE - MS);
    let at = start + GRACE;
    assert_eq!(sessions.expire(at, at), down("n"));
}

#[test]
fn a_manager_that_was_held_up_calls_nobody_down() {
    let (mut sessions, start) = sessions();
    sessions.register("n", "", start).unwrap();
    let planned = start + GRACE;
    let late = planned + STALL + MS;
    assert_eq!(sessions.expire(planned, late), nobody());
    let at = late + GRACE;
    assert_eq!(sessions.expire(at, at), down("n"));
}

#[test]
fn a_new_leader_waits_for_the_nodes_it_takes_over() {
    let (mut sessions, start) = sessions();
    sessions.expect("up", false, start);
    sessions.expect("down", true, start);
    let early = start + Timing::DEFAULT.unknown - MS;
    assert_eq!(sessions.expire(early, early), nobody());
    let at = start + Timing::DEFAULT.unknown;
    assert_eq!(sessions.expire(at, at), down("up"));
    assert_eq!(sessions.next_deadline(), None);
    assert!(sessions.is_down("down"));
}

#[test]
fn who_has_not_found_a_new_leader_when_most_have_is_not_waited_for_longer() {
    let (mut sessions, start) = sessions();
    for node in ["a", "b", "c", "d"] {
        sessions.expect(node, false, start);
    }
    sessions.take_over();
    sessions.register("a", "", start).unwrap();
    sessions.register("b", "", start).unwrap();
    let half = start + Timing::DEFAULT.reconnect;
    sessions.register("a", "", half).unwrap();
    sessions.register("b", "", half).unwrap();
    assert_eq!(sessions.expire(half, half), nobody(), "two of four");
    sessions.register("c", "", half).unwrap();
    let at = half + Timing::DEFAULT.reconnect;
    for node in ["a", "b", "c"] {
        sessions.register(node, "", at - MS).unwrap();
    }
    assert_eq!(sessions.expire(at - MS, at - MS), nobody());
    assert_eq!(sessions.expire(at, at), down("d"));
}

#[test]
fn the_leader_s_own_node_is_late_and_never_down() {
    let (mut sessions, start) = sessions();
    sessions.expect("own", false, start);
    let at = start + 2 * Timing::DEFAULT.unknown;
    assert_eq!(sessions.expire(at, at), nobody());
    sessions.register("own", "", at).unwrap();
    let at = at + 10 * GRACE;
    assert_eq!(sessions.expire(at, at), nobody());
    assert!(!sessions.is_down("own"));
}

#[test]
fn a_node_that_is_down_is_not_waited_for() {
    let (mut sessions, start) = sessions();
    sessions.register("n", "", start).unwrap();
    let now = start + GRACE;
    assert_eq!(sessions.expire(now, now), down("n"));
    assert_eq!(sessions.next_deadline(), None);
    assert!(sessions.register("n", "", now).is_ok());
    assert!(!sessions.is_down("n"));
    assert_eq!(sessions.next_deadline(), Some(now + GRACE));
}

#[test]
fn a_removed_node_s_session_ends() {
    let (mut sessions, start) = sessions();
    let session = sessions.register("n", "", start).unwrap();
    sessions.forget("n");
    assert!(session.ended.is_cancelled());
    let at = start + GRACE;
    assert_eq!(sessions.expire(at, at), nobody());
}

#[test]
fn a_node_s_own_session_does_not_let_it_describe_itself_without_end() {
    let (mut sessions, start) = sessions();
    sessions.register("n", "", start).unwrap();
    for _ in 0..DESCRIPTION_LIMIT {
        sessions.admit_description("n", start).unwrap();
    }
    let refused = sessions.admit_description("n", start);
    assert_eq!(refused, Err(SessionError::TooMany));
    assert!(sessions.admit_description("other", start).is_ok());
    let later = start + RATE_WINDOW + MS;
    assert!(sessions.admit_description("n", later).is_ok());
}

#[test]
fn nodes_that_are_silent_together_get_longer_if_they_are_most() {
    // All other nodes, the silent ones among them, and when these are down.
    let long = Timing::DEFAULT.unknown;
    for (all, silent, after) in [
        (1, 1, GRACE),
        (2, 2, long),
        (3, 2, GRACE),
        (4, 2, GRACE),
        (4, 3, long),
    ] {
        let (mut sessions, start) = sessions();
        let nodes: Vec<String> = (0..all).map(|n| format!("n{n}")).collect();
        let open = |node: &String| sessions.register(node, "", start).unwrap();
        let open: Vec<Session> = nodes.iter().map(open).collect();
        let mut now = start;
        let lost = loop {
            now += 100 * MS;
            for (node, session) in nodes.iter().zip(&open).skip(silent) {
                sessions.beat(node, &session.id, now).unwrap();
            }
            let lost = sessions.expire(now, now);
            if !lost.is_empty() {
                break lost;
            }
        };
        assert_eq!(
            (lost.len(), now - start),
            (silent, after),
            "{silent} of {all}"
        );
    }
}

#[test]
fn the_last_node_to_return_from_a_common_break_is_not_down() {
    let (mut sessions, start) = sessions();
    let late = sessions.register("a", "", start).unwrap();
    sessions.register("b", "", start).unwrap();
    assert_eq!(sessions.expire(start + GRACE, start + GRACE), nobody());
    let at = start + 5 * GRACE;
    sessions.register("b", "", at).unwrap();
    sessions.host_is_absent("a", &late.id, at, at);
    assert_eq!(sessions.expire(at, at), nobody());
}

#[test]
fn a_node_is_in_use_while_its_connection_is_open_and_not_silent() {
    let (mut sessions, start) = sessions();
    let session = sessions.register("n", "", start).unwrap();
    assert!(sessions.is_in_use("n", "", start));
    assert!(!sessions.is_in_use("n", &session.id, start));
    assert!(!sessions.is_in_use("n", "", start + GRACE));
    sessions.disconnected("n", &session.id, start);
    assert!(!sessions.is_in_use("n", "", start));
}

#[test]
fn a_new_leader_waits_for_missing_nodes_while_others_still_arrive() {
    let (mut sessions, start) = (Sessions::new(Timing::DEFAULT, "a"), Instant::now());
    let at = |seconds| start + Duration::from_secs(seconds);
    for node in ["a", "b", "c", "slow", "dead"] {
        sessions.expect(node, false, start);
    }
    sessions.take_over();
    let mut open = Vec::new();
    for second in 0..=9 {
        let arriving: &[&str] = match second {
            0 => &["a", "b", "c"],
            4 => &["slow"],
            _ => &[],
        };
        open.extend(
            arriving
                .iter()
                .map(|node| (node, sessions.register(node, "", at(second)).unwrap())),
        );
        for (node, session) in &open {
            sessions.beat(node, &session.id, at(second)).unwrap();
        }
        sessions.expire(at(second), at(second));
        assert_eq!(sessions.is_down("dead"), second == 9, "after {second} s");
    }
}

#[test]
fn only_postponed_deadlines_are_requeued() {
    let (mut sessions, start) = sessions();
    let session = sessions.register("n", "", start).unwrap();
    sessions.register("silent", "", start + MS).unwrap();
    sessions.beat("n", &session.id, start + 9 * MS).unwrap();
    sessions.requeue_postponed(start + 2 * GRACE);
    assert_eq!(sessions.next_deadline(), Some(start + MS + GRACE));
    assert_eq!(sessions.queue.len(), 2);
}

#[test]
fn a_node_that_has_recovered_from_a_common_break_has_the_usual_grace() {
    for (beats, expected) in [(1, nobody()), (6, down("a"))] {
        let (mut sessions, start) = sessions();
        let open = ["a", "b"].map(|node| sessions.register(node, "", start).unwrap());
        let mut now = start + GRACE;
        assert_eq!(sessions.expire(now, now), nobody());
        for _ in 0..beats {
            now += Timing::DEFAULT.period;
            sessions.beat("a", &open[0].id, now).unwrap();
        }
        now += GRACE;
        sessions.beat("b", &open[1].id, now).unwrap();
        assert_eq!(sessions.expire(now, now), expected);
    }
}
