//! Expands words of Dockerfile instructions: removes quotes and substitutes variables.
//!
//! Supported are `$NAME` and `${NAME}`. `:-`, `:+` and `:?` (or without the colon) give a word for an
//! unset or set variable, or an error. `#`, `##`, `%` and `%%` cut off a pattern, `/` and `//` replace
//! it.

mod value_pattern;

use std::iter::Peekable;
use std::str::Chars;

use value_pattern::{MAX_BYTES, ValuePattern};

/// Limit for nested substitutions, far above real use.
const MAX_DEPTH: usize = 32;

/// Replaces variables in the words of instructions, and removes their quotes.
#[derive(Debug, Clone, Copy)]
pub struct Expander<'a> {
    /// `NAME=value` each. The last entry for a name wins.
    pub variables: &'a [String],
    /// The escape character: a backslash, unless the directive `escape` sets another.
    pub escape: char,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Expanded {
    pub text: String,
    /// Variables that are referenced but not set.
    pub unset: Vec<String>,
}

impl<'a> Expander<'a> {
    /// Escapes with a backslash.
    #[must_use]
    pub fn new(variables: &'a [String]) -> Self {
        let escape = '\\';
        Self { variables, escape }
    }

    /// # Errors
    /// The text is invalid. The message is for the Dockerfile's author.
    pub fn expand(&self, text: &str) -> Result<String, String> {
        self.expand_with_unset(text).map(|expanded| expanded.text)
    }

    /// Expands a text, and also returns the unset variables that it references.
    ///
    /// # Errors
    /// See [`Expander::expand`].
    pub fn expand_with_unset(&self, text: &str) -> Result<Expanded, String> {
        self.read(text, false)
    }

    /// Replaces variables in a here-document: quotes stay, and backslashes go, whatever the directive `escape`
    /// says.
    ///
    /// # Errors
    /// See [`Expander::expand`].
    pub fn expand_document(&self, text: &str) -> Result<Expanded, String> {
        Self::new(self.variables).read(text, true)
    }

    fn read(&self, text: &str, keeps_quotes: bool) -> Result<Expanded, String> {
        let mut reader = Reader {
            letters: text.chars().peekable(),
            expander: *self,
            keeps_quotes,
            depth: 0,
            inserted_bytes: 0,
            unset: Vec::new(),
        };
        match reader.read_to(None, Escapes::Resolved) {
            Ok(text) => Ok(Expanded {
                text,
                unset: reader.unset,
            }),
            Err(why) => Err(format!("failed to process {text:?}: {why}")),
        }
    }
}

/// Whether backslashes are kept, as patterns require.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Escapes {
    Resolved,
    Kept,
}

struct Reader<'a> {
    letters: Peekable<Chars<'a>>,
    expander: Expander<'a>,
    /// Quotes are literal characters.
    keeps_quotes: bool,
    /// The nesting depth of substitutions.
    depth: usize,
    /// The bytes substituted so far. A line may reference a variable many times.
    inserted_bytes: usize,
    unset: Vec<String>,
}

impl Reader<'_> {
    /// Reads up to `stop`, or to the end of the text.
    fn read_to(&mut self, stop: Option<char>, escapes: Escapes) -> Result<String, String> {
        let mut text = String::new();
        while let Some(letter) = self.letters.next() {
            match letter {
                _ if stop == Some(letter) => return Ok(text),
                '\'' | '"' if self.keeps_quotes => text.push(letter),
                '\'' => text += &self.single_quoted()?,
                '"' => text += &self.double_quoted(escapes)?,
                '$' => text += &self.variable()?,
                letter if letter == self.expander.escape => {
                    if escapes == Escapes::Kept {
                        text.push(letter);
                    }
                    text.extend(self.letters.next());
                }
                _ => text.push(letter),
            }
        }
        match stop {
            None => Ok(text),
            Some('/') => Err("syntax error: missing '/' in ${}".to_owned()),
            Some(stop) => Err(format!("syntax error: missing '{stop}'")),
        }
    }

    fn single_quoted(&mut self) -> Result<String, String> {
        let mut text = String::new();
        for letter in self.letters.by_ref() {
            match letter {
                '\'' => return Ok(text),
                letter => text.push(letter),
            }
        }
        Err("unexpected end of statement while looking for matching single-quote".to_owned())
    }

    fn double_quoted(&mut self, escapes: Escapes) -> Result<String, String> {
        let mut text = String::new();
        while let Some(letter) = self.letters.next() {
            match letter {
                '"' => return Ok(text),
                '$' => text += &self.variable()?,
                letter if letter == self.expander.escape => match self
                    .letters
                    .next_if(|next| matches!(next, '"' | '$') || *next == letter)
                {
                    Some(next) if escapes == Escapes::Resolved => text.push(next),
                    next => {
                        text.push(letter);
                        text.extend(next);
                    }
                },
                _ => text.push(letter),
            }
        }
        Err("unexpected end of statement while looking for matching double-quote".to_owned())
    }

    /// The text after a dollar sign.
    fn variable(&mut self) -> Result<String, String> {
        if self.depth == MAX_DEPTH {
            return Err("substitutions are nested too deeply".to_owned());
        }
        self.depth += 1;
        let text = self.substitution()?;
        self.depth -= 1;
        self.inserted_bytes += text.len();
        match self.inserted_bytes > MAX_BYTES {
            true => Err("the values of its variables are too long".to_owned()),
            false => Ok(text),
        }
    }

    fn substitution(&mut self) -> Result<String, String> {
        if self.letters.next_if_eq(&'{').is_none() {
            return Ok(match self.name() {
                name if name.is_empty() => "$".to_owned(),
                name => self.value_or_empty(&name),
            });
        }
        let name = self.name();
        if name.is_empty() {
            return Err("syntax error: bad substitution".to_owned());
        }
        let value = self.value(&name).map(str::to_owned);
        match self.letters.next() {
            None => Err("syntax error: missing '}'".to_owned()),
            Some('}') => Ok(self.value_or_empty(&name)),
            Some(':') => {
                let value = value.filter(|value| !value.is_empty());
                let operator = self.letters.next();
                self.value_or_word(&name, value, operator, "empty")
            }
            Some('/') => self.replaced(&value.unwrap_or_default()),
            Some(end @ ('#' | '%')) => self.cut(&value.unwrap_or_default(), end),
            operator => self.value_or_word(&name, value, operator, "unset"),
        }
    }

    /// The value, or a word in its place.
    fn value_or_word(
        &mut self,
        name: &str,
        value: Option<String>,
        operator: Option<char>,
        refused: &str,
    ) -> Result<String, String> {
        let word = self.read_to(Some('}'), Escapes::Resolved)?;
        match operator {
            Some('-') => Ok(value.unwrap_or(word)),
            Some('+') => Ok(value.map_or_else(String::new, |_| word)),
            Some('?') => value.ok_or_else(|| match word.is_empty() {
                true => format!("{name}: is not allowed to be {refused}"),
                false => format!("{name}: {word}"),
            }),
            other => Err(format!(
                "unsupported modifier ({}) in substitution",
                other.map(String::from).unwrap_or_default()
            )),
        }
    }

    /// Removes a pattern's match from one end of the value: the shortest, or the longest if the operator is
    /// doubled.
    fn cut(&mut self, value: &str, end: char) -> Result<String, String> {
        let is_long = self.letters.next_if_eq(&end).is_some();
        let pattern = ValuePattern::parse(&self.read_to(Some('}'), Escapes::Kept)?);
        match end {
            '#' => pattern.cut_start(value, is_long),
            _ => pattern.cut_end(value, is_long),
        }
    }

    /// Replaces the first match of a pattern in the value, or every match if the operator is doubled.
    fn replaced(&mut self, value: &str) -> Result<String, String> {
        let is_each = self.letters.next_if_eq(&'/').is_some();
        let pattern = ValuePattern::parse(&self.read_to(Some('/'), Escapes::Kept)?);
        let new = self.read_to(Some('}'), Escapes::Resolved)?;
        pattern.replace(value, &new, is_each)
    }

    /// Reads the longest name, or one character for a special shell parameter.
    fn name(&mut self) -> String {
        if let Some(own) = self.letters.next_if(|letter| "@*#?-$!".contains(*letter)) {
            return own.to_string();
        }
        let is_number = self.letters.peek().is_some_and(char::is_ascii_digit);
        let mut name = String::new();
        while let Some(letter) = self.letters.next_if(|letter| match is_number {
            true => letter.is_ascii_digit(),
            false => letter.is_alphanumeric() || *letter == '_',
        }) {
            name.push(letter);
        }
        name
    }

    /// The value. An unset variable is recorded, and expands to nothing.
    fn value_or_empty(&mut self, name: &str) -> String {
        match self.value(name).map(str::to_owned) {
            Some(value) => value,
            None => {
                self.unset.push(name.to_owned());
                String::new()
            }
        }
    }

    fn value(&self, name: &str) -> Option<&str> {
        let mut pairs = self.expander.variables.iter().rev();
        pairs.find_map(|pair| {
            let (known, value) = pair.split_once('=').unwrap_or((pair, ""));
            (known == name).then_some(value)
        })
    }
}

#[cfg(test)]
mod tests;
