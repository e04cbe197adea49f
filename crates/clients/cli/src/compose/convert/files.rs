//! Converts the secrets and configs of a stack file, with their contents.

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine as _;
use serde_json::{Map, Value, json};

use super::Parts;
use crate::compose::dotenv::Variables;
use crate::compose::external_objects::external_name;
use crate::error::{CliError, io_text};
use crate::json::elements;

/// Leaves out external ones.
pub(super) fn files(
    parts: &Parts<'_>,
    section: &Map<String, Value>,
    kind: &str,
) -> Result<Vec<Value>, CliError> {
    let mut all = Vec::new();
    for (key, entry) in section {
        if external_name(entry, key).is_some() {
            continue;
        }
        let mut body = json!({"Name": parts.name_of(entry, key), "Labels": parts.labels(entry)});
        let driver = entry["driver"].as_str().unwrap_or_default();
        if driver.is_empty() && entry["driver_opts"].is_object() {
            return Err(CliError::new(format!(
                "{kind} {key}: \"driver_opts\" requires a \"driver\""
            )));
        }
        if driver.is_empty() {
            let file = entry["file"].as_str().map(|file| parts.dir.join(file));
            if kind == "config"
                && file.is_some_and(|file| parts.variables.encrypted_file(&file).is_some())
            {
                return Err(CliError::new(format!(
                    "config {key}: its file is encrypted, and viewers can read configs: make it a secret"
                )));
            }
            let data = content(entry, parts.dir, parts.variables)
                .map_err(|error| CliError::new(format!("{kind} {key}: {}", error.message)))?;
            parts.variables.budget.spend(data.len())?;
            body["Data"] = base64::engine::general_purpose::STANDARD
                .encode(data)
                .into();
        } else {
            body["Driver"] = json!({"Name": driver, "Options": entry["driver_opts"]});
        }
        if let Some(driver) = entry["template_driver"].as_str() {
            body["Templating"] = json!({"Name": driver});
        }
        all.push(body);
    }
    Ok(all)
}

/// The secrets for the variables that these specs have from encrypted files.
pub(super) fn variable_secrets(parts: &Parts<'_>, specs: &[Value]) -> Vec<Value> {
    let entries = specs
        .iter()
        .flat_map(|spec| elements(&spec["TaskTemplate"]["ContainerSpec"]["Env"]));
    let secret = |entry: &Value| {
        parts
            .variables
            .decryption
            .as_ref()?
            .secret(entry.as_str()?.split_once('=')?.1)
    };
    let body = |(name, content)| json!({"Name": name, "Labels": parts.namespace, "Data": base64::engine::general_purpose::STANDARD.encode(content)});
    BTreeMap::<String, String>::from_iter(entries.filter_map(secret))
        .into_iter()
        .map(body)
        .collect()
}

/// Reads `content`, a variable of the caller or of `.env`, or a file.
pub(in crate::compose) fn content(
    entry: &Value,
    dir: &Path,
    variables: &Variables,
) -> Result<Vec<u8>, CliError> {
    let given = ["content", "environment", "file"].map(|key| entry[key].as_str());
    match given {
        [Some(content), None, None] => Ok(content.as_bytes().to_vec()),
        [None, Some(name), None] => {
            let value = variables.get(name);
            variables.refuse_encrypted()?;
            value
                .map(String::into_bytes)
                .ok_or_else(|| CliError::new(format!("environment variable {name:?} is not set")))
        }
        [None, None, Some(file)] if !file.is_empty() => {
            let path = dir.join(file);
            if let Some((decryption, content)) = variables.encrypted_file(&path) {
                return decryption.decrypt(&path, &content);
            }
            crate::caller::read_file(&path).map_err(|error| {
                CliError::new(format!("open {}: {}", path.display(), io_text(&error)))
            })
        }
        [None, None, _] => Err(CliError::new(
            "one of file, content, environment, driver or external is required",
        )),
        _ => Err(CliError::new(
            "only one of file, content and environment can be given",
        )),
    }
}
