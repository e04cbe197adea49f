//! Converts `env_file` and `environment` of a service.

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
        all = env_file(file, all, &lookup, &variables.budget)?;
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
    budget: &Budget,
) -> Result<Vec<String>, CliError> {
    let path = file["path"].as_str().unwrap_or_default().to_owned();
    if file["required"] == false && !caller::has_file(&path) {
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
                Some(pairs.find(|(key, _)| *key == name)?.1.to_owned())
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
