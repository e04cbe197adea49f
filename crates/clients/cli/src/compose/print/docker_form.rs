//! Converts a stack file to the form that Docker prints: empty values are omitted, and values in a
//! user's map are texts.

use std::path::Path;

use serde_json::{Map, Value, json};

use crate::compose::dialect::Dialect;
use crate::compose::long_forms::{pairs_to_map, scalar_text};

/// Maps with the user's keys and values.
const USER_MAPS: [&str; 6] = [
    "labels",
    "environment",
    "args",
    "driver_opts",
    "options",
    "sysctls",
];
/// Maps with the user's keys and known keys below them.
const NAMED_ENTRIES: [&str; 2] = ["networks", "ulimits"];
/// Structures that are printed also if they are empty, because Docker's types have pointers to them.
const KEPT_EMPTY: [&str; 11] = [
    "bind",
    "discrete_resource_spec",
    "healthcheck",
    "limits",
    "logging",
    "reservations",
    "restart_policy",
    "rollback_config",
    "tmpfs",
    "update_config",
    "volume",
];
/// Keys that are printed also if they are zero.
const KEPT_ZERO: [&str; 6] = [
    "interval",
    "max_attempts",
    "mode",
    "parallelism",
    "replicas",
    "retries",
];

pub(super) fn service(service: &mut Value, dialect: Dialect) {
    build(service);
    let Value::Object(map) = service else { return };
    remove_empty(map, "", dialect != Dialect::Compose);
}

/// Converts an entry of another section. If a secret or config names no file, Docker prints the directory of
/// the stack file.
pub(super) fn entry(entry: &mut Value, section: &str, dir: &Path, dialect: Dialect) {
    let Value::Object(map) = entry else { return };
    let is_docker = dialect != Dialect::Compose;
    remove_empty(map, section, is_docker);
    let is_file = matches!(section, "secrets" | "configs");
    if !is_docker {
        return;
    }
    map.retain(|key, _| !key.starts_with("x-") || key == "x-cluster-spec");
    let has_other = ["external", "driver", "file"]
        .iter()
        .any(|key| map.contains_key(*key));
    if is_file && !has_other {
        map.insert("file".to_owned(), dir.to_string_lossy().into());
    }
}

/// Removes empty values. In the Compose dialect only empty maps, since other empty values have a meaning.
fn remove_empty(map: &mut Map<String, Value>, parent: &str, is_docker: bool) {
    map.retain(|key, value| {
        if key.starts_with("x-") {
            return true;
        }
        let key = key.as_str();
        match value {
            Value::Object(inner) if USER_MAPS.contains(&key) => {
                for (_, value) in inner.iter_mut().filter(|(_, value)| !value.is_null()) {
                    *value = scalar_text(value).into();
                }
                !inner.is_empty()
            }
            Value::Object(inner) if NAMED_ENTRIES.contains(&key) => {
                for (_, value) in inner.iter_mut() {
                    named(value, key, is_docker);
                }
                !inner.is_empty()
            }
            Value::Object(inner) => {
                remove_empty(inner, key, is_docker);
                !inner.is_empty() || KEPT_EMPTY.contains(&key)
            }
            Value::Array(items) => {
                for item in items.iter_mut().filter_map(Value::as_object_mut) {
                    remove_empty(item, key, is_docker);
                }
                !items.is_empty() || !is_docker
            }
            _ if !is_docker => true,
            Value::Null => false,
            Value::Bool(flag) => *flag || key == "init",
            Value::String(text) => match text.as_str() {
                "0s" => parent != "update_config" && parent != "rollback_config",
                text => !text.is_empty(),
            },
            Value::Number(number) => number.as_f64() != Some(0.0) || KEPT_ZERO.contains(&key),
        }
    });
}

/// For network attachments and limits.
fn named(value: &mut Value, key: &str, is_docker: bool) {
    match value {
        Value::Object(inner) => remove_empty(inner, key, is_docker),
        Value::Number(number) if is_docker && number.as_i64() == Some(0) => *value = json!({}),
        _ => {}
    }
}

/// Expands the short forms of `build`.
fn build(service: &mut Value) {
    let Some(build) = service.get_mut("build") else {
        return;
    };
    if let Value::String(path) = build {
        *build = json!({"context": path});
    }
    if let Some(args) = build.get_mut("args").filter(|args| args.is_array()) {
        let all = args.as_array().into_iter().flatten().map(scalar_text);
        let all = all.map(|text| match text.split_once('=') {
            Some((key, value)) => (key.to_owned(), value.into()),
            None => (text, Value::Null),
        });
        *args = Value::Object(all.collect());
    }
    if let Some(labels) = build.get_mut("labels") {
        *labels = pairs_to_map(labels.take());
    }
}
