//! Messages, and their form on the wire.
//!
//! ```text
//! 'l' | kind | flags | 1 | length of the body | serial | array of (field, variant) | to 8 | body
//! ```

use crate::error::BusError;
use crate::read::Reader;
use crate::value::{Value, signature};
use crate::write::Writer;

/// The longest message to read. The replies that skep asks for have a few KiB.
const MAX_MESSAGE_BYTES: usize = 1 << 20;
/// The part of a message that has its length.
const FIXED_HEADER_BYTES: usize = 16;
/// Tells the bus not to start the called program.
const NO_AUTO_START_FLAG: u8 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Kind {
    #[default]
    Call = 1,
    Reply = 2,
    Error = 3,
    Signal = 4,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct Message {
    pub kind: Kind,
    pub serial: u32,
    pub reply_to: u32,
    pub path: String,
    pub interface: String,
    pub member: String,
    pub error: String,
    pub destination: String,
    pub sender: String,
    /// The number of file descriptors that belong to the message.
    pub descriptors: u32,
    pub body: Vec<Value>,
}

impl Message {
    pub fn encode(&self) -> Vec<u8> {
        let mut body = Writer::default();
        body.values(&self.body);
        let mut fields = Vec::new();
        let mut field = |code: u8, value: Value| {
            fields.push(Value::Struct(vec![
                Value::Byte(code),
                Value::Variant(Box::new(value)),
            ]));
        };
        if !self.path.is_empty() {
            field(1, Value::Path(self.path.clone()));
        }
        let texts = [
            (2, &self.interface),
            (3, &self.member),
            (4, &self.error),
            (6, &self.destination),
            (7, &self.sender),
        ];
        for (code, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
            field(code, Value::Text(text.clone()));
        }
        if self.reply_to != 0 {
            field(5, Value::U32(self.reply_to));
        }
        if !self.body.is_empty() {
            field(8, Value::Signature(signature(&self.body)));
        }
        if self.descriptors != 0 {
            field(9, Value::U32(self.descriptors));
        }
        let mut out = Writer {
            bytes: vec![b'l', self.kind as u8, NO_AUTO_START_FLAG, 1],
        };
        out.length(body.bytes.len());
        out.value(&Value::U32(self.serial));
        out.value(&Value::Array("(yv)".to_owned(), fields));
        out.align(8);
        out.bytes.extend(body.bytes);
        out.bytes
    }

    /// The length of the message at the start of these bytes. `None` if too few have arrived.
    pub fn length(bytes: &[u8]) -> Result<Option<usize>, BusError> {
        if bytes.len() < FIXED_HEADER_BYTES {
            return Ok(None);
        }
        if bytes[0] != b'l' || bytes[3] != 1 {
            return Err(BusError::Malformed("unsupported version or byte order"));
        }
        let body = Reader::new(bytes, 4).u32()? as usize;
        let fields = Reader::new(bytes, 12).u32()? as usize;
        let length = (FIXED_HEADER_BYTES + fields).next_multiple_of(8) + body;
        match length <= MAX_MESSAGE_BYTES {
            true => Ok(Some(length)),
            false => Err(BusError::Malformed("it is too long")),
        }
    }

    /// Decodes a complete message.
    pub fn decode(bytes: &[u8]) -> Result<Message, BusError> {
        let mut message = Message {
            kind: match bytes.get(1) {
                Some(2) => Kind::Reply,
                Some(3) => Kind::Error,
                Some(4) => Kind::Signal,
                _ => Kind::Call,
            },
            serial: Reader::new(bytes, 8).u32()?,
            ..Message::default()
        };
        let mut reader = Reader::new(bytes, 12);
        let fields = reader.values("a(yv)")?;
        let mut body = String::new();
        for field in fields.iter().flat_map(Value::items) {
            let Value::Struct(pair) = field else { continue };
            let [Value::Byte(code), Value::Variant(value)] = &pair[..] else {
                continue;
            };
            message.set(*code, value, &mut body);
        }
        reader.align(8);
        message.body = reader.values(&body)?;
        Ok(message)
    }

    fn set(&mut self, code: u8, value: &Value, body: &mut String) {
        let (to, text) = match (code, value) {
            (1, Value::Path(text)) => (&mut self.path, text),
            (2, Value::Text(text)) => (&mut self.interface, text),
            (3, Value::Text(text)) => (&mut self.member, text),
            (4, Value::Text(text)) => (&mut self.error, text),
            (6, Value::Text(text)) => (&mut self.destination, text),
            (7, Value::Text(text)) => (&mut self.sender, text),
            (8, Value::Signature(text)) => (body, text),
            (5, Value::U32(number)) => return self.reply_to = *number,
            (9, Value::U32(number)) => return self.descriptors = *number,
            _ => return,
        };
        to.clone_from(text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A call of `Hello`, as the specification lays it out.
    #[test]
    fn a_message_has_the_bytes_of_the_specification() {
        let hello = Message {
            serial: 1,
            path: "/a".to_owned(),
            member: "Hi".to_owned(),
            body: vec![Value::Byte(7), Value::from("x")],
            ..Message::default()
        };
        let wanted = [
            &b"l\x01\x02\x01\x0a\0\0\0\x01\0\0\0\x28\0\0\0"[..],
            b"\x01\x01o\0\x02\0\0\0/a\0\0\0\0\0\0",
            b"\x03\x01s\0\x02\0\0\0Hi\0\0\0\0\0\0",
            b"\x08\x01g\0\x02ys\0",
            b"\x07\0\0\0\x01\0\0\0x\0",
        ];
        let wanted = wanted.concat();
        let bytes = hello.encode();
        assert_eq!(bytes, wanted);
        assert_eq!(Message::length(&bytes).unwrap(), Some(bytes.len()));
        assert_eq!(Message::decode(&bytes).unwrap(), hello);
    }

    #[test]
    fn values_come_out_as_they_went_in() {
        let body = vec![
            Value::options([
                ("interfaces", Value::texts(["docker0", "br-1"])),
                ("v", 7_u64.into()),
            ]),
            Value::properties([
                ("Delegate", true.into()),
                ("PIDs", Value::Array("u".into(), vec![1_u32.into()])),
            ]),
            Value::Array("(sa(sv))".to_owned(), Vec::new()),
            Value::Byte(1),
            Value::I64(-2),
            Value::F64(0.5),
            Value::Descriptor(0),
        ];
        assert_eq!(signature(&body), "a{sv}a(sv)a(sa(sv))yxdh");
        let message = Message {
            kind: Kind::Reply,
            reply_to: 3,
            descriptors: 1,
            body,
            ..Message::default()
        };
        assert_eq!(Message::decode(&message.encode()).unwrap(), message);
    }

    #[test]
    fn what_is_no_message_is_an_error() {
        let message = Message {
            body: vec![
                Value::texts(["a", "b"]),
                Value::Variant(Box::new(1_u32.into())),
            ],
            ..Message::default()
        };
        let bytes = message.encode();
        for end in 0..bytes.len() {
            assert!(Message::decode(&bytes[..end]).is_err(), "{end}");
        }
        for signature in ["a", "()", "a()", "(s", "{s}", "a{sss}", "z", "as)"] {
            assert!(
                Reader::new(&[0; 64], 0).values(signature).is_err(),
                "{signature}"
            );
        }
        let deep = "a".repeat(200) + "y";
        assert!(Reader::new(&[0; 64], 0).values(&deep).is_err());
    }

    proptest::proptest! {
        #[test]
        fn no_bytes_do_harm(bytes: Vec<u8>) {
            crate::fuzz::message(&bytes);
        }
    }
}
