//! `key=value` lists: labels, environments, options.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::caller::{Lookup, read_file, variable};
use crate::error::CliError;

/// Key and value; the value is empty where there is no `=`.
pub fn split_pair(text: &str) -> (&str, &str) {
    text.split_once('=').unwrap_or((text, ""))
}

/// Later values replace earlier ones.
pub fn pairs_to_object<'a>(pairs: impl IntoIterator<Item = &'a String>) -> Map<String, Value> {
    let sorted: BTreeMap<_, _> = pairs.into_iter().map(|pair| split_pair(pair)).collect();
    sorted
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.into()))
        .collect()
}

/// Labels, with those of files first.
pub fn labels(files: &[String], given: &[String]) -> Result<Map<String, Value>, CliError> {
    let mut all = Vec::new();
    for file in files {
        // A name without a value is not a label.
        let lines = file_lines(file, &variable)?;
        all.extend(lines.into_iter().filter(|line| line.contains('=')));
    }
    all.extend(given.iter().cloned());
    if let Some(bad) = all
        .iter()
        .find(|label| label.is_empty() || label.starts_with('='))
    {
        let why = format!("invalid label '{bad}': empty name");
        return Err(CliError::bad_flag(bad, "-l, --label", why));
    }
    Ok(pairs_to_object(&all))
}

/// The environment of a container: the variables of files, then those of flags, with duplicates. A name
/// without a value gets the caller's.
pub fn whole_environment(files: &[String], given: &[String]) -> Result<Vec<String>, CliError> {
    if let Some(bad) = given
        .iter()
        .find(|entry| entry.is_empty() || entry.starts_with('='))
    {
        return Err(CliError::bad_flag(
            bad,
            "-e, --env",
            format!("invalid environment variable: {bad}"),
        ));
    }
    let mut all = Vec::new();
    for file in files {
        all.extend(file_variables(file, &variable)?);
    }
    all.extend(given.iter().cloned());
    let with_value = |entry: String| match variable(&entry) {
        Some(value) if !entry.contains('=') => format!("{entry}={value}"),
        _ => entry,
    };
    Ok(all.into_iter().map(with_value).collect())
}

/// The environment of a service: like [`whole_environment`], but without duplicates. The last value wins, at
/// the place of the first.
pub fn environment(files: &[String], given: &[String]) -> Result<Vec<String>, CliError> {
    let mut all = Vec::new();
    for file in files {
        all.extend(file_variables(file, &variable)?);
    }
    all.extend(given.iter().cloned());
    let mut names: Vec<String> = Vec::new();
    let mut values: BTreeMap<String, String> = BTreeMap::new();
    for entry in all {
        let full = match entry.split_once('=') {
            Some(("", _)) => {
                return Err(CliError::new(format!(
                    "invalid environment variable: {entry}"
                )));
            }
            Some(_) => entry,
            None if entry.is_empty() => {
                return Err(CliError::new("invalid environment variable: "));
            }
            None => match variable(&entry) {
                Some(value) => format!("{entry}={value}"),
                None => entry,
            },
        };
        let name = split_pair(&full).0.to_owned();
        if values.insert(name.clone(), full).is_none() {
            names.push(name);
        }
    }
    Ok(names
        .iter()
        .filter_map(|name| values.remove(name))
        .collect())
}

/// The variables of a file, as `name=value`. A name without a value gets the one of `lookup`.
pub fn file_variables(file: &str, lookup: Lookup<'_>) -> Result<Vec<String>, CliError> {
    let with_value = |line: String| match lookup(&line) {
        Some(value) if !line.contains('=') => format!("{line}={value}"),
        _ => line,
    };
    Ok(file_lines(file, lookup)?
        .into_iter()
        .map(with_value)
        .collect())
}

/// A file's lines, without comments.
fn file_lines(file: &str, lookup: Lookup<'_>) -> Result<Vec<String>, CliError> {
    let bytes = read_file(file).map_err(|error| {
        CliError::new(format!("open {file}: {}", crate::error::io_text(&error)))
    })?;
    let bad = |why: String| CliError::new(format!("invalid env file ({file}): {why}"));
    let mut all = Vec::new();
    for (number, line) in bytes.split(|byte| *byte == b'\n').enumerate() {
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let line = std::str::from_utf8(line).map_err(|_| {
            let bytes: Vec<String> = line.iter().map(u8::to_string).collect();
            let (number, bytes) = (number + 1, bytes.join(" "));
            bad(format!("invalid utf8 bytes at line {number}: [{bytes}]"))
        })?;
        let mark = if number == 0 { "\u{feff}" } else { "" };
        let line = line.strip_prefix(mark).unwrap_or(line).trim_start();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (name, _) = split_pair(line);
        if name.contains(|c: char| c.is_ascii_whitespace()) {
            return Err(bad(format!("variable '{name}' contains whitespaces")));
        }
        if name.is_empty() {
            return Err(bad(format!("no variable name on line '{line}'")));
        }
        // A name without a value is left out if the caller has none either.
        if line.contains('=') || lookup(line).is_some() {
            all.push(line.to_owned());
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_of_a_name_wins_at_the_place_of_the_first() {
        let given = ["A=1", "B=2", "A=3", "E="].map(str::to_owned);
        assert_eq!(environment(&[], &given).unwrap(), ["A=3", "B=2", "E="]);
        assert!(environment(&[], &["=x".to_owned()]).is_err());
    }
}
