//! Reads arrays in the API's JSON, where an empty array may be `null` or absent.

use serde_json::Value;

/// The elements of an array; none for any other value.
pub(crate) fn elements(list: &Value) -> std::slice::Iter<'_, Value> {
    list.as_array().map(|it| it.iter()).unwrap_or_default()
}
