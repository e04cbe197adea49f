//! Hides tags before commas, as in `{target: !, published: 80}`, at which the parser panics. Their exclamation
//! marks are replaced by another character, and restored in texts.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

const PRIVATE_USE: RangeInclusive<char> = '\u{e000}'..='\u{f8ff}';

/// The character that replaces exclamation marks, if there are any before commas.
#[derive(Debug, Clone, Copy)]
pub(super) struct TagMarks(Option<char>);

impl TagMarks {
    /// Returns a text that the parser can read. `None` if no character is free to replace the marks.
    pub fn hide(text: &str) -> Option<(Self, Cow<'_, str>)> {
        let mut places = Vec::new();
        let mut is_before_comma = false;
        let mut ends_before_comma = false;
        for (at, letter) in text.char_indices().rev() {
            match letter {
                ',' => is_before_comma = true,
                '>' => ends_before_comma = text[at + 1..].starts_with(','),
                letter if letter.is_whitespace() => is_before_comma = false,
                // `!<tag:yaml.org,2002:str>` may have commas inside.
                '!' if is_before_comma
                    && (ends_before_comma || !text[at + 1..].starts_with('<')) =>
                {
                    places.push(at)
                }
                _ => {}
            }
        }
        if places.is_empty() {
            return Some((Self(None), Cow::Borrowed(text)));
        }
        let used: BTreeSet<char> = text.chars().filter(|it| PRIVATE_USE.contains(it)).collect();
        let mark = PRIVATE_USE
            .into_iter()
            .find(|letter| !used.contains(letter))?;
        let mut hidden = String::with_capacity(text.len() + 2 * places.len());
        let mut done = 0;
        for at in places.into_iter().rev() {
            hidden.push_str(&text[done..at]);
            hidden.push(mark);
            done = at + 1;
        }
        hidden.push_str(&text[done..]);
        Some((Self(Some(mark)), Cow::Owned(hidden)))
    }

    /// Returns the original text. `None` if it is a hidden tag.
    pub fn restore(self, value: String, is_plain: bool) -> Option<String> {
        match self.0 {
            Some(mark) if is_plain && value.starts_with(mark) => None,
            Some(mark) if value.contains(mark) => Some(value.replace(mark, "!")),
            _ => Some(value),
        }
    }
}
