//! Fields of a header, and what PAX records say in their place.

use std::io;

use rustix::fs::Timespec;
use tar::Header;

use super::BLOCK;
use crate::archive::records::Records;

/// Key prefixes of extended attributes: the usual one, and the one of macOS's and BSD's tar, whose
/// values are base64.
const XATTR: &str = "SCHILY.xattr.";

const XATTR_BASE64: &str = "LIBARCHIVE.xattr.";

pub(super) fn invalid_header() -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        "archive/tar: invalid tar header",
    )
}

/// The sum of all bytes of the header, where the checksum field itself counts as spaces.
pub(super) fn checksum(header: &[u8; BLOCK]) -> i64 {
    const FIELD: std::ops::Range<usize> = 148..156;
    let bytes = header.iter().enumerate();
    bytes
        .map(|(at, byte)| if FIELD.contains(&at) { b' ' } else { *byte })
        .map(i64::from)
        .sum()
}

pub(super) fn until_nul(mut text: Vec<u8>) -> Vec<u8> {
    let end = text.iter().position(|byte| *byte == 0);
    text.truncate(end.unwrap_or(text.len()));
    text
}

/// A field of a header: octal digits, GNU's binary form, or nothing, which is zero.
pub(super) fn number(field: &[u8]) -> io::Result<i64> {
    if let Some((first, rest)) = field.split_first()
        && first & 0x80 != 0
    {
        // Two's complement; the highest bit only marks the form.
        let mut value = match first & 0x40 {
            0 => i128::from(first & 0x3f),
            _ => i128::from(*first) - 0x100,
        };
        for byte in rest {
            value = value.checked_mul(256).ok_or_else(invalid_header)? + i128::from(*byte);
        }
        return i64::try_from(value).map_err(|_| invalid_header());
    }
    let text = std::str::from_utf8(field).map_err(|_| invalid_header())?;
    match text.trim_matches([' ', '\0']).split('\0').next() {
        None | Some("") => Ok(0),
        Some(digits) => i64::from_str_radix(digits.trim(), 8).map_err(|_| invalid_header()),
    }
}

/// The same of what is never below zero.
pub(super) fn non_negative<T: TryFrom<i64>>(field: &[u8]) -> io::Result<T> {
    T::try_from(number(field)?).map_err(|_| invalid_header())
}

pub(super) fn size_of(header: &Header) -> io::Result<u64> {
    non_negative(&header.as_old().size)
}

/// With the part of a second that only PAX has.
pub(super) fn mtime(header: &Header, records: &Records) -> io::Result<Timespec> {
    let recorded = records.text("mtime").and_then(|text| {
        let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
        let nanos: String = fraction
            .chars()
            .chain("000000000".chars())
            .take(9)
            .collect();
        let (seconds, nanos): (i64, i64) = (seconds.parse().ok()?, nanos.parse().ok()?);
        // Before 1970 the fraction counts backwards.
        Some(match text.starts_with('-') && nanos > 0 {
            true => (seconds.saturating_sub(1), 1_000_000_000 - nanos),
            false => (seconds, nanos),
        })
    });
    let (tv_sec, tv_nsec) = match recorded {
        Some(recorded) => recorded,
        None => (number(&header.as_old().mtime)?, 0),
    };
    Ok(Timespec { tv_sec, tv_nsec })
}

pub(super) fn xattrs(records: &Records) -> Vec<(String, Vec<u8>)> {
    use base64::Engine as _;
    let base64 = base64::engine::general_purpose::STANDARD_NO_PAD;
    let mut found: Vec<(String, Vec<u8>)> = Vec::new();
    for (key, value) in records.iter() {
        let xattr = match key.strip_prefix(XATTR) {
            Some(name) => Some((name, value.to_vec())),
            None => key.strip_prefix(XATTR_BASE64).and_then(|name| {
                let value = value.trim_ascii_end();
                let end = value.iter().rposition(|byte| *byte != b'=');
                let value = &value[..end.map_or(0, |end| end + 1)];
                Some((name, base64.decode(value).ok()?))
            }),
        };
        // The tar of macOS tells each in both ways.
        if let Some((name, value)) = xattr
            && !found.iter().any(|(known, _)| known == name)
        {
            found.push((name.to_owned(), value));
        }
    }
    found
}
