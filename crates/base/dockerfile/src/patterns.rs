//! The patterns of `.dockerignore` and of `COPY --exclude`, as Docker's clients and BuildKit match them: `*` and `?`
//! stay within a name, `**` crosses folders, `!` makes an exception, and the last pattern that matches counts. What
//! matches a folder matches all that is in it.

use skep_objects::go_pattern::GoPattern;

/// Patterns, in order.
#[derive(Debug, Clone, Default)]
pub struct Patterns(Vec<Pattern>);

/// Which patterns matched a folder, and so match what is in it.
#[derive(Debug, Clone, Default)]
pub struct FolderMatches(Vec<bool>);

#[derive(Debug, Clone)]
struct Pattern {
    is_exception: bool,
    /// The text up to the first wildcard.
    prefix: String,
    /// None if the pattern has no wildcard.
    whole: Option<GoPattern>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PatternError(String);

/// The patterns of a `.dockerignore`, as the daemon sends them to its client: here a slash at the beginning means
/// the context.
#[must_use]
pub fn read_ignore_file(text: &str) -> Vec<String> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let lines = lines.map(str::trim).filter(|line| !line.is_empty());
    let pattern = |line: &str| {
        let (sign, path) = match line.strip_prefix('!') {
            Some(path) => ("!", path.trim()),
            None => ("", line),
        };
        if path.is_empty() {
            return sign.to_owned();
        }
        let path = clean(path);
        let inside = path.strip_prefix('/').filter(|inside| !inside.is_empty());
        format!("{sign}{}", inside.unwrap_or(&path))
    };
    lines.map(pattern).collect()
}

impl Patterns {
    /// Parses patterns, ignoring empty ones.
    ///
    /// # Errors
    /// An unclosed character class, a trailing backslash, or a lone `!`.
    pub fn parse<S: AsRef<str>>(patterns: &[S]) -> Result<Self, PatternError> {
        let texts = patterns.iter().map(|text| text.as_ref().trim());
        let texts = texts.filter(|text| !text.is_empty());
        texts
            .map(Pattern::parse)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// Adds a literal path; none of its characters is a wildcard.
    pub fn push_path(&mut self, path: &str) {
        self.0.push(Pattern {
            is_exception: false,
            prefix: path.to_owned(),
            whole: None,
        });
    }

    pub fn extend(&mut self, others: Self) {
        self.0.extend(others.0);
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether `path` matches, given the result `parent` for its folder.
    #[must_use]
    pub fn matches(&self, path: &str, parent: &FolderMatches) -> (bool, FolderMatches) {
        let mut all = Vec::with_capacity(self.0.len());
        let mut is_matched = false;
        for (index, pattern) in self.0.iter().enumerate() {
            let is_inherited = parent.0.get(index).copied().unwrap_or_default();
            // A pattern that would change nothing is not looked at, and so not inherited either.
            let matters = pattern.is_exception == is_matched;
            let matches = is_inherited || matters && pattern.matches(path);
            all.push(matches);
            if matches {
                is_matched = !pattern.is_exception;
            }
        }
        (is_matched, FolderMatches(all))
    }

    /// Whether `path` matches, without earlier results for its ancestors.
    #[must_use]
    pub fn matches_path(&self, path: &str) -> bool {
        let ends = path.match_indices('/').map(|(end, _)| end);
        let (mut is_matched, mut parent) = (false, FolderMatches::default());
        for end in ends.chain([path.len()]) {
            (is_matched, parent) = self.matches(&path[..end], &parent);
        }
        is_matched
    }

    /// Whether something in `folder` could match a pattern, or with `exceptions` an exception.
    #[must_use]
    pub fn may_match_in(&self, folder: &str, exceptions: bool) -> bool {
        let mut candidates = self.0.iter();
        candidates.any(|pattern| pattern.is_exception == exceptions && pattern.may_match_in(folder))
    }
}

impl Pattern {
    fn parse(text: &str) -> Result<Self, PatternError> {
        // Docker uses this order: `!a/../b` is not an exception.
        let cleaned = clean(text);
        let (is_exception, path) = match cleaned.strip_prefix('!') {
            Some("") => {
                let why = "illegal exclusion pattern: \"!\"".to_owned();
                return Err(PatternError(why));
            }
            Some(path) => (true, path),
            None => (false, cleaned.as_str()),
        };
        let prefix = path.split(['*', '?', '[', '\\']).next().unwrap_or_default();
        let whole = match prefix.len() == path.len() {
            true => None,
            false => {
                let wrong = || PatternError(format!("syntax error in pattern {text:?}"));
                Some(GoPattern::parse_with_folders(path).ok_or_else(wrong)?)
            }
        };
        Ok(Self {
            is_exception,
            prefix: prefix.to_owned(),
            whole,
        })
    }

    fn matches(&self, path: &str) -> bool {
        match &self.whole {
            None => self.prefix == path,
            Some(whole) => path.starts_with(&self.prefix) && whole.matches(path),
        }
    }

    fn may_match_in(&self, folder: &str) -> bool {
        match &self.whole {
            None => {
                let inside = self.prefix.strip_prefix(folder);
                inside.is_some_and(|inside| folder.is_empty() || inside.starts_with('/'))
            }
            Some(whole) => whole.may_match_in(folder),
        }
    }
}

/// A path as Go cleans it: without double slashes, dots and a slash at its end.
fn clean(path: &str) -> String {
    let is_absolute = path.starts_with('/');
    let mut names: Vec<&str> = Vec::new();
    for name in path.split('/') {
        match name {
            "" | "." => {}
            ".." if names.last().is_some_and(|last| *last != "..") => drop(names.pop()),
            ".." if is_absolute => {}
            name => names.push(name),
        }
    }
    match (is_absolute, names.is_empty()) {
        (true, _) => format!("/{}", names.join("/")),
        // The folder itself, which no name in it matches.
        (false, true) => ".".to_owned(),
        (false, false) => names.join("/"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The context, and each pattern with what it leaves out.
    fn dockers_cases() -> (Vec<&'static str>, Vec<(&'static str, Vec<&'static str>)>) {
        let (_, cases) = include_str!("../tests/patterns.txt")
            .split_once("\n\n")
            .expect("a heading");
        let (context, cases) = cases.split_once("\n\n").expect("a context");
        let paths = |list: &'static str| list.split(" | ").filter(|path| !path.is_empty());
        let case = |line: &'static str| {
            let (pattern, excluded) = line.split_once(" =>").expect("a pattern");
            let excluded = excluded.strip_prefix(' ').unwrap_or_default();
            (pattern, paths(excluded).collect())
        };
        (paths(context).collect(), cases.lines().map(case).collect())
    }

    #[track_caller]
    fn check(patterns: &[&str], expect: &[&str]) {
        let parsed = Patterns::parse(patterns).expect("patterns");
        let (context, _) = dockers_cases();
        let found = context.into_iter().filter(|path| parsed.matches_path(path));
        assert_eq!(found.collect::<Vec<_>>(), expect, "{patterns:?}");
    }

    #[test]
    fn patterns_match_as_dockers_do() {
        for (pattern, expect) in dockers_cases().1 {
            check(&[pattern], &expect);
        }
    }

    #[test]
    fn the_last_pattern_that_matches_counts() {
        check(&["a", "!a/x"], &["a", "a/b", "a/c", "a/x.md", "a/xb"]);
        check(
            &["a/*", "!a/x", "**/b"],
            &["a/b", "a/c", "a/x.md", "a/x/b", "a/x/y/b", "a/xb"],
        );
        check(&["b.c", "!b*"], &[]);
        check(&["ab", "!a/../b.c"], &["ab", "b.c"]);
        check(&["ab", "!./ab"], &["ab"]);
    }

    #[test]
    fn lines_of_an_ignore_file_begin_at_the_context() {
        let text = "\u{feff}# no\r\n\r\n/node_modules/\r\n*.md\r\n! /README.md\r\n ./a/../b \n.\n/../c\n../d\n!\n/\n";
        let patterns = read_ignore_file(text);
        let expect = [
            "node_modules",
            "*.md",
            "!README.md",
            "b",
            ".",
            "c",
            "../d",
            "!",
            "/",
        ];
        assert_eq!(patterns, expect);
    }

    #[test]
    fn a_wrong_pattern_is_named() {
        let why = |pattern| Patterns::parse(&[pattern]).unwrap_err().to_string();
        assert_eq!(why("!"), "illegal exclusion pattern: \"!\"");
        for wrong in ["[a", "a[]]c", "a[-]c", "a\\"] {
            assert_eq!(why(wrong), format!("syntax error in pattern {wrong:?}"));
        }
    }

    #[test]
    fn folders_without_a_possible_match_are_known() {
        let patterns = Patterns::parse(&["*", "!a/b/c", "!d/*.rs"]).expect("patterns");
        let check = |folder, expected| {
            assert_eq!(patterns.may_match_in(folder, true), expected, "{folder}");
        };
        check("a", true);
        check("a/b", true);
        check("a/x", false);
        check("ab", false);
        check("d", true);
        check("d/e", false);
        check("x", false);
    }
}
