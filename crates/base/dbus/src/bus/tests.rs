//! Tests the connection with a fake bus.

use std::io::{BufRead, BufReader, Read};
use std::os::unix::net::UnixListener;

use super::*;

const THEM: Object<'_> = Object {
    name: "org.example.Them",
    path: "/org/example",
    interface: "org.example.Them",
};

/// Starts a fake bus for one connection. `answers` returns the replies to a call.
fn bus(
    answers: impl Fn(&Message) -> Vec<Message> + Send + 'static,
) -> (tempfile::TempDir, Result<Bus, BusError>) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("bus");
    let listener = UnixListener::bind(&path).unwrap();
    std::thread::spawn(move || {
        let (mut socket, _) = listener.accept().unwrap();
        let mut reader = BufReader::new(socket.try_clone().unwrap());
        for (expect, answer) in [
            ("\0AUTH EXTERNAL 3", "OK 1234\r\n"),
            ("NEGOTIATE_UNIX_FD", "AGREE_UNIX_FD\r\n"),
            ("BEGIN", ""),
        ] {
            let mut line = String::new();
            reader.read_line(&mut line).unwrap();
            assert!(line.starts_with(expect), "{line}");
            socket.write_all(answer.as_bytes()).unwrap();
        }
        let mut received = Vec::new();
        let mut byte = [0];
        while reader.read(&mut byte).unwrap_or_default() == 1 {
            received.push(byte[0]);
            if Message::length(&received).unwrap() != Some(received.len()) {
                continue;
            }
            let call = Message::decode(&received).unwrap();
            received.clear();
            for answer in answers(&call) {
                socket.write_all(&answer.encode()).unwrap();
            }
        }
    });
    let connected = Bus::connect(&path);
    (dir, connected)
}

fn reply(to: &Message, body: Vec<Value>) -> Message {
    Message {
        kind: Kind::Reply,
        serial: 9,
        reply_to: to.serial,
        body,
        ..Message::default()
    }
}

#[test]
fn calls_get_their_answers_and_signals_wait() {
    let (_dir, bus) = bus(|call| {
        let told = Message {
            kind: Kind::Signal,
            serial: 8,
            member: format!("Before{}", call.member),
            ..Message::default()
        };
        let refused = Message {
            kind: Kind::Error,
            error: "org.freedesktop.DBus.Error.ServiceUnknown".to_owned(),
            ..reply(call, vec!["nobody".into()])
        };
        match call.member.as_str() {
            "Hello" => vec![reply(call, vec![":1.1".into()])],
            "Echo" => vec![told, reply(call, call.body.clone())],
            _ => vec![refused],
        }
    });
    let mut bus = bus.unwrap();
    let said = vec![Value::from("a"), Value::texts(["b"])];
    assert_eq!(bus.call(&THEM, "Echo", &said).unwrap().values, said);
    let error = bus.call(&THEM, "Other", &[]).unwrap_err();
    assert!(error.is_absent(), "{error}");
    assert!(error.to_string().starts_with("nobody ("), "{error}");
    let signal = bus.next_signal(Duration::ZERO).unwrap().unwrap();
    assert_eq!(signal.member, "BeforeEcho");
    assert_eq!(bus.next_signal(Duration::ZERO).unwrap(), None);
}

#[test]
fn a_host_without_a_bus_is_distinguished_from_a_broken_one() {
    let absent = Bus::connect(Path::new("/nowhere/bus")).unwrap_err();
    assert!(absent.is_absent(), "{absent}");
    let (_dir, connected) = bus(|call| {
        vec![Message {
            kind: Kind::Error,
            error: "org.freedesktop.DBus.Error.LimitsExceeded".to_owned(),
            ..reply(call, Vec::new())
        }]
    });
    let broken = connected.unwrap_err();
    assert!(!broken.is_absent(), "{broken}");
}
