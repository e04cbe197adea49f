//! Writes decrypted values in the format of their file.

use serde_json::Value;

use crate::file::Format;

pub(crate) fn document(format: Format, entries: &[(String, Value)]) -> String {
    let object = || Value::Object(entries.iter().cloned().collect());
    match format {
        Format::Dotenv => entries
            .iter()
            .map(|(name, value)| variable(name, value))
            .collect(),
        Format::Json => format!("{:#}\n", object()),
        Format::Yaml => format!("{}\n", yaml(&object(), "").trim_start()),
    }
}

fn variable(name: &str, value: &Value) -> String {
    let value = value.as_str().unwrap_or_default();
    format!("{name}={}\n", value.replace('\n', "\\n"))
}

/// What follows the colon or the dash. Strings are quoted as in JSON, so that none is read as another type.
fn yaml(value: &Value, indent: &str) -> String {
    let deeper = format!("{indent}  ");
    match value {
        Value::Object(fields) if !fields.is_empty() => fields
            .iter()
            .map(|(key, field)| format!("\n{indent}{}:{}", yaml_key(key), yaml(field, &deeper)))
            .collect(),
        Value::Array(items) if !items.is_empty() => items
            .iter()
            .map(|item| format!("\n{indent}-{}", yaml(item, &deeper)))
            .collect(),
        scalar => format!(" {scalar}"),
    }
}

fn yaml_key(key: &str) -> String {
    let is_word = !key.is_empty()
        && key
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
    if is_word {
        key.to_owned()
    } else {
        Value::from(key).to_string()
    }
}
