//! Regular expressions with Go's syntax, which labels for Traefik and Caddy assume.

use std::borrow::Cow;

use regex::bytes::{Regex, RegexBuilder};

/// Unlike in Rust, `\d` and `\w` are ASCII, `[` and `&&` have no meaning in a class, and a brace that repeats
/// nothing is a brace.
#[derive(Clone, Debug)]
pub struct Pattern(Regex);

impl Pattern {
    pub fn new(pattern: &str) -> Result<Self, PatternError> {
        let translated = translate(pattern);
        let build = |unicode: bool| {
            RegexBuilder::new(&translated)
                .unicode(unicode)
                .size_limit(1 << 20)
                .build()
        };
        // A long repetition may fit the size limit only as one of bytes.
        let built = build(true).or_else(|_| build(false));
        built.map(Self).map_err(|source| PatternError {
            pattern: pattern.to_owned(),
            source,
        })
    }

    #[must_use]
    pub fn matches(&self, text: &str) -> bool {
        self.0.is_match(text.as_bytes())
    }

    /// The text with each match replaced; nothing if there is none.
    #[must_use]
    pub fn replace(&self, text: &str, replacement: &str) -> Option<String> {
        let replaced = self.0.replace_all(text.as_bytes(), replacement.as_bytes());
        match replaced {
            Cow::Borrowed(_) => None,
            Cow::Owned(bytes) => String::from_utf8(bytes).ok(),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("invalid regular expression {pattern:?}")]
pub struct PatternError {
    pattern: String,
    source: regex::Error,
}

/// Go's notation in Rust's.
fn translate(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len() + 8);
    let mut rest = pattern;
    let mut class: Option<usize> = None; // where its first member may stand
    while let Some(char) = rest.chars().next() {
        let after = &rest[char.len_utf8()..];
        if let Some(quoted) = rest.strip_prefix(r"\Q") {
            let end = quoted.find(r"\E").unwrap_or(quoted.len());
            out.push_str(&regex::escape(&quoted[..end]));
            rest = quoted[end..].strip_prefix(r"\E").unwrap_or("");
            continue;
        }
        if char == '\\' {
            let escaped = after.chars().next().map_or(0, char::len_utf8);
            out.push_str(ascii_only(&rest[..1 + escaped]));
            rest = &after[escaped..];
            continue;
        }
        match (class, char) {
            (None, '[') => {
                out.push('[');
                rest = after;
                if let Some(negated) = rest.strip_prefix('^') {
                    out.push('^');
                    rest = negated;
                }
                class = Some(out.len());
                continue;
            }
            (None, '{') if !repeats(after) => out.push_str(r"\{"),
            (Some(first), ']') if first == out.len() => out.push_str(r"\]"),
            (Some(_), ']') => {
                class = None;
                out.push(']');
            }
            (Some(_), '[') if after.starts_with(':') => {
                let end = after.find(":]").map_or(0, |end| end + 2);
                out.push_str(&rest[..1 + end]);
                rest = &after[end..];
                continue;
            }
            (Some(_), '[' | '&' | '~') => {
                out.push('\\');
                out.push(char);
            }
            _ => out.push(char),
        }
        rest = after;
    }
    out
}

fn ascii_only(escape: &str) -> &str {
    match escape {
        r"\d" => "[0-9]",
        r"\D" => "[^0-9]",
        r"\w" => "[[:word:]]",
        r"\W" => "[[:^word:]]",
        r"\s" => r"[\t\n\f\r ]",
        r"\S" => r"[^\t\n\f\r ]",
        r"\b" => r"(?-u:\b)",
        r"\B" => r"(?-u:\B)",
        other => other,
    }
}

/// Whether a brace begins `{2}`, `{2,}` or `{2,5}`.
fn repeats(after: &str) -> bool {
    let Some((counts, _)) = after.split_once('}') else {
        return false;
    };
    let (least, most) = counts.split_once(',').unwrap_or((counts, ""));
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    !least.is_empty() && is_number(least) && is_number(most)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(pattern: &str, fits: &[&str], fails: &[&str]) {
        let pattern = Pattern::new(pattern).unwrap();
        for text in fits {
            assert!(pattern.matches(text), "{pattern:?} {text}");
        }
        for text in fails {
            assert!(!pattern.matches(text), "{pattern:?} {text}");
        }
    }

    #[test]
    fn expressions_mean_what_they_mean_in_go() {
        check(r"^\d+$", &["12"], &["١٢", "a"]);
        check("(?i)^bü.$", &["BÜß"], &["büab"]);
        check(r"^[\w-]+\b\W[^\d\s]$", &["a-böß"], &["öbö!", "aö1"]);
        check(r"^[\w-.]+$", &["a-b.c"], &["a/"]);
        check("^[[a]+$", &["[a"], &["b"]);
        check("^[a&&b]+$", &["a&b"], &["c"]);
        check("^[]a]+$", &["]a"], &["b"]);
        check("^[^]a]+$", &["bc"], &["]"]);
        check("^[[:alpha:]-]+$", &["ab-c"], &["1"]);
        check("^{x}$", &["{x}"], &["x"]);
        check("^a{2}$", &["aa"], &["a"]);
        check("^a{2,}b{1,2}$", &["aaabb"], &["ab"]);
        check(r"^\Qa.b\E.$", &["a.bc"], &["axbc"]);
        check(r"^\pL+$", &["äß"], &["1"]);
        check(
            r"^(www|api)\.example\.com$",
            &["api.example.com"],
            &["x.example.com"],
        );
    }

    #[test]
    fn groups_are_replaced_by_number_and_name() {
        let pattern = Pattern::new("^http://(?P<host>[^/]+)/(.*)").unwrap();
        let replaced = pattern.replace("http://a/b", "https://${host}/x/${2}");
        assert_eq!(replaced.as_deref(), Some("https://a/x/b"));
        assert_eq!(pattern.replace("ftp://a", "x"), None);
    }

    #[test]
    fn a_wrong_expression_is_refused() {
        assert!(Pattern::new("(").is_err());
        assert!(Pattern::new("((a{1000}){1000}){1000}").is_err());
    }
}
