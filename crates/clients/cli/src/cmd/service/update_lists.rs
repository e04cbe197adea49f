//! Lists and maps of a spec, changed by `--x-add` and `--x-rm`.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::grammar::Matches;
use crate::json::elements;
use crate::opts::pairs_to_object;

pub(super) fn change_list(parent: &mut Value, field: &str, removed: &[String], added: Vec<String>) {
    let mut all = strings(&parent[field]);
    all.retain(|known| !removed.contains(known));
    for new in added {
        if !all.contains(&new) {
            all.push(new);
        }
    }
    set_list(parent, field, all);
}

/// `--flag-add key=value`, `--flag-rm key`.
pub(super) fn change_map(parent: &mut Value, field: &str, matches: &Matches, flag: &str) {
    let (add, rm) = (format!("{flag}-add"), format!("{flag}-rm"));
    if !matches.given(&add) && !matches.given(&rm) {
        return;
    }
    let map = object(&mut parent[field]);
    for removed in matches.list(&rm) {
        map.shift_remove(removed);
    }
    for (key, value) in pairs_to_object(matches.list(&add)) {
        map.insert(key, value);
    }
    let sorted: BTreeMap<String, Value> = std::mem::take(map).into_iter().collect();
    map.extend(sorted);
}

/// Removes values by their key. An added value replaces the one with the same key.
pub(super) fn replace_by(
    parent: &mut Value,
    field: &str,
    key: &str,
    removed: &[String],
    added: Vec<Value>,
) {
    let mut all: Vec<Value> = parent[field].as_array().cloned().unwrap_or_default();
    let key_of = |value: &Value| value[key].as_str().unwrap_or_default().to_owned();
    all.retain(|value| !removed.contains(&key_of(value)));
    for new in added {
        all.retain(|value| key_of(value) != key_of(&new));
        all.push(new);
    }
    set_list(parent, field, all);
}

/// Sets a list, or removes the field if it is empty.
pub(super) fn set_list<T: Into<Value>>(parent: &mut Value, field: &str, list: Vec<T>) {
    if list.is_empty() {
        remove(parent, field);
    } else {
        parent[field] = list
            .into_iter()
            .map(Into::into)
            .collect::<Vec<Value>>()
            .into();
    }
}

pub(super) fn remove(parent: &mut Value, field: &str) {
    if let Some(parent) = parent.as_object_mut() {
        parent.shift_remove(field);
    }
}

pub(super) fn strings(list: &Value) -> Vec<String> {
    elements(list)
        .filter_map(|item| item.as_str().map(str::to_owned))
        .collect()
}

/// The value as an object. Another value is replaced by an empty one.
pub(super) fn object(value: &mut Value) -> &mut Map<String, Value> {
    if !value.is_object() {
        *value = json!({});
    }
    match value {
        Value::Object(map) => map,
        _ => unreachable!("it was made an object above"),
    }
}
