//! Glob patterns that trim or replace parts of a variable's value: `*` matches any text, `?` one character.

use regex::{NoExpand, Regex};

/// The kernel's size limit for an environment variable.
pub(super) const MAX_BYTES: usize = 128 << 10;

enum Part {
    /// `*`
    AnyLetters,
    /// `?`
    AnyLetter,
    Letter(char),
}

/// A pattern in which a backslash escapes the next character.
pub(super) struct ValuePattern(Vec<Part>);

impl ValuePattern {
    pub fn parse(text: &str) -> Self {
        let mut parts = Vec::new();
        let mut letters = text.chars();
        while let Some(letter) = letters.next() {
            parts.push(match letter {
                '*' => Part::AnyLetters,
                '?' => Part::AnyLetter,
                '\\' => Part::Letter(letters.next().unwrap_or(letter)),
                letter => Part::Letter(letter),
            });
        }
        Self(parts)
    }

    /// Removes the shortest or longest matching prefix.
    pub fn cut_start(&self, value: &str, is_long: bool) -> Result<String, String> {
        let found = regex(r"\A", self.0.iter(), is_long)?.find(value);
        Ok(value[found.map_or(0, |found| found.end())..].to_owned())
    }

    /// Removes the shortest or longest matching suffix, by matching in reverse.
    pub fn cut_end(&self, value: &str, is_long: bool) -> Result<String, String> {
        let backwards: String = value.chars().rev().collect();
        let found = regex(r"\A", self.0.iter().rev(), is_long)?.find(&backwards);
        let count = found.map_or(0, |found| found.end());
        Ok(value[..value.len() - count].to_owned())
    }

    /// The value with the first match, or with each, replaced.
    pub fn replace(&self, value: &str, new: &str, is_each: bool) -> Result<String, String> {
        if self.0.is_empty() {
            return Ok(value.to_owned());
        }
        let regex = regex("", self.0.iter(), true)?;
        if !is_each {
            return Ok(regex.replacen(value, 1, NoExpand(new)).into_owned());
        }
        match regex.find_iter(value).count().saturating_mul(new.len()) > MAX_BYTES {
            true => Err("the value becomes too long".to_owned()),
            false => Ok(regex.replace_all(value, NoExpand(new)).into_owned()),
        }
    }
}

fn regex<'a>(
    begin: &str,
    parts: impl Iterator<Item = &'a Part>,
    is_long: bool,
) -> Result<Regex, String> {
    let mut text = format!("(?s){begin}");
    for part in parts {
        match part {
            Part::AnyLetters if is_long => text += ".*",
            Part::AnyLetters => text += ".*?",
            Part::AnyLetter => text.push('.'),
            Part::Letter(letter) => text += &regex::escape(&letter.to_string()),
        }
    }
    Regex::new(&text).map_err(|_| "the pattern is too long".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_ends_are_cut_by_as_little_or_as_much_as_matches() {
        let pattern = ValuePattern::parse("*.");
        assert_eq!(pattern.cut_start("a.b.c", false).unwrap(), "b.c");
        assert_eq!(pattern.cut_start("a.b.c", true).unwrap(), "c");
        let pattern = ValuePattern::parse(".*");
        assert_eq!(pattern.cut_end("a.ä.c", false).unwrap(), "a.ä");
        assert_eq!(pattern.cut_end("a.ä.c", true).unwrap(), "a");
        assert_eq!(pattern.cut_end("none", true).unwrap(), "none");
    }

    #[test]
    fn what_would_take_long_does_not() {
        let value = "a".repeat(MAX_BYTES);
        let pattern = ValuePattern::parse(&("*a".repeat(30) + "b"));
        assert!(pattern.cut_start(&value, true).unwrap() == value);
        let grown = ValuePattern::parse("a").replace(&value, &value, true);
        assert!(grown.unwrap_err().contains("too long"));
    }
}
