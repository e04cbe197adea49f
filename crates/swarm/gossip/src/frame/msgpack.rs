//! The part of MessagePack that members use: maps from names to numbers, booleans and byte strings.
//!
//! Nested maps and arrays are refused, and strings borrow from the input, so no length in a message causes an allocation.

use rmp::{Marker, decode, encode};

/// More keys than any message has.
const MAX_FIELDS: usize = 32;
const INFALLIBLE: &str = "writing to a Vec cannot fail";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Value<'a> {
    Nil,
    Bool(bool),
    Number(u64),
    Bytes(&'a [u8]),
}

/// The fields of one map. A missing one is zero or empty.
#[derive(Debug, Default)]
pub(crate) struct Fields<'a>(Vec<(&'a [u8], Value<'a>)>);

impl<'a> Fields<'a> {
    /// Takes a map off the front of the bytes.
    pub fn read(bytes: &mut &'a [u8]) -> Option<Fields<'a>> {
        let count = usize::try_from(decode::read_map_len(bytes).ok()?).ok()?;
        if count > MAX_FIELDS {
            return None;
        }
        let field = |_| match (value(bytes)?, value(bytes)?) {
            (Value::Bytes(name), value) => Some((name, value)),
            _ => None,
        };
        (0..count).map(field).collect::<Option<_>>().map(Fields)
    }

    fn get(&self, name: &str) -> Option<Value<'a>> {
        let mut fields = self.0.iter();
        let found = fields.find(|(key, _)| *key == name.as_bytes())?;
        Some(found.1)
    }

    pub fn number(&self, name: &str) -> u64 {
        match self.get(name) {
            Some(Value::Number(number)) => number,
            _ => 0,
        }
    }

    /// A number of 32 bits; a larger one is none that a member sends.
    pub fn short(&self, name: &str) -> u32 {
        u32::try_from(self.number(name)).unwrap_or_default()
    }

    pub fn bytes(&self, name: &str) -> &'a [u8] {
        match self.get(name) {
            Some(Value::Bytes(bytes)) => bytes,
            _ => &[],
        }
    }
}

fn value<'a>(bytes: &mut &'a [u8]) -> Option<Value<'a>> {
    let length = match Marker::from_u8(*bytes.first()?) {
        Marker::Null => return decode::read_nil(bytes).ok().map(|()| Value::Nil),
        Marker::True | Marker::False => return decode::read_bool(bytes).ok().map(Value::Bool),
        Marker::FixStr(_) | Marker::Str8 | Marker::Str16 | Marker::Str32 => {
            decode::read_str_len(bytes).ok()?
        }
        Marker::Bin8 | Marker::Bin16 | Marker::Bin32 => decode::read_bin_len(bytes).ok()?,
        // Refuses all other types, and negative numbers, which members never send.
        _ => return decode::read_int(bytes).ok().map(Value::Number),
    };
    let (text, rest) = bytes.split_at_checked(usize::try_from(length).ok()?)?;
    *bytes = rest;
    Some(Value::Bytes(text))
}

/// Appends a map to `out`.
pub(crate) fn write(out: &mut Vec<u8>, fields: &[(&str, Value<'_>)]) {
    let count = u32::try_from(fields.len()).unwrap_or(u32::MAX);
    encode::write_map_len(out, count).expect(INFALLIBLE);
    for (name, value) in fields {
        write_bytes(out, name.as_bytes());
        match value {
            Value::Nil => encode::write_nil(out).expect(INFALLIBLE),
            Value::Bool(truth) => encode::write_bool(out, *truth).expect(INFALLIBLE),
            Value::Number(number) => encode::write_u64(out, *number).expect(INFALLIBLE),
            Value::Bytes(bytes) => write_bytes(out, bytes),
        }
    }
}

/// Writes a string in a form that the first specification of MessagePack has. `write_str_len` would choose `str 8`,
/// which was added later.
fn write_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    match u8::try_from(bytes.len()) {
        Ok(length @ 0..=31) => out.push(Marker::FixStr(length).to_u8()),
        _ => {
            let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
            out.push(Marker::Str32.to_u8());
            out.extend(length.to_be_bytes());
        }
    }
    out.extend(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_map_comes_back_as_it_was_written() {
        let long = [7; 40];
        let fields = [
            ("SeqNo", Value::Number(70_000)),
            ("Node", Value::Bytes(b"a")),
            ("Meta", Value::Bytes(&long)),
            ("Nack", Value::Bool(true)),
            ("Payload", Value::Nil),
        ];
        let mut bytes = Vec::new();
        write(&mut bytes, &fields);
        bytes.push(9);
        let mut rest = bytes.as_slice();
        let read = Fields::read(&mut rest).unwrap();
        assert_eq!(rest, [9]);
        assert_eq!(read.number("SeqNo"), 70_000);
        assert_eq!(
            (read.bytes("Node"), read.bytes("Meta")),
            (&b"a"[..], &long[..])
        );
        let others = (read.get("Nack"), read.get("Payload"));
        assert_eq!(others, (Some(Value::Bool(true)), Some(Value::Nil)));
        assert_eq!((read.number("Port"), read.bytes("Port")), (0, &b""[..]));
    }

    #[test]
    fn the_wire_format_is_fixed() {
        let fields = [
            ("a", Value::Number(7)),
            ("b", Value::Bool(true)),
            ("c", Value::Nil),
            ("d", Value::Bytes(&[9; 32])),
        ];
        let mut bytes = Vec::new();
        write(&mut bytes, &fields);
        let start = b"\x84\xa1a\xcf\0\0\0\0\0\0\0\x07\xa1b\xc3\xa1c\xc0\xa1d\xdb\0\0\0\x20";
        assert_eq!(bytes, [&start[..], &[9; 32]].concat());
    }

    #[test]
    fn all_forms_of_numbers_are_read() {
        let map =
            b"\x85\xa1a\x07\xa1b\xcc\xff\xa1c\xcd\x1f\x0a\xa1d\xce\0\x01\0\0\xa1e\xd1\x01\x02";
        let read = Fields::read(&mut &map[..]).unwrap();
        let all = ["a", "b", "c", "d", "e"].map(|name| read.number(name));
        assert_eq!(all, [7, 255, 7946, 65536, 258]);
    }

    #[test]
    fn what_ends_early_or_is_no_map_is_refused() {
        for bytes in [
            &b""[..],
            b"\x81",
            b"\x81\xa1a",
            b"\x81\xa9a",
            b"\x90",
            b"\x81\x01\x01",
            b"\x81\xa1a\x80",
            b"\x81\xa1a\x91\x01",
            b"\x81\xa1a\xdb\xff\xff\xff\xff",
            b"\xdf\xff\xff\xff\xff",
        ] {
            assert!(Fields::read(&mut &*bytes).is_none(), "{bytes:?}");
        }
    }
}
