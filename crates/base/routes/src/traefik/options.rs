//! The options of one middleware.

use std::collections::{BTreeMap, BTreeSet};

use super::{boolean, duration_ms, list};

/// The keys of one middleware, each of which has to be supported.
pub(super) struct Options<'a> {
    pub keys: BTreeMap<&'a str, &'a str>,
    /// The configs and secrets of Traefik's service, by path.
    pub files: &'a BTreeMap<String, String>,
    pub read: BTreeSet<String>,
}

impl<'a> Options<'a> {
    pub fn text(&mut self, key: &str) -> Option<&'a str> {
        self.read.insert(key.to_owned());
        self.keys.get(key).copied()
    }

    pub fn list(&mut self, key: &str) -> Vec<String> {
        self.text(key).map(list).unwrap_or_default()
    }

    pub fn is_true(&mut self, key: &str) -> Result<bool, String> {
        let value = self.text(key).unwrap_or("false");
        boolean(value).ok_or_else(|| format!("{key}={value} is neither true nor false"))
    }

    pub fn number(&mut self, key: &str, default: u64) -> Result<u64, String> {
        let Some(value) = self.text(key) else {
            return Ok(default);
        };
        let number = value.trim().parse();
        number.map_err(|_| format!("{key}={value} is not a number"))
    }

    pub fn duration_ms(&mut self, key: &str, default: u64) -> Result<u64, String> {
        let Some(value) = self.text(key) else {
            return Ok(default);
        };
        duration_ms(value).ok_or_else(|| format!("{key}={value} is not a duration"))
    }

    /// All keys below one: `customrequestheaders.x-team`.
    pub fn below(&mut self, key: &str) -> Vec<(String, String)> {
        let prefix = format!("{key}.");
        let found = self.keys.iter().filter_map(|(name, value)| {
            let rest = name.strip_prefix(&prefix)?;
            Some((rest.to_owned(), (*value).to_owned()))
        });
        let found: Vec<_> = found.collect();
        let read = found.iter().map(|(name, _)| format!("{prefix}{name}"));
        self.read.extend(read);
        found
    }

    /// Keys that have no effect that a client could notice.
    pub fn ignore(&mut self, keys: &[&str]) {
        self.read.extend(keys.iter().map(|key| (*key).to_owned()));
    }
}
