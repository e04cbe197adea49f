//! Functions that return texts.

use serde_json::Value;

use crate::json::{escaped_json, plain_json};
use crate::printf::MAX_WIDTH;
use crate::quote::is_print;
use crate::values::LABELS;

/// JSON as Go's encoder writes it. The fields of a row are sorted.
pub(super) fn json_text(value: &Value) -> String {
    match value {
        Value::Object(fields) if fields.contains_key(LABELS) => {
            let mut all: Vec<_> = fields.iter().filter(|(name, _)| *name != LABELS).collect();
            all.sort_by_key(|(name, _)| *name);
            let sorted = all
                .into_iter()
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect();
            escaped_json(&Value::Object(sorted))
        }
        other => plain_json(other),
    }
}

/// Percent-encodes a text, with `+` for spaces.
pub(super) fn urlquery(text: &str) -> String {
    let encoded = text.bytes().map(|byte| match byte {
        b' ' => "+".to_owned(),
        b'-' | b'_' | b'.' | b'~' => char::from(byte).to_string(),
        byte if byte.is_ascii_alphanumeric() => char::from(byte).to_string(),
        byte => format!("%{byte:02X}"),
    });
    encoded.collect()
}

pub(super) fn html(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&#34;")
        .replace('\'', "&#39;")
        .replace('\0', "\u{fffd}")
}

pub(super) fn js(text: &str) -> String {
    let escaped = |c: char| match c {
        '\\' => "\\\\".to_owned(),
        '\'' => "\\'".to_owned(),
        '"' => "\\\"".to_owned(),
        '<' | '>' | '&' | '=' => format!("\\u{:04X}", u32::from(c)),
        c if !is_print(c) => format!("\\u{:04X}", u32::from(c)),
        c => c.to_string(),
    };
    text.chars().map(escaped).collect()
}

pub(super) fn title(text: &str) -> String {
    let mut starts = true;
    let letter = |c: char| {
        let shown = if starts {
            single(c, c.to_uppercase())
        } else {
            c
        };
        starts = match c {
            c if c.is_ascii() => !c.is_ascii_alphanumeric() && c != '_',
            c => c.is_whitespace(),
        };
        shown
    };
    text.chars().map(letter).collect()
}

/// Changes the case of a letter. Like Go, it keeps a letter that would become several.
pub(super) fn single(c: char, other: impl ExactSizeIterator<Item = char>) -> char {
    let mut other = other;
    match other.len() {
        1 => other.next().unwrap_or(c),
        _ => c,
    }
}

/// Truncates a text to at most `most` bytes, without splitting a character.
pub(super) fn truncate(text: String, most: i64) -> Result<String, String> {
    let Ok(most) = usize::try_from(most) else {
        return Err(format!(
            "runtime error: slice bounds out of range [:{most}]"
        ));
    };
    let end = (0..=most.min(text.len())).rev();
    let end = end.into_iter().find(|at| text.is_char_boundary(*at));
    Ok(text[..end.unwrap_or(0)].to_owned())
}

/// Adds spaces around a text that is not empty.
pub(super) fn pad(text: String, before: i64, behind: i64) -> Result<String, String> {
    if text.is_empty() {
        return Ok(text);
    }
    let spaces = |count: i64| match usize::try_from(count) {
        Ok(count) => Ok(" ".repeat(count.min(MAX_WIDTH))),
        Err(_) => Err("strings: negative Repeat count".to_owned()),
    };
    Ok(format!("{}{text}{}", spaces(before)?, spaces(behind)?))
}
