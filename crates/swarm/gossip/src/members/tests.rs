use super::*;

fn address(last: u8) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, last], 7946))
}

fn alive(name: &str, last: u8, incarnation: u32) -> News {
    News {
        belief: Belief::Alive,
        name: name.into(),
        incarnation,
        address: Some(address(last)),
        from: String::new(),
    }
}

fn trouble(belief: Belief, name: &str, incarnation: u32, from: &str) -> News {
    News {
        belief,
        name: name.into(),
        incarnation,
        address: None,
        from: from.into(),
    }
}

fn group(others: u8) -> (Members, Instant) {
    let mut members = Members::new("me".into(), address(1), 5);
    let now = Instant::now();
    for number in 0..others {
        members.hear(now, alive(&format!("m{number}"), 10 + number, 1));
    }
    members.changes();
    (members, now)
}

#[test]
fn newer_news_count_and_older_do_not() {
    let (mut members, now) = group(1);
    members.hear(now, trouble(Belief::Dead, "m0", 0, "x"));
    assert!(members.get("m0").unwrap().is_up());
    members.hear(now, trouble(Belief::Dead, "m0", 1, "x"));
    assert_eq!(members.changes(), [MemberChange::Gone("m0".into())]);
    members.hear(now, alive("m0", 10, 1));
    assert_eq!(members.changes(), []);
    members.hear(now, alive("m0", 10, 2));
    assert_eq!(members.changes(), [MemberChange::Up("m0".into())]);
}

#[test]
fn a_member_objects_to_its_own_death() {
    let (mut members, now) = group(1);
    members.hear(now, trouble(Belief::Suspect, "me", 4, "x"));
    assert_eq!(members.changes(), []);
    members.hear(now, trouble(Belief::Dead, "me", 5, "x"));
    assert_eq!(members.changes(), [MemberChange::Doubted]);
    assert_eq!(members.state()[0].incarnation, 6);
    members.leave();
    members.hear(now, trouble(Belief::Dead, "me", 9, "x"));
    assert_eq!(members.changes(), []);
}

#[test]
fn a_suspected_member_has_time_to_object() {
    // Three members: nobody could share the suspicion, so it is short.
    for (others, seconds) in [(2, 4), (5, 24)] {
        let (mut members, now) = group(others);
        members.suspect(now, "m0");
        members.expire(now + Duration::from_secs(seconds - 1));
        assert_eq!(members.changes(), []);
        members.expire(now + Duration::from_secs(seconds));
        assert_eq!(members.changes(), [MemberChange::Gone("m0".into())]);
        members.expire(now + Duration::from_secs(seconds) + MEMORY);
        assert!(members.get("m0").is_none());
    }
    let (mut members, now) = group(5);
    for from in ["me", "m1", "m2"] {
        members.hear(now, trouble(Belief::Suspect, "m0", 1, from));
    }
    members.expire(now + Duration::from_secs(4));
    assert_eq!(members.changes(), [MemberChange::Gone("m0".into())]);
}

#[test]
fn a_new_name_at_an_old_address_takes_its_place() {
    let (mut members, now) = group(1);
    members.hear(now, alive("new", 10, 1));
    let gone = MemberChange::Gone("m0".into());
    assert_eq!(members.changes(), [gone, MemberChange::Up("new".into())]);
    members.hear(now, alive("m0", 10, 1));
    assert_eq!(members.at(address(10)), Some("new"));
}

#[test]
fn the_word_of_one_member_that_another_is_dead_is_a_suspicion() {
    let (mut members, now) = group(2);
    let dead = News {
        address: Some(address(10)),
        ..trouble(Belief::Dead, "m0", 1, "")
    };
    members.merge(now, vec![dead]);
    assert_eq!(members.get("m0").unwrap().belief, Belief::Suspect);
    let left = trouble(Belief::Left, "m1", 1, "");
    members.merge(now, vec![left]);
    assert_eq!(members.get("m1").unwrap().belief, Belief::Left);
}

#[test]
fn members_are_asked_in_turn_and_suspected_if_nobody_hears_of_them() {
    let mut probes = Probes::default();
    let start = Instant::now();
    let at = |millis| start + Duration::from_millis(millis);
    let up = ["a", "b"];
    let tick = |probes: &mut Probes, millis| probes.tick(at(millis), up.iter().copied());
    let ask = |name: &str, number| Probe::Ask {
        name: name.into(),
        number,
    };
    assert_eq!(tick(&mut probes, 0), [ask("a", 1)]);
    assert_eq!(probes.answered(1), None);
    assert_eq!(tick(&mut probes, 600), []);
    assert_eq!(tick(&mut probes, 1000), [ask("b", 2)]);
    let around = Probe::AskAround {
        name: "b".into(),
        number: 2,
    };
    assert_eq!(tick(&mut probes, 1500), [around]);
    let suspicion = Probe::Suspect("b".into());
    assert_eq!(tick(&mut probes, 2000), [suspicion, ask("a", 3)]);
    // It waits longer: the fault may be its own.
    assert_eq!(tick(&mut probes, 2600), []);
}

#[test]
fn pings_for_others_are_answered_or_refused() {
    let mut probes = Probes::default();
    let now = Instant::now();
    assert_eq!(probes.relay(now, address(9), 70), Some(1));
    assert_eq!(probes.answered(1), Some((address(9), 70)));
    probes.relay(now, address(9), 71);
    let refusal = Probe::Refuse {
        to: address(9),
        number: 71,
    };
    let todo = probes.tick(now + ANSWER_LIMIT, std::iter::empty());
    assert_eq!(todo, [refusal]);
}

const ANSWER_LIMIT: Duration = Duration::from_millis(500);
