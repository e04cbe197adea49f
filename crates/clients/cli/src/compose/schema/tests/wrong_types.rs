//! Indexing a JSON value of an unexpected type panics, and a panic ends the daemon that loads the file.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::published;
use crate::caller::without_caller;
use crate::compose::{Dialect, LoadOptions, convert, load};

/// Adds the JSON pointers of all values below `pointer`.
fn pointers(value: &Value, pointer: &str, all: &mut Vec<String>) {
    let children: Vec<(String, &Value)> = match value {
        Value::Object(fields) => fields.iter().map(|(key, it)| (key.clone(), it)).collect(),
        Value::Array(items) => (0..).map(|at| format!("{at}")).zip(items).collect(),
        _ => Vec::new(),
    };
    for (key, child) in children {
        let pointer = format!("{pointer}/{}", key.replace('/', "~1"));
        pointers(child, &pointer, all);
        all.push(pointer);
    }
}

#[test]
fn a_value_of_any_type_at_any_key_gives_a_stack_or_an_error() {
    let known = published();
    let mut places = BTreeMap::new();
    for key in &known {
        let mut all = Vec::new();
        pointers(&key.file, "", &mut all);
        for pointer in all {
            places.entry(pointer).or_insert(&key.file);
        }
    }
    assert!(places.len() > 200, "{}", places.len());
    let values = json!([null, -1, true, "", "é", [], [[]], {"a": null}]);
    let mut panics = Vec::new();
    for (pointer, file) in places {
        for value in values.as_array().unwrap() {
            for dialect in [Dialect::Compose, Dialect::Docker { exact: false }] {
                let mut file = file.clone();
                *file.pointer_mut(&pointer).unwrap() = value.clone();
                let options = LoadOptions {
                    text: Some(file.to_string()),
                    dialect: Some(dialect),
                    ..LoadOptions::default()
                };
                let run = || without_caller(|| convert(&load(&options)?, "s").map(drop));
                if std::panic::catch_unwind(run).is_err() {
                    panics.push(format!("{pointer}: {value}"));
                }
            }
        }
    }
    assert_eq!(panics, Vec::<String>::new());
}
