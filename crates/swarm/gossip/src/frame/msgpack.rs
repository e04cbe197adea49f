//! The part of MessagePack that members use: maps from names to numbers, truth values and byte strings.

/// More keys than any message has.
const MAX_FIELDS: usize = 32;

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
        let count = match take(bytes)? {
            short @ 0x80..=0x8f => usize::from(short & 0x0f),
            0xde => usize::try_from(number(bytes, 2)?).ok()?,
            _ => return None,
        };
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

fn take(bytes: &mut &[u8]) -> Option<u8> {
    let (first, rest) = bytes.split_first()?;
    *bytes = rest;
    Some(*first)
}

/// A number of so many bytes, the highest first.
fn number(bytes: &mut &[u8], length: usize) -> Option<u64> {
    let (digits, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    let add = |sum, digit: &u8| (sum << 8) | u64::from(*digit);
    Some(digits.iter().fold(0, add))
}

fn value<'a>(bytes: &mut &'a [u8]) -> Option<Value<'a>> {
    let kind = take(bytes)?;
    let length = match kind {
        0x00..=0x7f => return Some(Value::Number(kind.into())),
        0xc0 => return Some(Value::Nil),
        0xc2 | 0xc3 => return Some(Value::Bool(kind == 0xc3)),
        // Signed ones follow the unsigned; members send nothing below zero.
        0xcc..=0xd3 => {
            return number(bytes, 1 << (kind & 3)).map(Value::Number);
        }
        0xa0..=0xbf => u64::from(kind & 0x1f),
        0xc4 | 0xd9 => number(bytes, 1)?,
        0xc5 | 0xda => number(bytes, 2)?,
        0xc6 | 0xdb => number(bytes, 4)?,
        _ => return None,
    };
    let (text, rest) = bytes.split_at_checked(usize::try_from(length).ok()?)?;
    *bytes = rest;
    Some(Value::Bytes(text))
}

/// Writes a map behind what is there.
pub(crate) fn write(out: &mut Vec<u8>, fields: &[(&str, Value<'_>)]) {
    let count = u8::try_from(fields.len()).unwrap_or_default();
    out.push(0x80 | (count & 0x0f));
    for (name, value) in fields {
        write_bytes(out, name.as_bytes());
        match value {
            Value::Nil => out.push(0xc0),
            Value::Bool(truth) => out.push(if *truth { 0xc3 } else { 0xc2 }),
            Value::Number(number) => {
                out.push(0xcf);
                out.extend(number.to_be_bytes());
            }
            Value::Bytes(bytes) => write_bytes(out, bytes),
        }
    }
}

fn write_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    match u8::try_from(bytes.len()) {
        Ok(length @ 0..=31) => out.push(0xa0 | length),
        _ => {
            let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
            out.push(0xdb);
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
        ] {
            assert!(Fields::read(&mut &*bytes).is_none(), "{bytes:?}");
        }
    }
}
