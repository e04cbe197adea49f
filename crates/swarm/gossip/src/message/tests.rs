use super::*;

fn address() -> SocketAddr {
    "192.0.2.1:7946".parse().unwrap()
}

fn news(belief: Belief, from: &str) -> News {
    let is_alive = belief == Belief::Alive;
    News {
        belief,
        name: "a".into(),
        incarnation: 7,
        address: is_alive.then(address),
        from: from.into(),
    }
}

#[test]
fn messages_come_back_as_they_were_written() {
    let ping = Message::Ping {
        number: 1,
        name: "a".into(),
        source: Some(address()),
        from: "b".into(),
    };
    let indirect = Message::IndirectPing {
        number: 2,
        name: "a".into(),
        target: "[2001:db8::1]:7946".parse().unwrap(),
        source: None,
    };
    let all = [
        ping,
        indirect,
        Message::Ack(3),
        Message::Nack(4),
        Message::News(news(Belief::Alive, "")),
        Message::News(news(Belief::Suspect, "b")),
        Message::News(news(Belief::Dead, "b")),
        Message::News(news(Belief::Left, "a")),
        Message::User(b"event".to_vec()),
    ];
    let written: Vec<Vec<u8>> = all.iter().map(Message::write).collect();
    assert_eq!(Message::read_all(&packet(&written)), all);
    assert_eq!(Message::read_all(&packet(&written[..1])), all[..1]);
}

#[test]
fn what_cannot_be_read_does_not_hide_the_rest() {
    let packet = packet(&[b"\x63\x80".to_vec(), Message::Ack(1).write()]);
    assert_eq!(Message::read_all(&packet), [Message::Ack(1)]);
    assert_eq!(Message::read_all(b"\x07\x02\0\x09\0\x09\x02"), []);
    assert_eq!(Message::read_all(b"\x07"), []);
}

#[test]
fn streams_come_back_as_they_were_written() {
    let known = |belief| News {
        address: Some(address()),
        ..news(belief, "")
    };
    let beliefs = [Belief::Alive, Belief::Suspect, Belief::Dead, Belief::Left];
    let all = [
        StreamMessage::Ping(1),
        StreamMessage::Ack(2),
        StreamMessage::User(vec![9; 300]),
        StreamMessage::PushPull {
            members: beliefs.map(known).to_vec(),
            state: b"networks".to_vec(),
        },
    ];
    for message in all {
        assert_eq!(StreamMessage::read(&message.write(true)), Some(message));
    }
    assert_eq!(StreamMessage::read(b"\x08\x81\xaaUserMsgLen\x09a"), None);
}
