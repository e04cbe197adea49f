//! Substitutes variables in one text: `$VAR`, `${VAR:-default}`, `$$`.

use super::limits::{Budget, MAX_NESTING};
use crate::caller::Lookup;

/// How many mistakes are ignored in one text. Each can cost a search through the rest of it.
const MAX_IGNORED_MISTAKES: usize = 1000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Problem {
    /// A `$` that begins no variable.
    Invalid,
    /// A required variable without a value, and the file's message for that.
    Required(String, String),
    /// A limit of the loader is exceeded. Unlike the others, this is never ignored.
    Limit(String),
}

/// A text with its variables replaced.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SubstitutedText {
    pub(super) text: String,
    /// Mistakes that Docker ignores, because a variable follows them.
    pub(super) ignored_mistakes: Vec<Problem>,
}

pub(super) struct SubstitutionRules<'a> {
    pub(super) lookup: Lookup<'a>,
    /// Called with the names of variables that are not set.
    pub(super) unset: &'a dyn Fn(&str),
    /// Docker's syntax: no `:+`, no variables within a default, and only the last mistake of a text counts.
    pub(super) has_docker_syntax: bool,
    pub(super) budget: &'a Budget,
    /// How many defaults of variables enclose the text.
    pub(super) depth: usize,
}

/// Replaces variables by the specification's rules.
pub(super) fn substituted(
    text: &str,
    lookup: Lookup<'_>,
    budget: &Budget,
) -> Result<String, Problem> {
    let substitution = SubstitutionRules {
        lookup,
        unset: &|_| (),
        has_docker_syntax: false,
        budget,
        depth: 0,
    };
    substitution.of(text).map(|done| done.text)
}

impl SubstitutionRules<'_> {
    /// Replaces the variables of a text.
    pub(super) fn of(&self, text: &str) -> Result<SubstitutedText, Problem> {
        let mut out = String::new();
        let mut rest = text;
        let (mut open, mut ignored_mistakes) = (None, Vec::new());
        while let Some(at) = rest.find('$') {
            out.push_str(&rest[..at]);
            rest = &rest[at + 1..];
            if let Some(after) = rest.strip_prefix('$') {
                out.push('$');
                rest = after;
                continue;
            }
            if !self.has_docker_syntax && !rest.starts_with('{') && name_end(rest) == 0 {
                // `awk '{print $1}'`: the specification leaves it as it is.
                out.push('$');
                continue;
            }
            let (value, length) = self.variable(rest);
            rest = &rest[length..];
            match value {
                Err(problem @ Problem::Limit(_)) => return Err(problem),
                Err(problem) if !self.has_docker_syntax => return Err(problem),
                Err(problem) if ignored_mistakes.len() >= MAX_IGNORED_MISTAKES => {
                    return Err(problem);
                }
                Err(problem) => ignored_mistakes.extend(open.replace(problem)),
                Ok(value) => {
                    out.push_str(&value);
                    ignored_mistakes.extend(open.take());
                }
            }
        }
        out.push_str(rest);
        match open {
            Some(problem) => Err(problem),
            None => Ok(SubstitutedText {
                text: out,
                ignored_mistakes,
            }),
        }
    }

    /// The value of the variable at the beginning of a text, and the length of the reference.
    fn variable(&self, text: &str) -> (Result<String, Problem>, usize) {
        if let Some(inner) = text.strip_prefix('{') {
            let Some(end) = self.closing_brace(inner) else {
                return (Err(Problem::Invalid), 0);
            };
            return match self.braced(&inner[..end]) {
                Err(Problem::Invalid) => (Err(Problem::Invalid), 0),
                value => (value, end + 2),
            };
        }
        match name_end(text) {
            0 => (Err(Problem::Invalid), 0),
            end => (self.unbraced(&text[..end]), end),
        }
    }

    /// Finds the end of a `${`. A default may contain others.
    fn closing_brace(&self, text: &str) -> Option<usize> {
        if self.has_docker_syntax {
            return text.find('}');
        }
        let mut depth = 0usize;
        let bytes = text.as_bytes();
        for (at, byte) in bytes.iter().enumerate() {
            match byte {
                b'{' if at > 0 && bytes[at - 1] == b'$' => depth += 1,
                b'}' if depth == 0 => return Some(at),
                b'}' => depth -= 1,
                _ => {}
            }
        }
        None
    }

    fn value(&self, name: &str) -> Result<Option<String>, Problem> {
        let value = (self.lookup)(name);
        let spent = self.budget.spend(value.as_ref().map_or(0, String::len));
        spent.map_err(|error| Problem::Limit(error.message))?;
        Ok(value)
    }

    /// Replaces the variables of a default.
    fn nested(&self, text: &str) -> Result<String, Problem> {
        if self.depth >= MAX_NESTING {
            return Err(Problem::Limit(format!(
                "variables are nested more than {MAX_NESTING} levels deep"
            )));
        }
        let depth = self.depth + 1;
        Self { depth, ..*self }.of(text).map(|done| done.text)
    }

    /// A variable without a default.
    fn unbraced(&self, name: &str) -> Result<String, Problem> {
        Ok(self.value(name)?.unwrap_or_else(|| {
            (self.unset)(name);
            String::new()
        }))
    }

    fn braced(&self, inner: &str) -> Result<String, Problem> {
        let end = name_end(inner);
        if end == 0 {
            return Err(Problem::Invalid);
        }
        let (name, rest) = inner.split_at(end);
        if rest.is_empty() {
            return self.unbraced(name);
        }
        match self.has_docker_syntax {
            true => self.as_docker(inner, rest),
            false => self.as_specified(name, rest),
        }
    }

    /// Docker looks for the operators one after the other, wherever they appear: `${A?not-set}` has the default `set`.
    fn as_docker(&self, inner: &str, rest: &str) -> Result<String, Problem> {
        let mark = rest.strip_prefix(':').unwrap_or(rest);
        if !mark.starts_with(['-', '?']) {
            return Err(Problem::Invalid);
        }
        for mark in [":-", "-", ":?", "?"] {
            let Some((name, other)) = inner.split_once(mark) else {
                continue;
            };
            let value = self.value(name)?;
            let value = value.filter(|value| !mark.starts_with(':') || !value.is_empty());
            return match value {
                Some(value) => Ok(value),
                None if mark.ends_with('-') => Ok(other.to_owned()),
                None => Err(Problem::Required(name.to_owned(), other.to_owned())),
            };
        }
        Err(Problem::Invalid)
    }

    fn as_specified(&self, name: &str, rest: &str) -> Result<String, Problem> {
        let value = self.value(name)?;
        let filled = value.clone().filter(|value| !value.is_empty());
        let other = |text: &str| self.nested(text);
        let required = |message: &str| Problem::Required(name.to_owned(), message.to_owned());
        if let Some(default) = rest.strip_prefix(":-") {
            filled.map_or_else(|| other(default), Ok)
        } else if let Some(default) = rest.strip_prefix('-') {
            value.map_or_else(|| other(default), Ok)
        } else if let Some(message) = rest.strip_prefix(":?") {
            filled.ok_or_else(|| required(message))
        } else if let Some(message) = rest.strip_prefix('?') {
            value.ok_or_else(|| required(message))
        } else if let Some(instead) = rest.strip_prefix(":+") {
            filled.map_or_else(|| Ok(String::new()), |_| other(instead))
        } else if let Some(instead) = rest.strip_prefix('+') {
            value.map_or_else(|| Ok(String::new()), |_| other(instead))
        } else {
            Err(Problem::Invalid)
        }
    }
}

fn name_end(text: &str) -> usize {
    if !text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') {
        return 0;
    }
    text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')
        .unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(has_docker_syntax: bool, text: &str, expected: Result<&str, &str>) {
        let lookup = |name: &str| match name {
            "A" => Some("1".to_owned()),
            "EMPTY" => Some(String::new()),
            _ => None,
        };
        let substitution = SubstitutionRules {
            lookup: &lookup,
            unset: &|_| (),
            has_docker_syntax,
            budget: &Budget::default(),
            depth: 0,
        };
        let got = substitution.of(text).map(|done| done.text);
        let got = got.map_err(|problem| match problem {
            Problem::Limit(why) => why,
            Problem::Invalid => "invalid".to_owned(),
            Problem::Required(name, why) => format!("{name}: {why}"),
        });
        let expected = expected.map(str::to_owned).map_err(str::to_owned);
        assert_eq!(got, expected, "{text}");
    }

    #[test]
    fn variables_defaults_and_escapes() {
        for has_docker_syntax in [true, false] {
            let check = |text: &str, expected| check(has_docker_syntax, text, expected);
            check("$A-${A}-$$A", Ok("1-1-$A"));
            check("${B:-x}${EMPTY:-y}${EMPTY-z}${B-w}", Ok("xyw"));
            check("${B}${B:-}${B-}", Ok(""));
            check("${B:?gone}", Err("B: gone"));
            check("${EMPTY?gone}", Ok(""));
            for text in ["${1}", "${A", "${A:x}", "${A }", "${}", "$A ${"] {
                check(text, Err("invalid"));
            }
        }
    }

    #[test]
    fn the_specification_keeps_what_begins_no_variable() {
        for text in [
            "a $ string",
            "^REGEX$",
            "$",
            "$?",
            "$(date)",
            "s/$/x/",
            "$é",
        ] {
            check(false, text, Ok(text));
            check(true, text, Err("invalid"));
        }
        check(
            false,
            "awk '{print $1}' | grep $A",
            Ok("awk '{print $1}' | grep 1"),
        );
        check(false, "${B:-a$}", Ok("a$"));
        check(false, "${A:x} $A", Err("invalid"));
        check(true, "echo $? $A", Ok("echo ? 1"));
    }

    #[test]
    fn the_specification_has_more() {
        check(false, "${B:-${A}x}${A:+set}${B+set}", Ok("1xset"));
        check(false, "${B:?gone} $A", Err("B: gone"));
        check(true, "${A:+x}", Err("invalid"));
        check(true, "${B:-${A}}", Ok("${A}"));
    }

    #[test]
    fn docker_finds_marks_anywhere_and_minds_the_last_mistake() {
        check(true, "${B:?gone} ${A}", Ok(" 1"));
        check(true, "${B:?gone} $$", Err("B: gone"));
        check(true, "${A?not-set}", Ok("set"));
        check(true, "${B-x:-y}", Ok("y"));
        check(true, "${A?b?c}", Ok("1"));
        check(true, "$A${A", Err("invalid"));
    }
}
