//! Encodes file names as text. A name is arbitrary bytes but JSON holds only text, so other bytes are quoted as in Go.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};

pub(crate) fn quote(name: &OsStr) -> String {
    let mut out = String::with_capacity(name.len());
    for chunk in name.as_bytes().utf8_chunks() {
        for char in chunk.valid().chars() {
            quote_char(char, &mut out);
        }
        for byte in chunk.invalid() {
            out.push_str(&format!("\\x{byte:02x}"));
        }
    }
    out
}

fn quote_char(char: char, out: &mut String) {
    match char {
        '"' | '\\' => out.extend(['\\', char]),
        '\x07' => out.push_str("\\a"),
        '\x08' => out.push_str("\\b"),
        '\x0c' => out.push_str("\\f"),
        '\n' => out.push_str("\\n"),
        '\r' => out.push_str("\\r"),
        '\t' => out.push_str("\\t"),
        '\x0b' => out.push_str("\\v"),
        char if char < ' ' || char == '\x7f' => out.push_str(&format!("\\x{:02x}", char as u32)),
        char if char.is_control() => out.push_str(&format!("\\u{:04x}", char as u32)),
        char => out.push(char),
    }
}

/// Unquotes a name. `None` if it is invalid or refers to another folder.
pub(crate) fn unquote(text: &str) -> Option<OsString> {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        out.extend_from_slice(&rest.as_bytes()[..at]);
        rest = unquote_one(&rest[at + 1..], &mut out)?;
    }
    out.extend_from_slice(rest.as_bytes());
    let leads_away = out.is_empty() || out == b"." || out == b".." || out.contains(&b'/');
    (!leads_away && !out.contains(&0)).then(|| OsString::from_vec(out))
}

/// Reads what follows a backslash, and returns the rest.
fn unquote_one<'a>(text: &'a str, out: &mut Vec<u8>) -> Option<&'a str> {
    let kind = text.chars().next()?;
    let rest = &text[kind.len_utf8()..];
    let number = |digits: usize, radix: u32| {
        let number = rest.get(..digits)?;
        let is_number = number.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_number.then(|| u32::from_str_radix(number, radix).ok())?
    };
    let byte = match kind {
        '"' | '\'' | '\\' => kind as u8,
        'a' => 7,
        'b' => 8,
        'f' => 12,
        'n' => b'\n',
        'r' => b'\r',
        't' => b'\t',
        'v' => 11,
        'x' => {
            out.push(u8::try_from(number(2, 16)?).ok()?);
            return rest.get(2..);
        }
        'u' | 'U' => {
            let digits = if kind == 'u' { 4 } else { 8 };
            let char = char::from_u32(number(digits, 16)?)?;
            out.extend_from_slice(char.encode_utf8(&mut [0; 4]).as_bytes());
            return rest.get(digits..);
        }
        '0'..='7' => {
            out.push(u8::try_from(u32::from_str_radix(text.get(..3)?, 8).ok()?).ok()?);
            return text.get(3..);
        }
        _ => return None,
    };
    out.push(byte);
    Some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_comes_back() {
        let check = |name: &[u8], expect: &str| {
            let name = OsStr::from_bytes(name);
            assert_eq!(quote(name), expect);
            assert_eq!(unquote(expect).as_deref(), Some(name));
        };
        check(b"plain.txt", "plain.txt");
        check("Straße 7".as_bytes(), "Straße 7");
        check(b"a\"b\\c", "a\\\"b\\\\c");
        check(b"line\nfeed\x01\x7f", "line\\nfeed\\x01\\x7f");
        check(b"\xff\xfelatin\xe9", "\\xff\\xfelatin\\xe9");
        check("\u{85}".as_bytes(), "\\u0085");
        assert_eq!(unquote("\\101\\U0001F41D").unwrap(), "A🐝");
    }

    #[test]
    fn names_that_lead_elsewhere_are_none() {
        for name in [
            "",
            ".",
            "..",
            "a/b",
            "\\x2e\\x2e",
            "a\\x00",
            "\\",
            "\\x1",
            "\\ud800",
            "\\q",
            "\\x+1",
        ] {
            assert_eq!(unquote(name), None, "{name:?}");
        }
    }
}
