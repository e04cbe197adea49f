//! Replaces keys that only the Compose Specification has by those that the conversion supports.

use std::path::Path;

use serde_json::{Map, Value, json};

use super::dialect::Dialect;
use super::limits::Budget;
use super::long_forms::{DECODING_FAILED, absolute, pairs_to_map, replace_value, scalar_text};
use crate::error::CliError;
use crate::grammar::parse_bytes;

/// Keys of a service, and their places below `deploy` in version 3.
const MOVED: [(&str, &str); 6] = [
    ("cpus", "/resources/limits/cpus"),
    ("mem_limit", "/resources/limits/memory"),
    ("pids_limit", "/resources/limits/pids"),
    ("mem_reservation", "/resources/reservations/memory"),
    ("scale", "/replicas"),
    ("gpus", "/resources/reservations/devices"),
];

pub(super) fn service(
    service: &mut Value,
    dir: &Path,
    dialect: Dialect,
    budget: &Budget,
) -> Result<(), CliError> {
    replace_value(service, "depends_on", |needs| match needs {
        Value::Array(names) if dialect == Dialect::Compose => names
            .iter()
            .map(|name| (scalar_text(name), json!({"condition": "service_started"})))
            .collect::<Map<_, _>>()
            .into(),
        needs => needs,
    });
    replace_value(service, "devices", |devices| {
        map_items(devices, device_text)
    });
    replace_value(service, "gpus", |gpus| match gpus {
        Value::String(count) => json!([{"capabilities": ["gpu"], "count": count}]),
        gpus => gpus,
    });
    replace_value(service, "group_add", |groups| {
        map_items(groups, |group| scalar_text(&group).into())
    });
    for (key, place) in MOVED {
        let taken = service.as_object_mut().and_then(|s| s.shift_remove(key));
        if let Some(value) = taken.filter(|value| !value.is_null()) {
            put_below_deploy(service, key, place, value)?;
        }
    }
    if dialect == Dialect::Compose {
        replace_network_mode(service)?;
        apply_restart_no(service);
    }
    expand_env_files(service, dir, dialect);
    if dialect != Dialect::Compose {
        check_memory_sizes(service)?;
    }
    read_label_files(service, dir, budget)
}

/// Docker checks amounts of memory already when it reads the file.
fn check_memory_sizes(service: &Value) -> Result<(), CliError> {
    for (group, field) in [("limits", "Limits"), ("reservations", "Reservations")] {
        let memory = &service["deploy"]["resources"][group]["memory"];
        let read = memory.as_str().map_or(Ok(0), parse_bytes);
        read.map_err(|why| {
            CliError::new(format!(
                "{DECODING_FAILED}\n\nerror decoding 'Deploy.Resources.{field}.memory': {why}"
            ))
        })?;
    }
    Ok(())
}

/// Refuses a value if there is already another one at its place below `deploy`.
fn put_below_deploy(
    service: &mut Value,
    key: &str,
    place: &str,
    value: Value,
) -> Result<(), CliError> {
    let mut at = &mut service["deploy"];
    for key in place.split('/').skip(1) {
        if !at.is_null() && !at.is_object() {
            return Err(CliError::new(format!("deploy{place}: must be a mapping")));
        }
        at = &mut at[key];
    }
    if !at.is_null() && scalar_text(at) != scalar_text(&value) {
        let place = place.replace('/', ".");
        return Err(CliError::new(format!(
            "{key}: can't set distinct values on '{key}' and 'deploy{place}'"
        )));
    }
    *at = value;
    Ok(())
}

/// `{source, target, permissions}` as `source:target:permissions`.
fn device_text(device: Value) -> Value {
    match &device {
        Value::Object(map) => {
            let source = map.get("source").map(scalar_text).unwrap_or_default();
            // A CDI device only has a name.
            if !source.starts_with('/') && map.get("target").is_none() {
                return source.into();
            }
            let target = map
                .get("target")
                .map_or_else(|| source.clone(), scalar_text);
            let access = map
                .get("permissions")
                .map_or_else(|| "rwm".to_owned(), scalar_text);
            format!("{source}:{target}:{access}").into()
        }
        _ => device,
    }
}

/// `host`, `none` and `bridge` become networks. The other modes are resolved after the merge.
fn replace_network_mode(service: &mut Value) -> Result<(), CliError> {
    match service["network_mode"].as_str() {
        None | Some("") => Ok(()),
        Some(_) if service["networks"].is_object() => Err(CliError::new(
            "network_mode: declares mutually exclusive `network_mode` and `networks`",
        )),
        Some(mode @ ("host" | "none" | "bridge")) => {
            service["networks"] = json!({mode: null});
            // It overrides the mode of an earlier file.
            service["network_mode"] = "".into();
            Ok(())
        }
        Some(_) => Ok(()),
    }
}

/// `restart: no` needs a policy, since services of a swarm restart by default.
fn apply_restart_no(service: &mut Value) {
    if service["restart"] == "no" && service["deploy"]["restart_policy"].is_null() {
        service["deploy"]["restart_policy"] = json!({"condition": "none"});
    }
}

fn expand_env_files(service: &mut Value, dir: &Path, dialect: Dialect) {
    replace_value(service, "env_file", |files| {
        map_items(files, |file| {
            let path = match &file {
                Value::Object(map) => map.get("path").map(scalar_text).unwrap_or_default(),
                text => scalar_text(text),
            };
            let mut long = json!({"path": absolute(&path, dir), "given": path, "required": true});
            // In Docker's format, these files have no quotes and no variables.
            if dialect != Dialect::Compose {
                long["format"] = "raw".into();
                long["callers"] = true.into();
            }
            for key in ["required", "format"] {
                if let Some(value) = file.get(key) {
                    long[key] = value.clone();
                }
            }
            long
        })
    });
}

/// Adds the labels of `label_file`. Those of `labels` override them.
fn read_label_files(service: &mut Value, dir: &Path, budget: &Budget) -> Result<(), CliError> {
    let taken = service
        .as_object_mut()
        .and_then(|service| service.shift_remove("label_file"));
    let files = match taken {
        Some(Value::String(file)) => vec![file],
        Some(Value::Array(files)) => files.iter().map(scalar_text).collect(),
        _ => return Ok(()),
    };
    let mut labels = Map::new();
    for file in files {
        let read = crate::opts::labels(&[absolute(&file, dir)], &[])
            .and_then(|read| budget.spend_on(&read.clone().into()).map(|()| read));
        labels
            .extend(read.map_err(|error| CliError::new(format!("label_file: {}", error.message)))?);
    }
    labels.sort_keys();
    let own = pairs_to_map(service["labels"].take());
    labels.extend(own.as_object().cloned().unwrap_or_default());
    service["labels"] = labels.into();
    Ok(())
}

fn map_items(value: Value, form: impl Fn(Value) -> Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(form).collect(),
        other => other,
    }
}
