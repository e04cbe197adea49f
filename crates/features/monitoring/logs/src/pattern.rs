//! The regular expression of `--grep`, and the search for it in blocks of JSON lines.

use std::sync::LazyLock;

use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::hir::literal::{ExtractKind, Extractor};

/// Viewers may search, so a pattern must not take much memory.
const MAX_COMPILED_BYTES: usize = 1 << 20;

/// What stands at the end of the text of an entry that ends a line.
const END_OF_LINE: &[u8] = br#"\n","stream""#;

/// In JSON lines, the control characters that may stand between two characters of a line's visible text.
static CONTROLS: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\\u00[01]|\\[bf]|[\x7f-\x9f]").expect("it is a regular expression")
});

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

    /// Whether the visible text of a whole line of output matches.
    #[must_use]
    pub fn matches(&self, line: &[u8]) -> bool {
        self.regex.is_match(skep_lines::visible(line).as_bytes())
    }

    /// The offset of the first JSON line in `block` that may match. The block must be [`is_plain`].
    pub(crate) fn first_candidate(&self, block: &[u8]) -> Option<usize> {
        let Some(prefilter) = &self.prefilter else {
            return Some(0);
        };
        let found = prefilter.find(block)?.start();
        Some(memchr::memrchr(b'\n', &block[..found]).map_or(0, |end| end + 1))
    }
}

/// Whether each JSON line in `block` is a whole line of output, which has its visible text in one piece.
pub(crate) fn is_plain(block: &[u8]) -> bool {
    // After a backslash, it may be a backslash and an n.
    let ends = memchr::memmem::find_iter(block, END_OF_LINE);
    let whole_lines = ends
        .filter(|start| !block[..*start].ends_with(b"\\"))
        .count();
    whole_lines == memchr::memchr_iter(b'\n', block).count() && !CONTROLS.is_match(block)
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
