//! `.env` files, and the variables that a stack file may use.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use skep_objects::encoding;

use super::decryption::Decryption;
use super::limits::Budget;
use super::substitute::{Problem, substituted};
use crate::caller::{self, Lookup};
use crate::error::{CliError, io_text};

/// The variables that a file can use: those given with it, the caller's environment, then `.env` files.
#[derive(Debug, Default)]
pub(super) struct Variables {
    given: BTreeMap<String, String>,
    /// Whether references have the syntax of Docker's format: no `:+`, and no variables within a default.
    pub(super) has_docker_syntax: bool,
    /// The value of `COMPOSE_PROJECT_NAME`.
    stack: Option<String>,
    files: BTreeMap<String, String>,
    /// The names in encrypted `.env` files, which have no value here.
    encrypted: BTreeSet<String>,
    /// `None` if encrypted files are taken as they are.
    pub(super) decryption: Option<Arc<Decryption>>,
    unset: RefCell<BTreeSet<String>>,
    /// The names that were asked for, and have a value that is not empty. Shared by all files of the stack.
    filled: Arc<Mutex<BTreeSet<String>>>,
    ignored_mistakes: RefCell<Vec<String>>,
    /// Shared by all files of the stack.
    pub(super) budget: Budget,
}

impl Variables {
    pub(super) fn for_docker_format(budget: Budget) -> Self {
        Self {
            has_docker_syntax: true,
            budget,
            ..Self::default()
        }
    }

    pub(super) fn for_specification(stack: Option<String>, budget: Budget) -> Self {
        Self {
            stack,
            budget,
            ..Self::default()
        }
    }

    /// Adds variables that were given with the stack file, as lines of a `.env` file.
    pub(super) fn with_given(self, text: &str) -> Result<Self, CliError> {
        let given = parse(text, &|name| self.get(name), &self.budget)
            .map_err(|why| CliError::new(format!("variables: {why}")))?;
        Ok(Self { given, ..self })
    }

    /// Adds the variables of a file. Known ones keep their value.
    pub(super) fn with_file(&self, path: &Path, required: bool) -> Result<Self, CliError> {
        let mut files = BTreeMap::new();
        let mut encrypted = self.encrypted.clone();
        if let Some((_, content)) = self.encrypted_file(path) {
            encrypted.extend(skep_sops::encrypted_variables(&content));
        } else if required || caller::has_file(path) {
            files = read(path, &|name| self.get(name), &self.budget)?;
        }
        files.extend(self.files.clone());
        Ok(Self {
            given: self.given.clone(),
            has_docker_syntax: self.has_docker_syntax,
            stack: self.stack.clone(),
            files,
            encrypted,
            decryption: self.decryption.clone(),
            unset: RefCell::default(),
            filled: Arc::clone(&self.filled),
            ignored_mistakes: RefCell::default(),
            budget: self.budget.clone(),
        })
    }

    pub(super) fn get(&self, name: &str) -> Option<String> {
        if let (Some(stack), "COMPOSE_PROJECT_NAME") = (&self.stack, name) {
            return Some(stack.clone());
        }
        let given = self.given.get(name).cloned();
        let value = given.or_else(|| caller::variable(name));
        if let Some(decryption) = self
            .decryption
            .as_ref()
            .filter(|_| value.is_none() && self.encrypted.contains(name))
        {
            decryption.note_misuse(name);
        }
        let value = value.or_else(|| self.files.get(name).cloned());
        if value.as_ref().is_some_and(|value| !value.is_empty()) {
            self.filled.lock().insert(name.to_owned());
        }
        value
    }

    pub(super) fn filled(&self) -> BTreeSet<String> {
        self.filled.lock().clone()
    }

    pub(super) fn with_decryption(self, decryption: Option<Arc<Decryption>>) -> Self {
        Self { decryption, ..self }
    }

    /// The content of a file that has to be decrypted. If it cannot be read, reading it as a plain file reports that.
    pub(super) fn encrypted_file(&self, path: &Path) -> Option<(&Decryption, Vec<u8>)> {
        let decryption = self.decryption.as_ref()?;
        let content = caller::read_file(path).ok()?;
        skep_sops::is_encrypted(&content).then_some((decryption, content))
    }

    /// Fails if a variable of an encrypted file was asked for.
    pub(super) fn refuse_encrypted(&self) -> Result<(), CliError> {
        self.decryption
            .as_ref()
            .map_or(Ok(()), |decryption| decryption.refuse_misuse())
    }

    /// Records a variable that was used without a value or a default.
    pub(super) fn note_unset(&self, name: &str) {
        self.unset.borrow_mut().insert(name.to_owned());
    }

    pub(super) fn unset(&self) -> BTreeSet<String> {
        self.unset.borrow().clone()
    }

    /// Records a mistake that Docker ignores.
    pub(super) fn note_ignored_mistake(&self, mistake: String) {
        self.ignored_mistakes.borrow_mut().push(mistake);
    }

    pub(super) fn ignored_mistakes(&self) -> Vec<String> {
        self.ignored_mistakes.borrow().clone()
    }
}

pub(super) fn read(
    path: &Path,
    outer: Lookup<'_>,
    budget: &Budget,
) -> Result<BTreeMap<String, String>, CliError> {
    let bytes = caller::read_file(path)
        .map_err(|error| CliError::new(format!("open {}: {}", path.display(), io_text(&error))))?;
    let bad = |why: String| CliError::new(format!("{}: {why}", path.display()));
    let text = encoding::decode(&bytes).map_err(|why| bad(why.to_string()))?;
    parse(&text, outer, budget).map_err(bad)
}

/// Parses lines of `NAME=value`, which may begin with `export`. `#` begins a comment. Quotes are removed, and
/// variables are substituted except in single quotes.
pub(super) fn parse(
    text: &str,
    outer: Lookup<'_>,
    budget: &Budget,
) -> Result<BTreeMap<String, String>, String> {
    let mut all: BTreeMap<String, String> = BTreeMap::new();
    let mut lines = text.lines().enumerate();
    while let Some((number, line)) = lines.next() {
        let bad = |why: String| format!("line {}: {why}", number + 1);
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        budget
            .spend(line.len())
            .map_err(|error| bad(error.message))?;
        let line = line.strip_prefix("export ").unwrap_or(line).trim_start();
        let Some((name, rest)) = line.split_once(['=', ':']) else {
            // A name without a value gets the caller's.
            if let Some(value) = outer(line) {
                all.insert(line.to_owned(), value);
            }
            continue;
        };
        let name = name.trim_end();
        let is_odd = |c: char| !c.is_alphanumeric() && !matches!(c, '_' | '.' | '-' | '[' | ']');
        if name.is_empty() || name.contains(is_odd) {
            return Err(bad(format!(
                "unexpected character in variable name {name:?}"
            )));
        }
        let mut value = rest.trim_start().to_owned();
        if let Some(quote @ ('"' | '\'')) = value.chars().next() {
            // Only the newest line is searched. The search skips its first character, the quote or the line break.
            let mut start = 0;
            while closing_quote(&value[start..], quote).is_none() {
                start = value.len();
                let Some((_, next)) = lines.next() else {
                    return Err(bad("unterminated quoted value".to_owned()));
                };
                value.push('\n');
                value.push_str(next);
            }
        }
        let lookup = |name: &str| outer(name).or_else(|| all.get(name).cloned());
        let value = parse_value(&value, &lookup, budget).map_err(bad)?;
        all.insert(name.to_owned(), value);
    }
    Ok(all)
}

fn closing_quote(text: &str, quote: char) -> Option<usize> {
    let mut escaped = false;
    for (at, letter) in text.char_indices().skip(1) {
        match letter {
            '\\' if !escaped => escaped = true,
            letter if letter == quote && !escaped => return Some(at),
            _ => escaped = false,
        }
    }
    None
}

fn parse_value(text: &str, lookup: Lookup<'_>, budget: &Budget) -> Result<String, String> {
    let quote = text.chars().next().filter(|c| matches!(c, '"' | '\''));
    let Some((quote, end)) = quote.and_then(|quote| Some((quote, closing_quote(text, quote)?)))
    else {
        // A comment must have a space before it.
        let end = text.find(" #").unwrap_or(text.len());
        return substitute_all(text[..end].trim_end(), lookup, budget);
    };
    let behind = text[end + 1..].trim_start();
    if !behind.is_empty() && !behind.starts_with('#') {
        return Err(format!("unexpected {behind:?} after the quoted value"));
    }
    match quote {
        '"' => substitute_all(&unescaped(&text[1..end]), lookup, budget),
        _ => Ok(text[1..end].replace("\\'", "'")),
    }
}

/// Resolves the escapes of a text in double quotes. `\$` becomes `$$`, which the substitution turns into `$`.
fn unescaped(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\\') {
        out.push_str(before);
        let octal = after.strip_prefix('0').and_then(|digits| digits.get(..3));
        if let Some(byte) = octal.and_then(|digits| u8::from_str_radix(digits, 8).ok()) {
            out.push(char::from(byte));
            rest = &after[4..];
            continue;
        }
        let known = match after.chars().next() {
            Some('a') => "\x07",
            Some('b') => "\x08",
            Some('f') => "\x0c",
            Some('n') => "\n",
            Some('r') => "\r",
            Some('t') => "\t",
            Some('v') => "\x0b",
            Some('"') => "\"",
            Some('\\') => "\\",
            Some('$') => "$$",
            _ => {
                out.push('\\');
                rest = after;
                continue;
            }
        };
        out.push_str(known);
        rest = &after[1..];
    }
    out + rest
}

fn substitute_all(text: &str, lookup: Lookup<'_>, budget: &Budget) -> Result<String, String> {
    substituted(text, lookup, budget).map_err(|problem| match problem {
        Problem::Limit(why) => why,
        Problem::Invalid => format!("invalid variable in {text:?}"),
        Problem::Required(name, why) => {
            format!("required variable {name} is missing a value: {why}")
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, name: &str, expected: &str) {
        let outer = |name: &str| (name == "OUTER").then(|| "out".to_owned());
        let all = parse(text, &outer, &Budget::default()).unwrap();
        assert_eq!(all.get(name).map(String::as_str), Some(expected), "{text}");
    }

    #[test]
    fn values_are_read_as_compose_reads_them() {
        check("A=1", "A", "1");
        check("  export A = x y # comment", "A", "x y");
        check("A='$B'", "A", "$B");
        check("A=\"a\\nb\"", "A", "a\nb");
        check("A=\"two\nlines\"", "A", "two\nlines");
        check("B=1\nA=${B}-${C:-d}-$OUTER", "A", "1-d-out");
        check("OUTER", "OUTER", "out");
        check("A=", "A", "");
        check("A=a#b", "A", "a#b");
        check("A=a\\$B", "A", "a\\");
        check("A='x' # comment", "A", "x");
    }

    #[test]
    fn a_backslash_keeps_quotes_and_dollar_signs() {
        check(r"A='Let\'s go'", "A", "Let's go");
        check(r"A='a\n\\b'", "A", r"a\n\\b");
        check("B=1\nA=\"\\$B \\${B} $B\"", "A", "$B ${B} 1");
        check(r#"A="a\"b\\n\q""#, "A", r#"a"b\n\q"#);
        check(r#"A="\0101\t\08""#, "A", "A\t\\08");
    }

    #[test]
    fn what_cannot_be_meant_is_refused_with_its_line() {
        for (text, expected) in [
            ("A B=1", "unexpected character in variable name \"A B\""),
            ("A+=1", "unexpected character in variable name \"A+\""),
            ("A=\"x", "unterminated quoted value"),
            (r"A='\'", "unterminated quoted value"),
            ("A='a' 'b'", "unexpected \"'b'\" after the quoted value"),
            ("A=${B", "invalid variable in \"${B\""),
            ("A=${B:?no}", "required variable B is missing a value: no"),
        ] {
            let refusal =
                parse(&format!("X=1\n{text}"), &|_| None, &Budget::default()).unwrap_err();
            assert_eq!(refusal, format!("line 2: {expected}"));
        }
    }
}
