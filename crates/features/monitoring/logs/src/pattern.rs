//! The regular expression of `--grep`, and the search for it in blocks of JSON lines.

use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::hir::literal::{ExtractKind, Extractor};

/// Viewers may search, so a pattern must not take much memory.
const MAX_COMPILED_BYTES: usize = 1 << 20;

#[derive(Debug, Clone)]
pub struct Pattern {
    regex: Regex,
    /// Finds a text that every matching line has, also in its JSON form. Only those lines are decoded.
    prefilter: Option<Regex>,
}

impl Pattern {
    /// # Errors
    /// It is no regular expression, or too large.
    pub fn new(pattern: &str) -> Result<Self, regex::Error> {
        let regex = RegexBuilder::new(pattern)
            .size_limit(MAX_COMPILED_BYTES)
            .build()?;
        let sides = [ExtractKind::Prefix, ExtractKind::Suffix].into_iter();
        let required = sides.filter_map(|side| required_texts(pattern, side));
        let longest = required.max_by_key(|texts| texts.iter().map(String::len).min());
        let prefilter = longest.and_then(|texts| {
            let escaped = Vec::from_iter(texts.iter().map(|text| regex::escape(text)));
            Regex::new(&escaped.join("|")).ok()
        });
        Ok(Self { regex, prefilter })
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        self.regex.as_str()
    }

    /// `text` is a line of output, with or without its line ending.
    #[must_use]
    pub fn matches(&self, text: &[u8]) -> bool {
        let text = text.strip_suffix(b"\n").unwrap_or(text);
        self.regex
            .is_match(text.strip_suffix(b"\r").unwrap_or(text))
    }

    /// The offset of the first JSON line in `block` that may match.
    pub(crate) fn first_candidate(&self, block: &[u8]) -> Option<usize> {
        let Some(prefilter) = &self.prefilter else {
            return Some(0);
        };
        let found = prefilter.find(block)?.start();
        Some(memchr::memrchr(b'\n', &block[..found]).map_or(0, |end| end + 1))
    }
}

/// Texts of which every match has one, without the characters that JSON may escape.
fn required_texts(pattern: &str, side: ExtractKind) -> Option<Vec<String>> {
    let parsed = regex_syntax::parse(pattern).ok()?;
    let extracted = Extractor::new().kind(side).extract(&parsed);
    let may_be_escaped = |byte: &u8| !(b' '..=b'~').contains(byte) || b"\"\\<>&".contains(byte);
    let longest_part = |literal: &[u8]| {
        let part = literal
            .split(may_be_escaped)
            .max_by_key(|part| part.len())?;
        String::from_utf8(part.to_vec())
            .ok()
            .filter(|part| !part.is_empty())
    };
    extracted
        .literals()?
        .iter()
        .map(|literal| longest_part(literal.as_bytes()))
        .collect()
}
