//! Which keys a stack file may have, and what kind of values.

use serde_json::Value;
use skep_objects::encoding;
use skep_objects::similar_word::nearest;

pub(super) use self::key_versions::minor;
use self::key_versions::{SectionRules, too_new_error};
use self::value::check_value;
use super::dialect::Dialect;
use crate::error::CliError;

mod compose;
mod docker;
mod key_versions;
pub(super) mod keys;
mod lists;
mod parts;
#[cfg(test)]
mod tests;
mod value;

/// A key and what its value may be.
type Key = (&'static str, Shape);

/// The kind of value that a key can have.
#[derive(Clone, Copy)]
enum Shape {
    /// Checked when it is converted.
    Any,
    Text,
    Flag,
    Integer,
    /// A whole number from 0.
    Count,
    /// A number or a text that holds one.
    Number,
    /// A number, or a text that is one.
    Ratio,
    OneOf(&'static [&'static str]),
    /// A text such as `1m30s`.
    Duration,
    /// Permissions: a number from 0, or a text that holds one.
    Octal,
    /// Texts or numbers.
    List,
    Texts,
    /// A text or nothing.
    TextOrNull,
    /// A text or any keys.
    TextOrAny,
    /// Options of a tmpfs mount.
    Tmpfs,
    /// Known keys or nothing.
    MapOrNull(&'static [(&'static str, Shape)]),
    /// A map or a list of `key=value`.
    Pairs,
    /// A map whose keys are the user's.
    Options,
    /// Limits by name: a number, or a soft and a hard one.
    Limits,
    /// A flag, or known keys.
    FlagOrMap(&'static [(&'static str, Shape)]),
    TextOrList,
    /// Known keys.
    Map(&'static [(&'static str, Shape)]),
    /// A list of maps with known keys, or of texts.
    Entries(&'static [(&'static str, Shape)]),
    /// Like `Entries`, or a single text.
    TextOrEntries(&'static [(&'static str, Shape)]),
    /// A text, or known keys.
    TextOrMap(&'static [(&'static str, Shape)]),
    /// A list of names, or a map of names with known keys.
    ListOrNamed(&'static [(&'static str, Shape)]),
}

use Shape::{
    Any, Count, Duration, Entries, Flag, FlagOrMap, Integer, Limits, List, ListOrNamed, Map,
    MapOrNull, Number, Octal, OneOf, Options, Pairs, Ratio, Text, TextOrAny, TextOrEntries,
    TextOrList, TextOrMap, TextOrNull, Texts, Tmpfs,
};

/// Checks a whole file.
pub(super) fn check(file: &Value, dialect: Dialect) -> Result<(), CliError> {
    let (sections, others): ([(&str, &'static [Key]); 5], &[&str]) = match dialect {
        Dialect::Docker { .. } => (docker::SECTIONS, &["version"]),
        Dialect::Compose => (compose::SECTIONS, &["version", "name", "include", "models"]),
    };
    let is_compose = dialect == Dialect::Compose;
    let minor = match dialect {
        Dialect::Docker { .. } => minor(file)?,
        Dialect::Compose => u32::MAX,
    };
    let Value::Object(top) = file else {
        return Err(CliError::new("top-level object must be a mapping"));
    };
    // Mistakes within a section are more specific, so they are reported first.
    let mut newer = None;
    for (section, content) in top {
        let since = key_versions::section_since(section);
        if since > minor {
            newer.get_or_insert_with(|| too_new_error("(root)", section, since));
            continue;
        }
        let Some((_, keys)) = sections.iter().find(|(name, _)| name == section) else {
            if others.contains(&section.as_str()) || section.starts_with("x-") {
                continue;
            }
            let known = sections.iter().map(|(name, _)| *name);
            let known = known.filter(|name| key_versions::section_since(name) <= minor);
            return Err(unknown(
                "(root)",
                section,
                known.chain(others.iter().copied()),
            ));
        };
        match content {
            Value::Object(entries) => check_entries(section, entries, keys, dialect, minor)?,
            Value::Null if is_compose => {}
            _ => return Err(CliError::new(format!("{section} must be a mapping"))),
        }
    }
    newer.map_or(Ok(()), Err)
}

fn check_entries(
    section: &str,
    entries: &serde_json::Map<String, Value>,
    keys: &'static [Key],
    dialect: Dialect,
    minor: u32,
) -> Result<(), CliError> {
    let is_compose = dialect == Dialect::Compose;
    let may_be_null = matches!(section, "networks" | "volumes");
    for (name, entry) in entries {
        let at = format!("{section}.{name}");
        match entry {
            Value::Null if is_compose && section != "services" => {}
            Value::Null if may_be_null => {}
            // This is Docker's message.
            other if may_be_null && !is_compose && !other.is_object() => {
                return Err(must_be(&at, "mapping or null"));
            }
            _ => {
                let rules = SectionRules {
                    is_compose,
                    minor,
                    section,
                    entry_length: at.len(),
                };
                check_map(entry, &at, keys, true, rules)
                    .map_err(|error| with_dialect_hint(error, dialect))?;
            }
        }
    }
    Ok(())
}

fn check_map(
    value: &Value,
    at: &str,
    keys: &'static [Key],
    extensions: bool,
    rules: SectionRules<'_>,
) -> Result<(), CliError> {
    let Value::Object(map) = value else {
        return Err(must_be(at, "mapping"));
    };
    // The most specific mistake is reported, so values are checked first.
    for (key, value) in map {
        if rules.newer_version(at, key).is_some() {
            continue;
        }
        if let Some((_, shape)) = keys.iter().find(|(name, _)| name == key) {
            check_value(value, &format!("{at}.{key}"), *shape, rules)?;
        }
    }
    let is_unknown = |key: &&String| {
        rules.newer_version(at, key).is_some()
            || !is_known(keys, key) && !((extensions || rules.is_compose) && key.starts_with("x-"))
    };
    match map.keys().find(is_unknown) {
        Some(key) => Err(match rules.newer_version(at, key) {
            Some(since) => too_new_error(at, key, since),
            None => {
                let known = keys.iter().map(|(name, _)| *name);
                unknown(
                    at,
                    key,
                    known.filter(|key| rules.newer_version(at, key).is_none()),
                )
            }
        }),
        None => Ok(()),
    }
}

fn is_known(keys: &[Key], key: &str) -> bool {
    keys.iter().any(|(name, _)| *name == key)
}

/// A key of the Compose Specification in a file of version 3 gets a hint.
fn with_dialect_hint(mut error: CliError, dialect: Dialect) -> CliError {
    let key = error
        .message
        .split_once(" Additional property ")
        .and_then(|(_, rest)| rest.split_once(" is not allowed"))
        .map_or("", |(key, _)| key);
    let is_compose = compose::SECTIONS[0].1.iter().any(|(name, _)| *name == key);
    if dialect != Dialect::Compose && is_compose && !error.message.contains('\n') {
        error.message.push_str(&format!(
            "\n(\"{key}\" belongs to the Compose Specification: leave out \"version\", or use --dialect compose)"
        ));
    }
    error
}

fn must_be(at: &str, what: &str) -> CliError {
    CliError::new(format!("{at} must be a {what}"))
}

fn unknown<'a>(at: &str, key: &str, known: impl IntoIterator<Item = &'a str>) -> CliError {
    let hint = nearest(key, known)
        .map(|near| format!("\nDid you mean \"{near}\"?"))
        .unwrap_or_default();
    let odd = key.chars().find_map(encoding::odd_space);
    let odd = odd.map_or(String::new(), |name| format!("\n(it contains {name})"));
    CliError::new(format!(
        "{at} Additional property {key} is not allowed{hint}{odd}"
    ))
}
