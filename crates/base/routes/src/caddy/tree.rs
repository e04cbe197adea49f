//! The directives of a Caddyfile, as caddy-docker-proxy builds them from labels.

use std::collections::BTreeMap;

/// Deeper than any supported directive.
const MAX_DEPTH: usize = 6;

/// The label, and what is wrong with it.
pub(super) type LabelError = (String, String);

#[derive(Debug, Default)]
pub(super) struct Directive {
    pub label: String,
    /// Without the numbers that order and distinguish labels: `0_reverse_proxy`, `redir_1`.
    pub name: String,
    pub words: Vec<String>,
    /// By their number and key.
    children: BTreeMap<(u32, String), Directive>,
}

impl Directive {
    /// Adds a label below the root.
    pub fn insert(&mut self, label: &str, value: &str) {
        let mut node = self;
        let mut length = 0;
        for key in label.splitn(MAX_DEPTH, '.') {
            length += key.len() + 1;
            let (order, name) = key
                .split_once('_')
                .and_then(|(order, name)| Some((order.parse().ok()?, name)))
                .unwrap_or((u32::MAX, key));
            let name = name
                .rsplit_once('_')
                .filter(|(_, suffix)| suffix.parse::<u32>().is_ok())
                .map_or(name, |(name, _)| name);
            node = node
                .children
                .entry((order, key.to_owned()))
                .or_insert_with(|| Self {
                    label: label[..length - 1].to_owned(),
                    name: name.to_owned(),
                    ..Self::default()
                });
        }
        node.words = words(value);
    }

    pub fn children(&self) -> impl Iterator<Item = &Self> {
        self.children.values()
    }

    pub fn error(&self, text: impl Into<String>) -> LabelError {
        (self.label.clone(), text.into())
    }

    /// Refuses subdirectives.
    pub fn check_leaf(&self) -> Result<(), LabelError> {
        self.children()
            .next()
            .map_or(Ok(()), |it| Err(it.error("unsupported directive")))
    }
}

/// Splits at spaces, except within quotes and templates such as `{{upstreams 80}}`.
pub(super) fn words(value: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut rest = value.trim();
    while let Some(first) = rest.chars().next() {
        let (word, after) = match first {
            '"' | '`' => {
                let inner = &rest[1..];
                let end = inner
                    .match_indices(first)
                    .find(|(at, _)| first == '`' || !inner[..*at].ends_with('\\'));
                end.map_or((inner, ""), |(at, _)| (&inner[..at], &inner[at + 1..]))
            }
            _ if rest.starts_with("{{") => {
                rest.split_at(rest.find("}}").map_or(rest.len(), |end| end + 2))
            }
            _ => rest.split_once(char::is_whitespace).unwrap_or((rest, "")),
        };
        words.push(if first == '"' {
            word.replace("\\\"", "\"")
        } else {
            word.to_owned()
        });
        rest = after.trim_start();
    }
    words
}
