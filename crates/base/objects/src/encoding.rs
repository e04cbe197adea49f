//! Decodes text files of users: UTF-8, or the encoding that a byte order mark names.
//!
//! Windows editors write such marks, and Windows shells write UTF-16. Text copied from a web page may be
//! enclosed in lines of ```` ``` ````, and contain characters that only look like spaces. Every file that a
//! user may have written is decoded here.

use std::borrow::Cow;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {cause}")]
pub struct TextError {
    /// The line, from 1.
    pub line: usize,
    pub cause: &'static str,
}

/// The text of a file, without its byte order mark and the fences of a web page.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    let text = unmarked(bytes)?;
    Ok(match between_fences(&text) {
        Some(inner) => Cow::Owned(inner),
        None => text,
    })
}

fn unmarked(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => utf8(rest),
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes).map(Cow::Owned),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes).map(Cow::Owned),
        [0, _, ..] | [_, 0, ..] => Err(TextError {
            line: 1,
            cause: "invalid UTF-8 (is it UTF-16 without a byte order mark?)",
        }),
        _ => utf8(bytes),
    }
}

/// The text between a first line that begins with ```` ``` ```` and the next such line, with line numbers
/// preserved.
fn between_fences(text: &str) -> Option<String> {
    const FENCE: &str = "```";
    let start = text.trim_start();
    if !start.starts_with(FENCE) {
        return None;
    }
    let before = count_lines(&text.as_bytes()[..text.len() - start.len()]);
    let (_, inner) = start.split_once('\n')?;
    let lines = inner.split_inclusive('\n');
    let inner = lines.take_while(|line| !line.trim_start().starts_with(FENCE));
    Some("\n".repeat(before + 1) + &inner.collect::<String>())
}

/// The name of an unusual space. Parsers do not accept it as a space, and users cannot see the
/// difference.
pub fn odd_space(letter: char) -> Option<&'static str> {
    match letter {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => Some("a no-break space"),
        '\u{200b}' | '\u{2060}' | '\u{feff}' => Some("an invisible letter"),
        letter if letter.is_whitespace() && !letter.is_ascii() => Some("a typographic space"),
        _ => None,
    }
}

/// Why a text is not JSON: the parser's error, and the offending character if it looks like another one.
pub fn json_problem(text: &str, error: &serde_json::Error) -> String {
    let line = text.split('\n').nth(error.line().saturating_sub(1));
    let mut letters = line.unwrap_or_default().char_indices();
    let at = letters.find(|(at, letter)| at + letter.len_utf8() >= error.column());
    let letter = at.map_or(' ', |(_, letter)| letter);
    let hint = match letter {
        '`' => "leave out the lines with ```".to_owned(),
        '/' | '#' => "JSON has no comments".to_owned(),
        '\'' | '‘' | '’' | '“' | '”' | '„' | '«' | '»' => {
            format!("{letter} is not a valid quotation mark in JSON, use \"")
        }
        letter => match odd_space(letter) {
            Some(name) => format!("found {name} (U+{:04X})", u32::from(letter)),
            None => return error.to_string(),
        },
    };
    format!("{error}: {hint}")
}

fn utf8(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    std::str::from_utf8(bytes)
        .map(Cow::Borrowed)
        .map_err(|error| TextError {
            line: 1 + count_lines(&bytes[..error.valid_up_to()]),
            cause: "invalid UTF-8",
        })
}

fn count_lines(bytes: &[u8]) -> usize {
    bytes.iter().filter(|byte| **byte == b'\n').count()
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, TextError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(bytes.len() / 2);
    for letter in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        match letter {
            Ok(letter) => text.push(letter),
            Err(_) => return Err(not_utf16(&text)),
        }
    }
    match rest {
        [] => Ok(text),
        _ => Err(not_utf16(&text)),
    }
}

fn not_utf16(before: &str) -> TextError {
    TextError {
        line: 1 + count_lines(before.as_bytes()),
        cause: "invalid UTF-16 after a UTF-16 byte order mark",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "é: 𝄞\r\nb\n";

    fn sixteen(unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        let marked = format!("\u{feff}{TEXT}");
        marked.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn a_mark_says_how_a_file_is_written() {
        assert_eq!(decode(TEXT.as_bytes()).unwrap(), TEXT);
        assert_eq!(decode(format!("\u{feff}{TEXT}").as_bytes()).unwrap(), TEXT);
        assert_eq!(decode(&sixteen(u16::to_le_bytes)).unwrap(), TEXT);
        assert_eq!(decode(&sixteen(u16::to_be_bytes)).unwrap(), TEXT);
        assert_eq!(decode(b"").unwrap(), "");
        assert_eq!(decode(b"a").unwrap(), "a");
    }

    #[test]
    fn what_is_no_text_is_reported_with_its_line() {
        let told = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        assert_eq!(told(b"a\nb\xe9\n"), "line 2: invalid UTF-8");
        assert!(told(b"a\0b\0").contains("UTF-16 without a byte order mark"));
        let odd = [&sixteen(u16::to_le_bytes)[..], b"x"].concat();
        assert!(told(&odd).starts_with("line 3: invalid UTF-16"));
    }

    #[test]
    fn fences_of_a_web_page_are_left_out() {
        let inner = |text: &str| decode(text.as_bytes()).unwrap().into_owned();
        assert_eq!(inner("\n```yaml\na: 1\n  ```\nand so on"), "\n\na: 1\n");
        assert_eq!(inner("```\r\n{}\r\n"), "\n{}\r\n");
        assert_eq!(inner("a: |\n  ```\n"), "a: |\n  ```\n");
    }

    #[test]
    fn letters_that_look_like_others_are_named() {
        for (text, expected) in [
            ("{\n\"a\":\u{a0}1}", "found a no-break space (U+00A0)"),
            (
                "{“a”: 1}",
                "“ is not a valid quotation mark in JSON, use \"",
            ),
            (
                "{\"a\": 'b'}",
                "' is not a valid quotation mark in JSON, use \"",
            ),
            ("{ // c\n}", "JSON has no comments"),
            ("# c\n{}", "JSON has no comments"),
            ("x\n```\n", ""),
        ] {
            let error = serde_json::from_str::<serde_json::Value>(text).unwrap_err();
            let told = json_problem(text, &error);
            let hint = told.strip_prefix(&error.to_string()).unwrap();
            assert_eq!(hint.trim_start_matches(": "), expected, "{text}");
        }
    }
}
