//! Patterns for names and paths as Go's programs read them: those of `path.Match`, and with `**` those of Docker's
//! ignore files.

use std::iter::Peekable;
use std::str::Chars;

/// `*` and `?` match characters other than a slash, `[a-z]` one of a class, and a backslash escapes the next
/// character. A pattern matches the whole text or nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GoPattern(Vec<Part>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    Letter(char),
    /// `?`
    AnyLetter,
    /// `*`
    AnyLetters,
    /// `[a-z]`, or `[^a-z]` for all others. To Go a slash is a character like any other here.
    Class {
        ranges: Vec<(char, char)>,
        is_negated: bool,
    },
    /// `**` at the end: whatever follows.
    Anything,
    /// `**/`: no folder or any number of them. [`Part::WithinFolders`] comes next.
    Folders,
    /// The characters of those folders, up to a slash.
    WithinFolders,
}

impl GoPattern {
    /// Reads a pattern as `path.Match` does; none if a class has no end, or a backslash is the last character.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::read(text, false)
    }

    /// Reads a pattern of an ignore file, in which `**` crosses folders.
    #[must_use]
    pub fn parse_with_folders(text: &str) -> Option<Self> {
        Self::read(text, true)
    }

    fn read(text: &str, has_folders: bool) -> Option<Self> {
        let mut parts = Vec::new();
        let mut letters = text.chars().peekable();
        while let Some(letter) = letters.next() {
            let part = match letter {
                '*' if has_folders && letters.next_if_eq(&'*').is_some() => {
                    let is_first = parts.is_empty();
                    let ends_name = letters.next_if_eq(&'/').is_some();
                    let rest: String = letters.clone().collect();
                    // Docker treats `**.md` as a suffix match, unless the pattern has other wildcards.
                    let is_ending = is_first && !ends_name && !rest.contains(WILDCARDS);
                    if rest.is_empty() || is_ending {
                        Part::Anything
                    } else {
                        parts.push(Part::Folders);
                        Part::WithinFolders
                    }
                }
                '*' => Part::AnyLetters,
                '?' => Part::AnyLetter,
                '[' => class(&mut letters)?,
                '\\' => Part::Letter(letters.next()?),
                letter => Part::Letter(letter),
            };
            parts.push(part);
        }
        Some(Self(parts))
    }

    /// Whether the pattern matches the whole text.
    #[must_use]
    pub fn matches(&self, text: &str) -> bool {
        self.reached(text.chars())[self.0.len()]
    }

    /// Whether it could match something in a folder.
    #[must_use]
    pub fn may_match_in(&self, folder: &str) -> bool {
        let reached = self.reached(folder.chars().chain(['/']));
        folder.is_empty() || reached[..self.0.len()].contains(&true)
    }

    /// The parts that may come next after these characters; the last entry means the end. All ways through
    /// the pattern are followed at once, so that no pattern takes long.
    fn reached(&self, letters: impl Iterator<Item = char>) -> Vec<bool> {
        let mut now = vec![false; self.0.len() + 1];
        now[0] = true;
        self.skip_empty(&mut now);
        let mut next = vec![false; self.0.len() + 1];
        for letter in letters {
            next.fill(false);
            let is_in_name = letter != '/';
            for (at, part) in self.0.iter().enumerate().filter(|(at, _)| now[*at]) {
                match part {
                    Part::Letter(own) => next[at + 1] |= *own == letter,
                    Part::AnyLetter => next[at + 1] |= is_in_name,
                    Part::AnyLetters => next[at] |= is_in_name,
                    Part::Class { ranges, is_negated } => {
                        let mut ranges = ranges.iter();
                        let is_in = ranges.any(|(first, last)| (*first..=*last).contains(&letter));
                        next[at + 1] |= is_in != *is_negated;
                    }
                    Part::Anything => next[at] = true,
                    // It was left before any character, for what is within the folders or after them.
                    Part::Folders => {}
                    Part::WithinFolders => {
                        next[at] = true;
                        next[at + 1] |= !is_in_name;
                    }
                }
            }
            self.skip_empty(&mut next);
            std::mem::swap(&mut now, &mut next);
        }
        now
    }

    /// Goes past parts that may match nothing.
    fn skip_empty(&self, reached: &mut [bool]) {
        for (at, part) in self.0.iter().enumerate() {
            match part {
                Part::AnyLetters | Part::Anything => reached[at + 1] |= reached[at],
                Part::Folders => {
                    reached[at + 1] |= reached[at];
                    reached[at + 2] |= reached[at];
                }
                _ => {}
            }
        }
    }
}

const WILDCARDS: [char; 5] = ['*', '?', '[', ']', '\\'];

/// What follows an opening bracket, to the closing one.
fn class(letters: &mut Peekable<Chars<'_>>) -> Option<Part> {
    let is_negated = letters.next_if_eq(&'^').is_some();
    let mut ranges = Vec::new();
    while ranges.is_empty() || letters.next_if_eq(&']').is_none() {
        let first = letter_of_class(letters)?;
        let last = match letters.next_if_eq(&'-') {
            Some(_) => letter_of_class(letters)?,
            None => first,
        };
        ranges.push((first, last));
    }
    Some(Part::Class { ranges, is_negated })
}

fn letter_of_class(letters: &mut Peekable<Chars<'_>>) -> Option<char> {
    match letters.next()? {
        '-' | ']' => None,
        '\\' => letters.next(),
        letter => Some(letter),
    }
}

/// Whether a text contains unescaped pattern metacharacters.
#[must_use]
pub fn has_wildcards(text: &str) -> bool {
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '*' | '?' | '[' => return true,
            '\\' => drop(letters.next()),
            _ => {}
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_as_in_a_shell() {
        for (pattern, name, expect) in [
            ("nginx", "nginx", true),
            ("nginx*", "nginx:latest", true),
            ("*:latest", "nginx:latest", true),
            ("*", "a/b", false),
            ("a/*", "a/b", true),
            ("**", "a/b", false),
            ("a**b", "axb", true),
            ("?", "a", true),
            ("?", "/", false),
            ("nginx:1", "nginx:2", false),
            ("nginx:1.[0-9]", "nginx:1.7", true),
            ("nginx:1.[^0-9.]", "nginx:1.7", false),
            ("a.b", "axb", false),
            (r"a\*", "a*", true),
        ] {
            let found = GoPattern::parse(pattern).unwrap().matches(name);
            assert_eq!(found, expect, "{pattern} {name}");
        }
        for bad in ["[", "[]", "[a", "[]a]", "[-a]", r"a\"] {
            assert_eq!(GoPattern::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn folders_that_cannot_have_a_match_are_known() {
        for (pattern, folder, expect) in [
            ("a/*/c", "a", true),
            ("a/*/c", "a/b", true),
            ("a/*/c", "a/b/c", false),
            ("a/*/c", "b", false),
            ("*.md", "a", false),
            ("**/x", "a/b", true),
            ("a**", "b", false),
        ] {
            let pattern_read = GoPattern::parse_with_folders(pattern).unwrap();
            let found = pattern_read.may_match_in(folder);
            assert_eq!(found, expect, "{pattern} {folder}");
        }
    }

    #[test]
    fn only_signs_without_a_backslash_are_wildcards() {
        assert!(has_wildcards("a*") && has_wildcards(r"\\[a]") && !has_wildcards(r"a\*b"));
    }

    #[test]
    fn many_stars_take_no_time() {
        let pattern = GoPattern::parse(&"*a".repeat(100)).unwrap();
        assert!(!pattern.matches(&"ab".repeat(9999)));
    }
}
