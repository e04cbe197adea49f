//! Parses the byte ranges of blobs in headers.

use std::ops::Range;

use crate::error::{ErrorCode, RegistryError};

/// What a `Range` header asks of a blob.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AskedPart {
    /// There is no header, or one that may be ignored: of another unit, or with several parts.
    Whole,
    Part(Range<u64>),
    /// The range is not satisfiable.
    Outside,
}

/// Reads `bytes=5-9`, `bytes=5-` and `bytes=-5`.
pub(crate) fn asked_part(header: Option<&str>, length: u64) -> AskedPart {
    let part = header.and_then(|text| text.trim().strip_prefix("bytes="));
    let Some((first, last)) = part.and_then(|part| part.split_once('-')) else {
        return AskedPart::Whole;
    };
    let number = |text: &str| text.trim().parse::<u64>().ok();
    let range = match (first.trim(), last.trim()) {
        ("", count) => match number(count) {
            Some(count) => length.saturating_sub(count)..length,
            None => return AskedPart::Whole,
        },
        (first, "") => match number(first) {
            Some(first) => first..length,
            None => return AskedPart::Whole,
        },
        (first, last) => match (number(first), number(last)) {
            (Some(first), Some(last)) if first <= last => first..last.saturating_add(1).min(length),
            _ => return AskedPart::Whole,
        },
    };
    match range.start < range.end {
        true => AskedPart::Part(range),
        false => AskedPart::Outside,
    }
}

/// Where a part of an upload begins, as `Content-Range: 5-9` says it, or with a unit as other parts of HTTP do.
pub(crate) fn first_byte(header: &str) -> Result<u64, RegistryError> {
    let range = header.trim().trim_start_matches("bytes").trim_start();
    let range = range.trim_start_matches('=');
    let first = range.split_once('-').map(|(first, _)| first.trim());
    let first = first.and_then(|first| first.parse().ok());
    first.ok_or_else(|| {
        let why = format!("Content-Range: {header:?} is not a valid range");
        RegistryError::new(ErrorCode::BlobUploadInvalid, why)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_uploads_say_where_they_begin() {
        for (header, expect) in [("5-9", 5), ("bytes 5-9/20", 5), ("bytes=0-1", 0)] {
            assert_eq!(first_byte(header).unwrap(), expect, "{header}");
        }
        assert!(first_byte("").is_err() && first_byte("-9").is_err());
    }

    #[test]
    fn parts_are_read_as_http_has_them() {
        let check = |header: &str, expect: AskedPart| {
            assert_eq!(asked_part(Some(header), 10), expect, "{header}");
        };
        check("bytes=0-3", AskedPart::Part(0..4));
        check("bytes=5-", AskedPart::Part(5..10));
        check("bytes=-4", AskedPart::Part(6..10));
        check("bytes=-40", AskedPart::Part(0..10));
        check("bytes=9-99999999999999999999", AskedPart::Whole);
        check("bytes=9-18446744073709551615", AskedPart::Part(9..10));
        check("bytes=10-", AskedPart::Outside);
        check("bytes=-0", AskedPart::Outside);
        for ignored in ["bytes=3-1", "bytes=0-1,3-4", "lines=1-2", "bytes=", "x"] {
            check(ignored, AskedPart::Whole);
        }
        assert_eq!(asked_part(None, 10), AskedPart::Whole);
    }
}
