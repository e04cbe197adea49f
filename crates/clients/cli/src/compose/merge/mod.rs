//! Merges several files. Later ones override earlier ones, by the rules of their dialect: the specification merges
//! entry by entry, Docker replaces everything outside of services.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::dialect::Dialect;
use super::long_forms::scalar_text;

/// Keys whose list is replaced as a whole.
const REPLACED_WHOLE: [&str; 3] = ["command", "entrypoint", "test"];

/// Docker's lists that are merged by a key of their entries, and then sorted by it.
const MERGED_BY_KEY: [(&str, &str); 4] = [
    ("ports", "published"),
    ("secrets", "source"),
    ("configs", "source"),
    ("volumes", "target"),
];

/// Merges `over` into `base`. Both must be in their long forms.
pub(super) fn merge(base: Value, over: Value, dialect: Dialect) -> Value {
    let (Value::Object(mut base), Value::Object(over)) = (base, over) else {
        return Value::Null;
    };
    for (name, content) in over {
        let merged = match (base.remove(&name), content) {
            (Some(Value::Object(mut known)), Value::Object(new)) => {
                for (key, entry) in new {
                    let merged = match known.remove(&key) {
                        Some(_) if name != "services" && dialect != Dialect::Compose => entry,
                        known => merge_values(&key, known, entry, dialect),
                    };
                    known.insert(key, merged);
                }
                Value::Object(known)
            }
            (_, new) => new,
        };
        base.insert(name, merged);
    }
    Value::Object(base)
}

/// Merges a service over its base. Both must be in their long forms.
pub(super) fn merge_service(base: Value, over: Value) -> Value {
    merge_values("", Some(base), over, Dialect::Compose)
}

/// Merges the new value of a key into the known one.
fn merge_values(key: &str, known: Option<Value>, new: Value, dialect: Dialect) -> Value {
    let is_compose = dialect == Dialect::Compose;
    let is_whole = REPLACED_WHOLE.contains(&key) || key == "aliases" && !is_compose;
    match (known, new) {
        (_, new) if is_whole || key.starts_with("x-") => new,
        // An empty new value changes nothing.
        (Some(known), Value::Null) if !is_compose || known.is_object() || known.is_array() => known,
        (Some(Value::Object(known)), Value::Object(new)) => merge_maps(known, new, dialect),
        (None, Value::Object(new)) if is_compose => merge_maps(Map::new(), new, dialect),
        (Some(Value::Array(known)), Value::Array(new)) if is_compose => {
            merge_lists(key, known, new)
        }
        (None, Value::Array(new)) if is_compose => merge_lists(key, Vec::new(), new),
        (Some(Value::Array(known)), Value::Array(new)) => merge_docker_lists(key, known, new),
        (_, new) => new,
    }
}

fn merge_maps(mut known: Map<String, Value>, new: Map<String, Value>, dialect: Dialect) -> Value {
    let other_driver = known.get("driver").is_some()
        && new.get("driver").is_some()
        && known["driver"] != new["driver"];
    for (key, value) in new {
        // Options for another driver are dropped.
        let before = known
            .remove(&key)
            .filter(|_| !other_driver || key != "options");
        let merged = merge_values(&key, before, value, dialect);
        known.insert(key, merged);
    }
    Value::Object(known)
}

/// The specification's rule: an entry replaces an earlier one with the same identity.
fn merge_lists(key: &str, known: Vec<Value>, new: Vec<Value>) -> Value {
    if key == "config" {
        return merge_subnets(&known, new);
    }
    let mut all: Vec<Value> = Vec::new();
    let mut places = BTreeMap::new();
    for entry in known.into_iter().chain(new) {
        let place = match identity(key, &entry) {
            Some(identity) => *places.entry(identity).or_insert(all.len()),
            None => all.len(),
        };
        match all.get_mut(place) {
            Some(earlier) => *earlier = entry,
            None => all.push(entry),
        }
    }
    all.into()
}

/// The part of an entry that identifies it. `None` if the entry never replaces another one.
fn identity(key: &str, entry: &Value) -> Option<String> {
    let part = |name: &str| scalar_text(&entry[name]);
    let file_in = |dir: &str| {
        let target = entry["target"].as_str().unwrap_or_default();
        let name = if target.is_empty() {
            part("source")
        } else {
            target.to_owned()
        };
        std::path::Path::new(dir)
            .join(name)
            .to_string_lossy()
            .into_owned()
    };
    match (key, entry) {
        ("ports", _) => Some(
            ["host_ip", "published", "target", "protocol"]
                .map(part)
                .join(" "),
        ),
        ("secrets", _) => Some(file_in("/run/secrets")),
        ("configs", _) => Some(file_in("/")),
        ("volumes", _) => Some(part("target").trim_end_matches('/').to_owned()),
        ("env_file", _) => Some(part("path")),
        ("devices", Value::String(device)) => {
            let mut parts = device.split(':');
            let source = parts.next();
            parts.next().or(source).map(str::to_owned)
        }
        (_, Value::Object(_) | Value::Array(_)) => None,
        (_, text) => Some(scalar_text(text)),
    }
}

/// The subnets are those of the later file, merged over the same subnets of the earlier one.
fn merge_subnets(known: &[Value], new: Vec<Value>) -> Value {
    let over_known = |entry: Value| {
        let before = known
            .iter()
            .find(|known| known["subnet"] == entry["subnet"]);
        merge_values("", before.cloned(), entry, Dialect::Compose)
    };
    new.into_iter().map(over_known).collect()
}

fn merge_docker_lists(key: &str, mut known: Vec<Value>, new: Vec<Value>) -> Value {
    let Some((_, field)) = MERGED_BY_KEY.iter().find(|(name, _)| *name == key) else {
        known.extend(new);
        return known.into();
    };
    let entries = known.into_iter().chain(new).map(|entry| {
        let value = &entry[field];
        ((value.as_u64(), value.as_str().map(str::to_owned)), entry)
    });
    let sorted: BTreeMap<_, _> = entries.collect();
    sorted.into_values().collect()
}

#[cfg(test)]
mod tests;
