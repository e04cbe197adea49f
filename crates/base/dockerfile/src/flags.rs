//! Flags of instructions: `--name` and `--name=value`, before the arguments.

use crate::suggest::suggestion;

/// The flags of one instruction. Each is taken by its name; what is left at the end is unknown.
#[derive(Debug, Default)]
pub(crate) struct Flags {
    given: Vec<(String, Option<String>)>,
    known: Vec<&'static str>,
}

impl Flags {
    /// Takes the flags off the beginning of a line; returns the arguments after them too.
    pub fn take(text: &str, escape: char) -> (Self, &str) {
        let mut flags = Self::default();
        let mut arguments = text.trim_start();
        while arguments.starts_with("--") {
            let (word, after) = word(arguments, escape);
            arguments = after.trim_start();
            let Some(flag) = word.strip_prefix("--").filter(|flag| !flag.is_empty()) else {
                break;
            };
            flags.given.push(match flag.split_once('=') {
                Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
                None => (flag.to_owned(), None),
            });
        }
        (flags, arguments)
    }

    /// All values of a flag that may be given several times.
    pub fn texts(&mut self, name: &'static str) -> Result<Vec<String>, String> {
        self.known.push(name);
        let (ours, others) = std::mem::take(&mut self.given)
            .into_iter()
            .partition(|(given, _)| given == name);
        self.given = others;
        let ours: Vec<(String, Option<String>)> = ours;
        let value = |(_, value): (String, Option<String>)| {
            value.ok_or_else(|| format!("missing a value on flag: --{name}"))
        };
        ours.into_iter().map(value).collect()
    }

    /// The value of a flag; empty without one.
    pub fn text(&mut self, name: &'static str) -> Result<String, String> {
        let mut values = self.texts(name)?;
        match values.len() {
            0 | 1 => Ok(values.pop().unwrap_or_default()),
            _ => Err(format!("duplicate flag specified: --{name}")),
        }
    }

    /// The value of a boolean flag, if it was given.
    pub fn switch(&mut self, name: &'static str) -> Result<Option<bool>, String> {
        self.known.push(name);
        let Some(at) = self.given.iter().position(|(given, _)| given == name) else {
            return Ok(None);
        };
        match self.given.remove(at).1.as_deref() {
            None | Some("true") => Ok(Some(true)),
            Some("false") => Ok(Some(false)),
            Some(other) => Err(format!(
                "expecting boolean value for flag --{name}, not: {other}"
            )),
        }
    }

    /// Refuses flags that were not taken.
    pub fn finish(self) -> Result<(), String> {
        match self.given.first() {
            None => Ok(()),
            Some((name, _)) => {
                let hint = suggestion(name, self.known);
                Err(format!("unknown flag: --{name}{hint}"))
            }
        }
    }
}

/// The first word without its quotes, and what follows.
fn word(text: &str, escape: char) -> (String, &str) {
    let (mut word, mut quote) = (String::new(), None);
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        match (letter, quote) {
            (letter, None) if letter.is_whitespace() => return (word, &text[at..]),
            ('"' | '\'', None) => quote = Some(letter),
            (letter, Some(open)) if letter == open => quote = None,
            (letter, _) if letter == escape => word.extend(letters.next().map(|(_, next)| next)),
            (letter, _) => word.push(letter),
        }
    }
    (word, "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_end_where_arguments_begin() {
        let (mut flags, arguments) = Flags::take(r#" --a=1 --b="x y" --c  z --d"#, '\\');
        assert_eq!(arguments, "z --d");
        assert_eq!(flags.text("a").unwrap(), "1");
        assert_eq!(flags.text("b").unwrap(), "x y");
        assert_eq!(flags.switch("c").unwrap(), Some(true));
        assert_eq!(flags.switch("e").unwrap(), None);
        flags.finish().unwrap();
    }

    #[test]
    fn wrong_flags_are_named() {
        let take = |text| Flags::take(text, '\\').0;
        let mut flags = take("--form=x y");
        assert_eq!(flags.text("from").unwrap(), "");
        assert_eq!(
            flags.finish().unwrap_err(),
            "unknown flag: --form (did you mean from?)"
        );
        assert!(take("--a y").text("a").unwrap_err().contains("missing"));
        assert!(take("--a=1 --a=2 y").text("a").unwrap_err().contains("dup"));
        assert!(take("--a=no y").switch("a").unwrap_err().contains("bool"));
    }
}
