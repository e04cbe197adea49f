//! Expands short forms and converts texts to typed values.

use std::path::Path;

use serde_json::{Map, Value, json};

use super::dialect::Dialect;
use super::limits::Budget;
use super::ports::long_ports;
use super::spec_forms;
use super::volumes::{has_drive, short_volume};
use super::words::words;
use crate::caller;
use crate::error::CliError;
use crate::output::shortest;

/// The beginning of Docker's error for invalid values.
pub(super) const DECODING_FAILED: &str = "decoding failed due to the following error(s):";

/// Docker's error for a bind mount without a source.
const NO_BIND_SOURCE: &str =
    "invalid mount config for type \"bind\": field Source must not be empty";

pub(super) fn expand_short_forms(
    file: &mut Value,
    dir: &Path,
    dialect: Dialect,
    budget: &Budget,
) -> Result<(), CliError> {
    if let Some(Value::Object(services)) = file.get_mut("services") {
        for (name, service) in services {
            service_forms(service, dir, dialect, budget)
                .and_then(|()| spec_forms::service(service, dir, dialect, budget))
                .map_err(|error| {
                    match error.message.starts_with(DECODING_FAILED)
                        || error.message == NO_BIND_SOURCE
                    {
                        true => error,
                        false => CliError::new(format!("services.{name}.{}", error.message)),
                    }
                })?;
        }
    }
    for section in ["networks", "volumes", "secrets", "configs"] {
        for (_, entry) in file
            .get_mut(section)
            .and_then(Value::as_object_mut)
            .into_iter()
            .flatten()
        {
            if entry.is_null() {
                *entry = json!({});
            }
            replace_value(entry, "labels", pairs_to_map);
            replace_value(entry, "file", |file| {
                absolute(&scalar_text(&file), dir).into()
            });
        }
    }
    Ok(())
}

/// Adds the networks `host`, `bridge` and `none` as external ones if services use them.
pub(super) fn add_predefined_networks(file: &mut Value) {
    for name in ["host", "none", "bridge"] {
        let mut services = file["services"]
            .as_object()
            .into_iter()
            .flat_map(Map::values);
        let is_used = services.any(|service| service["networks"].get(name).is_some());
        if is_used && file["networks"][name].is_null() {
            file["networks"][name] = json!({"external": true, "name": name});
        }
    }
}

fn service_forms(
    service: &mut Value,
    dir: &Path,
    dialect: Dialect,
    budget: &Budget,
) -> Result<(), CliError> {
    for key in ["annotations", "labels", "sysctls"] {
        replace_value(service, key, pairs_to_map);
    }
    replace_value(service, "deploy", |mut deploy| {
        replace_value(&mut deploy, "labels", pairs_to_map);
        deploy
    });
    replace_value(service, "environment", variables);
    if dialect != Dialect::Compose {
        replace_value(service, "environment", with_callers_values);
    }
    replace_value(service, "extra_hosts", hosts);
    for key in ["dns", "dns_search", "env_file", "tmpfs"] {
        replace_value(service, key, into_list);
    }
    for (key, field) in [("command", "Command"), ("entrypoint", "Entrypoint")] {
        if let Some(Value::String(text)) = service.get(key) {
            let words = match dialect {
                Dialect::Compose => shell_words::split(text)
                    .map_err(|error| CliError::new(format!("{key}: {error}")))?,
                Dialect::Docker { .. } => words(text).map_err(|why| {
                    CliError::new(format!(
                        "{DECODING_FAILED}\n\nerror decoding '{field}': {why}"
                    ))
                })?,
            };
            service[key] = words.into();
        }
    }
    for key in ["secrets", "configs"] {
        replace_value(service, key, |entries| {
            map_items(entries, |entry| match entry {
                Value::String(source) => json!({"source": source}),
                entry => entry,
            })
        });
    }
    replace_value(service, "networks", |networks| match networks {
        Value::Array(names) => Value::Object(
            names
                .into_iter()
                .filter_map(|name| Some((name.as_str()?.to_owned(), Value::Null)))
                .collect(),
        ),
        networks => networks,
    });
    if let Some(Value::Array(ports)) = service.get("ports") {
        service["ports"] = Value::Array(long_ports(ports, dialect, budget)?);
    }
    if let Some(Value::Array(volumes)) = service.get("volumes") {
        let long: Result<Vec<_>, _> = volumes
            .iter()
            .map(|volume| long_volume(volume, dir, dialect))
            .collect();
        service["volumes"] = Value::Array(long?);
    }
    Ok(())
}

/// An internal key of a bind mount: whether its source was relative.
pub(super) const IS_PROJECT_PATH: &str = "x-is-project-path";

fn long_volume(volume: &Value, dir: &Path, dialect: Dialect) -> Result<Value, CliError> {
    let mut long = match volume {
        Value::String(text) => short_volume(text, dialect)?,
        long => long.clone(),
    };
    if long["type"] == "bind" {
        let source = long["source"].as_str().unwrap_or_default().to_owned();
        if source.is_empty() {
            return Err(CliError::new(NO_BIND_SOURCE));
        }
        if caller::is_hidden() && !is_absolute(&source) {
            return Err(CliError::new(format!(
                "bind mount {source}: a stack deployed from the dashboard has no base directory: use an absolute path"
            )));
        }
        if dialect != (Dialect::Docker { exact: true }) {
            long[IS_PROJECT_PATH] = (!is_absolute(&source) && !source.starts_with('~')).into();
        }
        long["source"] = absolute(&source, dir).into();
        // In the specification, missing directories are created by default.
        if dialect == Dialect::Compose && long["bind"]["create_host_path"].is_null() {
            long["bind"]["create_host_path"] = true.into();
        }
    }
    Ok(long)
}

fn is_absolute(path: &str) -> bool {
    path.starts_with(['/', '\\']) || has_drive(path)
}

/// Makes a path absolute. An absolute one is not cleaned: the spec of a deployed service would change.
pub(super) fn absolute(path: &str, dir: &Path) -> String {
    if is_absolute(path) {
        return path.to_owned();
    }
    if let Some(rest) = path.strip_prefix('~') {
        return format!("{}{rest}", caller::variable("HOME").unwrap_or_default());
    }
    let mut whole = std::path::PathBuf::new();
    for part in dir.join(path).components() {
        match part {
            std::path::Component::ParentDir => {
                whole.pop();
            }
            std::path::Component::CurDir => {}
            other => whole.push(other),
        }
    }
    whole.to_string_lossy().into_owned()
}

pub(super) fn replace_value(object: &mut Value, key: &str, form: impl FnOnce(Value) -> Value) {
    if let Some(value) = object.get_mut(key).filter(|value| !value.is_null()) {
        *value = form(value.take());
    }
}

/// Converts a list of `key=value` to a map, and all values to texts.
pub(super) fn pairs_to_map(value: Value) -> Value {
    match value {
        Value::Array(items) => items
            .iter()
            .map(|item| {
                let text = scalar_text(item);
                let (key, value) = text.split_once('=').unwrap_or((&text, ""));
                (key.to_owned(), Value::from(value))
            })
            .collect::<Map<_, _>>()
            .into(),
        Value::Object(map) => map
            .into_iter()
            .map(|(key, value)| (key, scalar_text(&value).into()))
            .collect::<Map<_, _>>()
            .into(),
        other => other,
    }
}

/// Converts a list of variables to a map. A name without a value becomes null, and gets the caller's value.
fn variables(environment: Value) -> Value {
    let Value::Array(items) = environment else {
        return environment;
    };
    let pairs = items.iter().map(|item| {
        let text = scalar_text(item);
        match text.split_once('=') {
            Some((name, value)) => (name.to_owned(), value.into()),
            None => (text, Value::Null),
        }
    });
    pairs.collect::<Map<_, _>>().into()
}

/// Converts hosts to a list of `host=address`.
fn hosts(hosts: Value) -> Value {
    let Value::Object(map) = hosts else {
        return map_items(hosts, |host| {
            let text = scalar_text(&host);
            match text.split_once(':').filter(|_| !text.contains('=')) {
                Some((host, address)) => format!("{host}={address}").into(),
                None => text.into(),
            }
        });
    };
    let mut all = Vec::new();
    for (host, addresses) in map {
        let each = |address: &Value| Value::from(format!("{host}={}", scalar_text(address)));
        match &addresses {
            Value::Array(several) => all.extend(several.iter().map(each)),
            one => all.push(each(one)),
        }
    }
    all.into()
}

pub(super) fn scalar_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        Value::Number(number) if number.is_f64() => shortest(number.as_f64().unwrap_or_default()),
        other => other.to_string(),
    }
}

/// The permissions of a file: a number, or a text with octal digits.
pub(super) fn file_mode(value: &Value) -> Result<Option<u64>, CliError> {
    match value {
        Value::Null => Ok(None),
        Value::String(text) => u64::from_str_radix(text.trim_start_matches("0o"), 8)
            .map(Some)
            .map_err(|_| CliError::new(format!("invalid mode {text:?}: must be an octal number"))),
        number => number.as_u64().map(Some).ok_or_else(|| {
            CliError::new(format!("invalid mode {number}: must be an octal number"))
        }),
    }
}

/// In Docker's format, an empty value means the caller's, if there is one.
fn with_callers_values(mut environment: Value) -> Value {
    for (name, value) in environment.as_object_mut().into_iter().flatten() {
        if *value == "" && caller::variable(name).is_some() {
            *value = Value::Null;
        }
    }
    environment
}

fn into_list(value: Value) -> Value {
    match value {
        Value::String(text) => json!([text]),
        other => other,
    }
}

fn map_items(value: Value, form: impl Fn(Value) -> Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(form).collect(),
        other => other,
    }
}
