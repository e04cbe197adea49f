//! PAX records: `LENGTH KEY=VALUE\n`, where the length counts the whole record.

use std::io;

/// The records of one extended header.
#[derive(Debug, Default, Clone)]
pub(super) struct Records(Vec<(String, Vec<u8>)>);

impl Records {
    pub fn parse(mut bytes: &[u8]) -> io::Result<Self> {
        let mut records = Vec::new();
        // Some pad with zeros.
        while bytes.first().is_some_and(|first| *first != 0) {
            let (record, rest) = split(bytes).ok_or_else(|| {
                io::Error::new(
                    io::ErrorKind::InvalidData,
                    "malformed extended header of the archive",
                )
            })?;
            records.push(record);
            bytes = rest;
        }
        Ok(Self(records))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        let records = self.0.iter();
        records.map(|(key, value)| (key.as_str(), value.as_slice()))
    }

    /// The last value of a key that is not empty. An empty value replaces nothing.
    pub fn get(&self, key: &str) -> Option<&[u8]> {
        let mut records = self.0.iter().rev();
        let found = records.find(|(known, value)| known == key && !value.is_empty());
        found.map(|(_, value)| value.as_slice())
    }

    pub fn text(&self, key: &str) -> Option<&str> {
        std::str::from_utf8(self.get(key)?).ok()
    }

    pub fn number(&self, key: &str) -> Option<u64> {
        self.text(key)?.parse().ok()
    }
}

/// The content of an extended header with these records.
pub(super) fn written(records: &[Record]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (key, value) in records {
        // The space, the equals sign and the line feed.
        let rest = key.len() + value.len() + 3;
        let mut length = rest;
        while length != rest + length.to_string().len() {
            length = rest + length.to_string().len();
        }
        bytes.extend_from_slice(format!("{length} {key}=").as_bytes());
        bytes.extend_from_slice(value);
        bytes.push(b'\n');
    }
    bytes
}

/// Key and value.
pub(super) type Record = (String, Vec<u8>);

fn split(bytes: &[u8]) -> Option<(Record, &[u8])> {
    let space = bytes.iter().position(|byte| *byte == b' ')?;
    let length: usize = std::str::from_utf8(&bytes[..space]).ok()?.parse().ok()?;
    let (record, rest) = bytes.split_at_checked(length)?;
    let pair = record.get(space + 1..)?.strip_suffix(b"\n")?;
    let equals = pair.iter().position(|byte| *byte == b'=')?;
    let key = String::from_utf8_lossy(&pair[..equals]).into_owned();
    Some(((key, pair[equals + 1..].to_vec()), rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_may_have_line_feeds() {
        let records = Records::parse(b"10 a=\n1\n2\n9 size=7\n5 b=\n\0\0").unwrap();
        assert_eq!(records.get("a"), Some(&b"\n1\n2"[..]));
        assert_eq!(records.number("size"), Some(7));
        assert_eq!((records.get("b"), records.get("c")), (None, None));
    }

    #[test]
    fn the_length_counts_its_own_digits() {
        // Around 100 bytes, where one more byte makes two.
        let records = [5, 93, 94, 95].map(|count| ("a".to_owned(), vec![b'x'; count]));
        for record in records {
            let bytes = written(std::slice::from_ref(&record));
            let length = bytes.len().to_string();
            assert!(bytes.starts_with(length.as_bytes()), "{record:?}");
            assert_eq!(
                Records::parse(&bytes).unwrap().get("a"),
                Some(&record.1[..])
            );
        }
    }

    #[test]
    fn what_is_cut_off_is_refused() {
        for bad in [&b"99 a=b\n"[..], b"x a=b\n", b"6 a=bb", b"5 ab\n"] {
            assert!(Records::parse(bad).is_err(), "{bad:?}");
        }
    }
}
