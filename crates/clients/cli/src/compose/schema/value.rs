//! Whether a value has the shape that its key asks for.

use serde_json::Value;

use super::key_versions::{SectionRules, too_new_error};
use super::lists::{items, options, texts};
use super::{
    Any, Count, Duration, Entries, Flag, FlagOrMap, Integer, Key, Limits, List, ListOrNamed, Map,
    MapOrNull, Number, Octal, OneOf, Options, Pairs, Ratio, Shape, Text, TextOrAny, TextOrEntries,
    TextOrList, TextOrMap, TextOrNull, Texts, Tmpfs, check_map, must_be,
};
use crate::error::CliError;
use crate::grammar::parse_duration;
use crate::grammar::parse_with_days;

pub(super) fn check_value(
    value: &Value,
    at: &str,
    shape: Shape,
    rules: SectionRules<'_>,
) -> Result<(), CliError> {
    if !rules.is_compose {
        items(value, at, shape)?;
    }
    match fits(value, at, shape, rules)? {
        true => Ok(()),
        false => Err(must_be(at, expected_name(shape, rules))),
    }
}

/// Whether a value is of the right kind. What is wrong within it is an error of its own.
fn fits(value: &Value, at: &str, shape: Shape, rules: SectionRules<'_>) -> Result<bool, CliError> {
    Ok(match shape {
        Any => true,
        // An entry of `networks` can have a name only.
        _ if value.is_null() => rules.is_compose || matches!(shape, MapOrNull(_) | TextOrNull),
        Text | TextOrNull => value.is_string(),
        Duration => is_duration(value, at, rules)?,
        OneOf(words) => is_one_of(value, at, words)?,
        Flag => value.is_boolean(),
        Integer => value.is_i64() || value.is_u64(),
        Count | Octal if value.as_i64().is_some_and(|number| number < 0) => {
            return Err(match rules.is_compose {
                true => CliError::new(format!("{at} must be at least 0")),
                false => overflow(rules.place_in_entry(at), value),
            });
        }
        Count => value.is_u64(),
        Number | Octal => value.is_number() || value.is_string(),
        Ratio => {
            let is_number = |text: &str| text.parse::<f64>().is_ok();
            value.is_number() || value.as_str().is_some_and(is_number)
        }
        List => value.is_array(),
        Texts => value.is_array() && texts(value, at)?,
        TextOrList => value.is_string() || is_text_list(value, at, rules)?,
        TextOrAny => is_text_or_map(value, at, rules)?,
        Tmpfs => is_tmpfs(value, at)?,
        Options => options(value, at, rules)?,
        Pairs => are_pairs(value, at, rules)?,
        Limits => check_limits(value, at, rules).map(|()| true)?,
        FlagOrMap(_) if !value.is_object() => value.is_boolean(),
        MapOrNull(_) if !value.is_object() => false,
        TextOrMap(_) | TextOrEntries(_) if value.is_string() => true,
        Map(keys) | FlagOrMap(keys) | MapOrNull(keys) | TextOrMap(keys) => {
            check_map(value, at, keys, false, rules).map(|()| true)?
        }
        ListOrNamed(_) if value.is_array() => true,
        ListOrNamed(keys) => are_named_maps(value, at, keys, rules)?,
        Entries(keys) | TextOrEntries(keys) => are_entries(value, at, keys, rules)?,
    })
}

fn is_duration(value: &Value, at: &str, rules: SectionRules<'_>) -> Result<bool, CliError> {
    let parse = if rules.is_compose {
        parse_with_days
    } else {
        parse_duration
    };
    match value.as_str().map(parse) {
        Some(Err(_)) => Err(CliError::new(format!(
            "{at} Does not match format 'duration'"
        ))),
        parsed => Ok(parsed.is_some()),
    }
}

fn is_one_of(value: &Value, at: &str, words: &[&str]) -> Result<bool, CliError> {
    match value.as_str() {
        // Docker's message has the place twice.
        Some(text) if !words.contains(&text) => Err(CliError::new(format!(
            "{at} {at} must be one of the following: \"{}\"",
            words.join("\", \"")
        ))),
        text => Ok(text.is_some()),
    }
}

/// A list of texts; by the specification their kind is not looked at here.
fn is_text_list(value: &Value, at: &str, rules: SectionRules<'_>) -> Result<bool, CliError> {
    Ok(value.is_array() && (rules.is_compose || texts(value, at)?))
}

fn is_text_or_map(value: &Value, at: &str, rules: SectionRules<'_>) -> Result<bool, CliError> {
    let mut entries = value.as_object().into_iter().flatten();
    match entries.find_map(|(key, _)| Some((key, rules.newer_version(at, key)?))) {
        Some((key, since)) => Err(too_new_error(at, key, since)),
        None => Ok(value.is_string() || value.is_object()),
    }
}

fn is_tmpfs(value: &Value, at: &str) -> Result<bool, CliError> {
    match value["size"].as_i64() {
        Some(size) if size < 0 => Err(CliError::new(format!(
            "{at}.size Must be greater than or equal to 0"
        ))),
        _ => Ok(value.is_object()),
    }
}

/// A map of plain values, or a list of `key=value`.
fn are_pairs(value: &Value, at: &str, rules: SectionRules<'_>) -> Result<bool, CliError> {
    let is_bad = |value: &Value| value.is_boolean() || value.is_array() || value.is_object();
    // The specification takes flags too.
    if !rules.is_compose
        && let Some(map) = value.as_object()
        && let Some((key, _)) = map.iter().find(|(_, value)| is_bad(value))
    {
        return Err(CliError::new(format!(
            "{at}.{key} must be a string, number or null"
        )));
    }
    // `- A: b` is a map in a list.
    if rules.is_compose
        && let Some(list) = value.as_array()
        && let Some(number) = list.iter().position(|it| it.is_object() || it.is_array())
    {
        return Err(CliError::new(format!(
            "{at}.{number} must be a string: KEY=VALUE"
        )));
    }
    Ok(value.is_object() || is_text_list(value, at, rules)?)
}

/// Names with known keys each, or with nothing.
fn are_named_maps(
    value: &Value,
    at: &str,
    keys: &'static [Key],
    rules: SectionRules<'_>,
) -> Result<bool, CliError> {
    let Value::Object(entries) = value else {
        return Ok(false);
    };
    for (name, entry) in entries.iter().filter(|(_, entry)| !entry.is_null()) {
        check_map(entry, &format!("{at}.{name}"), keys, false, rules)?;
    }
    Ok(true)
}

/// A list of maps with known keys, or of texts.
fn are_entries(
    value: &Value,
    at: &str,
    keys: &'static [Key],
    rules: SectionRules<'_>,
) -> Result<bool, CliError> {
    let Value::Array(entries) = value else {
        return Ok(false);
    };
    for (number, entry) in entries.iter().enumerate() {
        if entry.is_object() {
            let at = format!("{at}.{number}");
            rules.may_be_long(&at)?;
            check_map(entry, &at, keys, false, rules)?;
        }
    }
    Ok(true)
}

/// What Docker says of a number that is too small, when it reads the values: the place below the entry
/// has the names of its own structures.
fn overflow(below: &str, value: &Value) -> CliError {
    let mut place = String::new();
    for part in below.split('.').filter(|part| !part.is_empty()) {
        if part.parse::<usize>().is_ok() {
            place.push_str(&format!("[{part}]"));
            continue;
        }
        if !place.is_empty() {
            place.push('.');
        }
        match part {
            "healthcheck" => place.push_str("HealthCheck"),
            part if part.contains('_') => place.push_str(part),
            part => {
                let mut letters = part.chars();
                place.extend(letters.next().into_iter().flat_map(char::to_uppercase));
                place.push_str(letters.as_str());
            }
        }
    }
    CliError::new(format!(
        "decoding failed due to the following error(s):\n\ncannot parse '{place}', {value} overflows uint"
    ))
}

/// `nofile: 1024`, or `nofile: {soft: 1024, hard: 2048}`.
fn check_limits(value: &Value, at: &str, rules: SectionRules<'_>) -> Result<(), CliError> {
    const KEYS: &[Key] = &[("hard", Integer), ("soft", Integer)];
    let Value::Object(limits) = value else {
        return Err(must_be(at, "mapping"));
    };
    for (name, limit) in limits {
        let at = format!("{at}.{name}");
        let missing = ["soft", "hard"]
            .into_iter()
            .find(|key| limit.get(key).is_none());
        match limit {
            Value::Object(_) if missing.is_some() && !rules.is_compose => {
                let missing = missing.unwrap_or_default();
                return Err(CliError::new(format!("{at} {missing} is required")));
            }
            Value::Object(_) => check_map(limit, &at, KEYS, false, rules)?,
            _ => check_value(limit, &at, Integer, rules)?,
        }
    }
    Ok(())
}

fn expected_name(shape: Shape, rules: SectionRules<'_>) -> &'static str {
    match shape {
        List | Texts | Entries(_) | ListOrNamed(_) if !rules.is_compose => "list",
        TextOrList | TextOrAny if !rules.is_compose => "string",
        Number | Octal if !rules.is_compose => "number or string",
        MapOrNull(_) => "mapping or null",
        TextOrNull => "string or null",
        Octal => "number",
        Texts => "array",
        Tmpfs => "mapping",
        TextOrAny => "string or mapping",
        Text | Duration | OneOf(_) => "string",
        Flag => "boolean",
        Integer | Count => "integer",
        Number | Ratio => "number",
        List | Entries(_) => "array",
        ListOrNamed(_) => "mapping or list",
        TextOrList | TextOrEntries(_) => "string or list",
        TextOrMap(_) => "string or mapping",
        FlagOrMap(_) => "boolean or mapping",
        Map(_) | Pairs | Options | Limits | Any => "mapping",
    }
}
