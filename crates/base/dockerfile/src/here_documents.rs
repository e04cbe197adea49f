//! Here-documents: `<<NAME`, `<<-NAME`, `<<"NAME"`.

use crate::expansion::Expander;
use crate::variables::words;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HereDocument {
    /// The delimiter, which is also the file's name in `COPY`.
    pub name: String,
    pub text: String,
    /// Whether variables in it are replaced: they are unless its name has quotes.
    pub expands: bool,
    /// Whether tabs at the beginning of lines are removed (`<<-`).
    pub strips_tabs: bool,
}

/// The documents that a line begins, still empty.
pub(crate) fn documents_of(line: &str, escape: char) -> Vec<HereDocument> {
    let mut remaining = line.trim_start();
    loop {
        let (word, after) = remaining
            .split_once(char::is_whitespace)
            .unwrap_or((remaining, ""));
        match word.to_ascii_uppercase().as_str() {
            "ONBUILD" => remaining = after.trim_start(),
            "RUN" | "COPY" | "ADD" if !after.trim_start().starts_with('[') => {
                let words = words(after, escape);
                return words
                    .iter()
                    .filter_map(|word| HereDocument::parse(word))
                    .collect();
            }
            _ => return Vec::new(),
        }
    }
}

impl HereDocument {
    /// The here-document that a word opens. A file descriptor may precede `<<`.
    #[must_use]
    pub fn parse(word: &str) -> Option<Self> {
        let operator = word.trim_start_matches(|letter: char| letter.is_ascii_digit());
        let written = operator.strip_prefix("<<")?;
        let (written, strips_tabs) = match written.strip_prefix('-') {
            Some(written) => (written, true),
            None => (written, false),
        };
        if written.is_empty() || written.contains('<') {
            return None;
        }
        let name = Expander::new(&[]).expand(written).ok()?;
        let is_word = !name.is_empty() && !name.contains(char::is_whitespace);
        is_word.then(|| Self {
            expands: name == written,
            name,
            strips_tabs,
            text: String::new(),
        })
    }

    /// Adds a line. Returns whether it was the delimiter.
    pub(crate) fn push_line(&mut self, line: &str) -> bool {
        let end = line.trim_end_matches(['\n', '\r']);
        let end = match self.strips_tabs {
            true => end.trim_start_matches('\t'),
            false => end,
        };
        if end == self.name {
            return true;
        }
        self.text += line;
        false
    }

    /// The text without the tabs that are removed.
    #[must_use]
    pub fn content(&self) -> String {
        if !self.strips_tabs {
            return self.text.clone();
        }
        let lines = self.text.split_inclusive('\n');
        lines.map(|line| line.trim_start_matches('\t')).collect()
    }

    /// Its first line, for the step's name.
    #[must_use]
    pub fn summary(&self) -> String {
        let mut lines = self.text.trim().lines();
        let first = lines.next().unwrap_or_default();
        match lines.next() {
            Some(_) => format!("{first}..."),
            None => first.to_owned(),
        }
    }
}
