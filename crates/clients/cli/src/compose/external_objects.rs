//! Handles `external` objects, which exist independently of the stack.

use serde_json::Value;

use super::dialect::Dialect;
use super::schema;
use crate::error::CliError;
use crate::output::warning;

/// Sections that can have external objects, the name of one such object, and the minor version of Docker's
/// format in which it got the key `name`.
const KINDS: [(&str, &str, u32); 4] = [
    ("volumes", "volume", 4),
    ("networks", "network", 5),
    ("secrets", "secret", 5),
    ("configs", "config", 5),
];

/// The name of an external object. `None` if the object belongs to the stack. An empty name, which may come
/// from a variable without a value, counts as none.
pub(super) fn external_name(entry: &Value, key: &str) -> Option<String> {
    let given = match &entry["external"] {
        Value::Bool(true) => &entry["name"],
        external @ Value::Object(_) => &external["name"],
        _ => return None,
    };
    let name = given.as_str().filter(|name| !name.is_empty());
    Some(name.unwrap_or(key).to_owned())
}

/// Refuses contradictions, and returns warnings.
pub(super) fn check(file: &Value, dialect: Dialect) -> Result<Vec<String>, CliError> {
    let mut warnings = Vec::new();
    let minor = schema::minor(file)?;
    for (section, kind, named_since) in KINDS {
        let entries = file[section].as_object().into_iter().flatten();
        for (name, entry) in entries {
            check_other_keys(kind, name, entry, dialect)?;
            if dialect != Dialect::Compose && entry["external"]["name"].is_string() {
                let told = old_name_warning(kind, name, entry)?;
                warnings.extend((minor >= named_since).then_some(told));
            }
        }
    }
    Ok(warnings)
}

/// `external: {name: x}` is the old form of `name: x`.
fn old_name_warning(kind: &str, name: &str, entry: &Value) -> Result<String, CliError> {
    if entry["name"].as_str().is_some_and(|name| !name.is_empty()) {
        return Err(CliError::new(format!(
            "{kind} {name}: {kind}.external.name and {kind}.name conflict; only use {kind}.name"
        )));
    }
    Ok(warning(&format!(
        "{kind} {name}: {kind}.external.name is deprecated in favor of {kind}.name"
    )))
}

/// Refuses other keys beside `external`, because the object exists already. Docker checks only volumes.
fn check_other_keys(
    kind: &str,
    name: &str,
    entry: &Value,
    dialect: Dialect,
) -> Result<(), CliError> {
    let is_compose = dialect == Dialect::Compose;
    if external_name(entry, name).is_none() || !is_compose && kind != "volume" {
        return Ok(());
    }
    let is_allowed = |key: &str| match is_compose {
        true => matches!(key, "external" | "name") || key.starts_with("x-"),
        false => !matches!(key, "driver" | "driver_opts" | "labels"),
    };
    let says_nothing = |value: &Value| match value {
        Value::Null | Value::Bool(false) => true,
        Value::Object(map) => map.is_empty(),
        _ => false,
    };
    let mut entries = entry.as_object().into_iter().flatten();
    match entries.find(|(key, value)| !is_allowed(key) && !says_nothing(value)) {
        Some((key, _)) => Err(CliError::new(format!(
            "conflicting parameters \"external\" and \"{key}\" specified for {kind} \"{name}\""
        ))),
        None => Ok(()),
    }
}
