//! The flags and arguments that the user gave.

use std::collections::BTreeMap;

use skep_objects::go_bool;

use super::{parse_bytes, parse_cpus, parse_duration};

#[derive(Debug, Clone, Default)]
pub struct Matches {
    pub(super) values: BTreeMap<&'static str, Vec<String>>,
    pub(super) defaults: BTreeMap<&'static str, &'static str>,
    pub(super) args: Vec<String>,
    /// The command's path, also if the user typed an alias.
    pub command: String,
    /// Given flags that are deprecated, with their replacements.
    pub(super) replaced: Vec<(&'static str, &'static str)>,
}

impl Matches {
    pub fn args(&self) -> &[String] {
        &self.args
    }

    /// An argument by its number, from 0. Empty if there is none.
    pub fn arg(&self, number: usize) -> &str {
        self.args.get(number).map_or("", String::as_str)
    }

    /// Whether the user gave the flag.
    pub fn given(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// Given flags that are deprecated, with their replacements.
    pub(crate) fn replaced(&self) -> &[(&'static str, &'static str)] {
        &self.replaced
    }

    /// Names of the flags that the user gave.
    pub fn given_flags(&self) -> impl Iterator<Item = &str> {
        self.values.keys().copied()
    }

    /// The flag's last value, or its default. Empty if there is neither.
    pub fn text(&self, name: &str) -> &str {
        self.values
            .get(name)
            .and_then(|values| values.last().map(String::as_str))
            .or_else(|| self.defaults.get(name).copied())
            .unwrap_or_default()
    }

    /// The flag's last value, without the default.
    pub fn given_text(&self, name: &str) -> Option<&str> {
        self.values
            .get(name)
            .and_then(|values| values.last())
            .map(String::as_str)
    }

    pub fn list(&self, name: &str) -> &[String] {
        self.values.get(name).map_or(&[], Vec::as_slice)
    }

    pub fn flag(&self, name: &str) -> bool {
        go_bool::parse(self.text(name)) == Some(true)
    }

    pub fn number(&self, name: &str) -> Option<i64> {
        self.given_text(name)?.parse().ok()
    }

    pub fn count(&self, name: &str) -> Option<u64> {
        self.given_text(name)?.parse().ok()
    }

    pub fn fraction(&self, name: &str) -> Option<f64> {
        self.given_text(name)?.parse().ok()
    }

    /// In nanoseconds.
    pub fn duration(&self, name: &str) -> Option<i64> {
        parse_duration(self.given_text(name)?).ok()
    }

    pub fn bytes(&self, name: &str) -> Option<i64> {
        parse_bytes(self.given_text(name)?).ok()
    }

    /// In billionths of a CPU.
    pub fn cpus(&self, name: &str) -> Option<i64> {
        parse_cpus(self.given_text(name)?).ok()
    }
}
