//! Converts `env_file` and `environment` of a service.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value};

use crate::caller::{self, Lookup};
use crate::compose::dotenv::{self, Variables};
use crate::compose::limits::Budget;
use crate::compose::long_forms::scalar_text;
use crate::error::CliError;
use crate::opts::{environment, file_variables};

/// `environment` overrides `env_file`. The result is sorted, so that deploying again gives the same spec.
pub(super) fn environment_of(
    service: &Value,
    variables: &Variables,
) -> Result<Vec<String>, CliError> {
    let none = Map::new();
    let own = service["environment"].as_object().unwrap_or(&none);
    let lookup = |name: &str| {
        let own = own.get(name).filter(|value| !value.is_null());
        variables.get(name).or_else(|| own.map(scalar_text))
    };
    let mut all = Vec::new();
    for file in service["env_file"].as_array().into_iter().flatten() {
        all = env_file(file, all, &lookup, variables)?;
    }
    all.extend(own.iter().map(|(key, value)| match value {
        Value::Null => key.clone(),
        value => format!("{key}={}", scalar_text(value)),
    }));
    let mut all = environment(&[], &all)?;
    variables.budget.spend(all.iter().map(String::len).sum())?;
    all.sort();
    Ok(all)
}

/// The variables of a service by name. Null if the caller has no value either.
pub(in crate::compose) fn environment_map(
    service: &Value,
    variables: &Variables,
) -> Result<Map<String, Value>, CliError> {
    let own = service["environment"].as_object().into_iter().flatten();
    let mut names: Map<String, Value> = own.map(|(key, _)| (key.clone(), Value::Null)).collect();
    for entry in environment_of(service, variables)? {
        if let Some((name, value)) = entry.split_once('=') {
            names.insert(name.to_owned(), value.into());
        }
    }
    Ok(names)
}

/// In Docker's format, an empty value means the caller's.
fn add_callers_value(entry: &mut String) {
    let name = entry.strip_suffix('=').unwrap_or_default();
    if let Some(value) = caller::variable(name) {
        entry.push_str(&value);
    }
}

/// Adds the variables of a file to those of the files before. A file that is not required may be missing.
fn env_file(
    file: &Value,
    mut known: Vec<String>,
    lookup: Lookup<'_>,
    variables: &Variables,
) -> Result<Vec<String>, CliError> {
    let budget = &variables.budget;
    let path = file["path"].as_str().unwrap_or_default().to_owned();
    if file["required"] == false && !caller::has_file(&path) {
        return Ok(known);
    }
    if let Some((decryption, content)) = variables.encrypted_file(path.as_ref()) {
        let path = std::path::absolute(&path)?;
        let plain = decryption.decrypt(&path, &content)?;
        let values = decrypted_variables(&plain, file["format"] == "raw", budget);
        let values = values.map_err(|why| CliError::new(format!("{}: {why}", path.display())))?;
        known.extend(
            values
                .into_iter()
                .map(|(name, value)| format!("{name}={}", decryption.hide(&path, &name, value))),
        );
        return Ok(known);
    }
    match file["format"].as_str() {
        Some("raw") => {
            let mut all = file_variables(&path, lookup)?;
            if file["callers"] == true {
                all.iter_mut().for_each(add_callers_value);
            }
            all.iter().try_for_each(|entry| budget.spend(entry.len()))?;
            known.extend(all);
        }
        None | Some("") => {
            let before = |name: &str| {
                let mut pairs = known.iter().rev().filter_map(|entry| entry.split_once('='));
                let (_, value) = pairs.find(|(key, _)| *key == name)?;
                if let Some(decryption) = variables
                    .decryption
                    .as_ref()
                    .filter(|decryption| decryption.secret(value).is_some())
                {
                    decryption.note_misuse(name);
                }
                Some(value.to_owned())
            };
            let outer = |name: &str| lookup(name).or_else(|| before(name));
            let all = dotenv::read(Path::new(&path), &outer, budget)?;
            known.extend(all.iter().map(|(name, value)| format!("{name}={value}")));
        }
        Some(other) => {
            return Err(CliError::new(format!(
                "env_file: unsupported format {other:?}"
            )));
        }
    }
    Ok(known)
}

/// Reads them as if the file had never been encrypted. The parser's own errors would quote a value.
fn decrypted_variables(
    plain: &[u8],
    is_raw: bool,
    budget: &Budget,
) -> Result<BTreeMap<String, String>, &'static str> {
    const INVALID: &str = "it is not a valid env file after its decryption";
    let text = str::from_utf8(plain).map_err(|_| INVALID)?;
    if !is_raw {
        // A `$` in a password would cut it short, and nobody could see that.
        let has_substitution = Cell::new(false);
        let lookup = |_: &str| {
            has_substitution.set(true);
            None
        };
        let values = dotenv::parse(text, &lookup, budget);
        if has_substitution.get() {
            return Err(
                "variables are not substituted in an encrypted file: put each value that has a $ in single quotes",
            );
        }
        return values.map_err(|_| INVALID);
    }
    budget.spend(text.len()).map_err(|_| INVALID)?;
    let lines = text
        .lines()
        .map(str::trim_start)
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|line| {
            line.split_once('=')
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .ok_or(INVALID)
        })
        .collect()
}
