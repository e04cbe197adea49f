use super::*;
use crate::record::{CREATE, DELETE};

fn database(name: &str, networks: &[&str]) -> Database {
    let mut database = Database::new(name.into());
    let networks = networks.iter().map(|network| (*network).to_owned());
    database.set_networks(&networks.collect());
    database.effects();
    database
}

fn entry_key(key: &str) -> EntryKey {
    EntryKey {
        network: "n".into(),
        table: "t".into(),
        key: key.into(),
    }
}

/// Brings everything that one says to another, as if every packet arrived.
fn carry(from: &mut Database, to: &mut Database) {
    for effect in from.effects() {
        match effect {
            Effect::TellAll { message, .. } | Effect::TellNetwork { message, .. } => {
                to.hear(Instant::now(), &message);
            }
            _ => {}
        }
    }
}

fn sync(from: &mut Database, to: &mut Database) {
    for message in from.everything(Instant::now(), &["n".into()], false) {
        to.hear(Instant::now(), &message);
    }
}

fn values(database: &Database) -> Vec<&[u8]> {
    let entries = database.entries_of("n");
    let there = entries.filter(|(_, entry)| entry.deleted_until.is_none());
    there.map(|(_, entry)| entry.value.as_slice()).collect()
}

#[test]
fn entries_travel_to_members_on_the_network() {
    let (mut a, mut b) = (database("a", &["n"]), database("b", &["n"]));
    a.set(Instant::now(), entry_key("k"), b"one".to_vec());
    // Nobody has told b that a is on the network.
    carry(&mut a, &mut b);
    assert_eq!(values(&b), [b""; 0]);
    sync(&mut a, &mut b);
    assert_eq!(values(&b), [b"one"]);
    a.set(Instant::now(), entry_key("k"), b"two".to_vec());
    carry(&mut a, &mut b);
    assert_eq!(values(&b), [b"two"]);
    assert_eq!(b.changed(), ["n".to_owned()].into());
    a.delete(Instant::now(), entry_key("k"));
    carry(&mut a, &mut b);
    assert_eq!(values(&b), [b""; 0]);
    let mut c = database("c", &["other"]);
    sync(&mut a, &mut c);
    assert_eq!(c.entries_of("n").count(), 0);
}

#[test]
fn what_a_lost_member_said_is_forgotten_and_comes_back_with_it() {
    let (mut a, mut b) = (database("a", &["n"]), database("b", &["n"]));
    a.set(Instant::now(), entry_key("k"), b"one".to_vec());
    sync(&mut a, &mut b);
    b.forget("a");
    assert_eq!(values(&b), [b""; 0]);
    assert!(!b.is_on("a", "n"));
    sync(&mut a, &mut b);
    assert_eq!(values(&b), [b"one"]);
}

#[test]
fn a_restarted_member_keeps_what_holds_and_deletes_the_rest() {
    let (mut a, mut b) = (database("a", &["n"]), database("b", &["n"]));
    for key in ["kept", "gone", "other"] {
        a.set(Instant::now(), entry_key(key), key.into());
    }
    sync(&mut a, &mut b);
    let mut again = database("a", &["n"]);
    again.set(Instant::now(), entry_key("kept"), b"kept".to_vec());
    again.set(Instant::now(), entry_key("other"), b"new".to_vec());
    again.effects();
    sync(&mut b, &mut again);
    let disputed = again
        .effects
        .contains(&Effect::Disputed(entry_key("other")));
    assert!(disputed, "{:?}", again.effects);
    carry(&mut again, &mut b);
    assert_eq!(values(&b), [&b"kept"[..], b"other"]);
    assert_eq!(values(&again), [&b"kept"[..], b"new"]);
}

#[test]
fn members_meet_on_networks_that_they_share() {
    let (mut a, mut b) = (database("a", &["n", "x"]), database("b", &["n", "y"]));
    b.merge(&a.state(true));
    let met = Effect::Met {
        member: "a".into(),
        network: "n".into(),
    };
    assert!(b.effects().contains(&met));
    assert_eq!(b.shared_with("a"), ["n"]);
    // The other is notified again when this one comes to a further network.
    b.set_networks(&["x".to_owned()].into());
    let met = b
        .effects()
        .into_iter()
        .filter(|e| matches!(e, Effect::Met { .. }));
    assert_eq!(met.count(), 1);
    a.merge(&b.state(false));
    assert_eq!(a.shared_with("b"), ["x"]);
}

#[test]
fn a_restarted_member_corrects_where_others_think_it_is() {
    let (mut a, mut b) = (database("a", &["n", "x"]), database("b", &["n"]));
    a.renew_presences();
    b.merge(&a.state(true));
    let mut again = database("a", &["n"]);
    again.merge(&b.state(false));
    carry(&mut again, &mut b);
    assert!(b.is_on("a", "n") && !b.is_on("a", "x"));
}

#[test]
fn questions_are_to_be_answered() {
    let (mut a, mut b) = (database("a", &["n"]), database("b", &["n"]));
    let question = a.everything(Instant::now(), &["n".into(), "unknown".into()], true);
    b.hear(Instant::now(), &question[0]);
    let asked = Effect::Asked {
        member: "a".into(),
        networks: vec!["n".into()],
    };
    assert!(b.effects().contains(&asked));
    sync(&mut b, &mut a);
    let is_answer = |it: &Effect| matches!(it, Effect::Answered { member, .. } if member == "b");
    assert!(a.effects().iter().any(is_answer));
}

#[test]
fn deleted_entries_are_remembered_for_a_while() {
    let (mut a, mut b) = (database("a", &["n"]), database("b", &["n"]));
    sync(&mut a, &mut b);
    let event = |action, time| TableEvent {
        action,
        time,
        owner: "a".into(),
        network: "n".into(),
        table: "t".into(),
        key: "k".into(),
        value: b"v".to_vec(),
        remembered_secs: 60,
    };
    let now = Instant::now();
    b.hear(now, &Kind::TableEvent.wrap(&event(DELETE, 9)));
    b.hear(now, &Kind::TableEvent.wrap(&event(CREATE, 8)));
    assert_eq!(values(&b), [b""; 0]);
    b.expire(now + std::time::Duration::from_secs(60));
    b.hear(now, &Kind::TableEvent.wrap(&event(CREATE, 8)));
    assert_eq!(values(&b), [b"v"]);
}
