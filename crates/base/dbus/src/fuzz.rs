//! Entry point for the fuzzer only.

use crate::message::Message;

/// Decodes bytes from the bus. If they are a message, encodes and decodes it again.
pub fn message(bytes: &[u8]) {
    let _ = Message::length(bytes);
    if let Ok(message) = Message::decode(bytes) {
        assert!(Message::decode(&message.encode()).is_ok(), "{message:?}");
    }
}

/// A reply of firewalld, as the first input.
pub fn example() -> Vec<u8> {
    let body = vec![
        crate::Value::texts(["docker", "public"]),
        crate::Value::options([("target", "ACCEPT".into())]),
    ];
    let message = Message {
        path: "/org/fedoraproject/FirewallD1".to_owned(),
        member: "getZones".to_owned(),
        serial: 2,
        body,
        ..Message::default()
    };
    message.encode()
}
