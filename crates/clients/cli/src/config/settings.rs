//! Parses `config.json` as Docker does: the first JSON value counts, names may be in any case, and a
//! setting with a mistake is left out.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value};
use skep_objects::encoding;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Text,
    Texts,
    Map,
    /// A map of texts.
    Pairs,
}

const SETTINGS: [(Kind, &[&str]); 4] = [
    (
        Kind::Text,
        &[
            "configFormat",
            "credsStore",
            "currentContext",
            "detachKeys",
            "imagesFormat",
            "networksFormat",
            "nodesFormat",
            "pluginsFormat",
            "psFormat",
            "secretFormat",
            "serviceInspectFormat",
            "servicesFormat",
            "statsFormat",
            "tasksFormat",
            "volumesFormat",
        ],
    ),
    (Kind::Texts, &["cliPluginsExtraDirs", "pruneFilters"]),
    (Kind::Map, &["auths", "plugins", "proxies"]),
    (
        Kind::Pairs,
        &["HttpHeaders", "aliases", "credHelpers", "features"],
    ),
];

/// Returns the settings, and the first mistake.
pub(super) fn read(bytes: &[u8]) -> (Value, Option<String>) {
    let nothing = || Value::Object(Map::new());
    if matches!(
        bytes,
        [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..]
    ) {
        let why =
            "line 1: the file starts with a byte order mark: save the file as UTF-8 without one";
        return (nothing(), Some(why.to_owned()));
    }
    let text = String::from_utf8_lossy(bytes);
    let mut values = serde_json::Deserializer::from_str(&text).into_iter::<Value>();
    match values.next() {
        None | Some(Ok(Value::Null)) => (nothing(), None),
        Some(Ok(Value::Object(fields))) => known_settings(fields),
        Some(Ok(other)) => {
            let why = format!(
                "json: cannot unmarshal {} into Go value of type configfile.ConfigFile",
                json_type(&other)
            );
            (nothing(), Some(why))
        }
        Some(Err(error)) => (nothing(), Some(encoding::json_problem(&text, &error))),
    }
}

/// Gives settings their proper names, and leaves out those with a wrong type. Also returns the first mistake.
fn known_settings(fields: Map<String, Value>) -> (Value, Option<String>) {
    let mut settings = Map::new();
    let mut mistakes = Vec::new();
    for (given, value) in fields {
        let known = SETTINGS.iter().find_map(|(kind, names)| {
            let name = names
                .iter()
                .find(|name| name.eq_ignore_ascii_case(&given))?;
            Some((*kind, *name))
        });
        let Some((kind, name)) = known else {
            settings.insert(given, value);
            continue;
        };
        match type_mismatch(kind, &value) {
            Some((odd, wanted)) => mistakes.push(format!(
                "json: cannot unmarshal {} into Go struct field ConfigFile.{name} of type {wanted}",
                json_type(odd)
            )),
            None => drop(settings.insert(name.to_owned(), value)),
        }
    }
    let auths = settings.get("auths").and_then(Value::as_object);
    mistakes.extend(
        auths
            .into_iter()
            .flat_map(Map::values)
            .filter_map(credentials_problem),
    );
    (Value::Object(settings), mistakes.into_iter().next())
}

/// Finds a value of a wrong type. Also returns the expected type.
fn type_mismatch(kind: Kind, value: &Value) -> Option<(&Value, &'static str)> {
    match (kind, value) {
        (_, Value::Null) | (Kind::Text, Value::String(_)) | (Kind::Map, Value::Object(_)) => None,
        (Kind::Texts, Value::Array(items)) => first_non_text(items.iter()),
        (Kind::Pairs, Value::Object(pairs)) => first_non_text(pairs.values()),
        (Kind::Text, other) => Some((other, "string")),
        (Kind::Texts, other) => Some((other, "[]string")),
        (Kind::Map | Kind::Pairs, other) => Some((other, "map[string]string")),
    }
}

fn first_non_text<'a>(
    mut values: impl Iterator<Item = &'a Value>,
) -> Option<(&'a Value, &'static str)> {
    let odd = values.find(|value| !value.is_string() && !value.is_null());
    odd.map(|value| (value, "string"))
}

fn json_type(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// What is wrong with the credentials of a registry.
fn credentials_problem(entry: &Value) -> Option<String> {
    let text = entry["auth"].as_str().filter(|text| !text.is_empty())?;
    match STANDARD.decode(text) {
        Ok(pair) if pair.contains(&b':') => None,
        Ok(_) => Some("Invalid auth configuration file".to_owned()),
        Err(_) => {
            let is_digit = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '/' | '=');
            let at = text.find(|c| !is_digit(c)).unwrap_or(text.len());
            Some(format!("illegal base64 data at input byte {at}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(bytes: &[u8], expected: Value, told: &str) {
        let (settings, mistake) = read(bytes);
        let shown = String::from_utf8_lossy(bytes);
        assert_eq!(settings, expected, "{shown}");
        assert_eq!(mistake.unwrap_or_default(), told, "{shown}");
    }

    #[test]
    fn files_are_read_as_docker_reads_them() {
        check(b"", json!({}), "");
        check(b" \r\n", json!({}), "");
        check(b"{\"psformat\": \"x\"}\r\n{}", json!({"psFormat": "x"}), "");
        check(b"{\"mine\": [1]}", json!({"mine": [1]}), "");
        check(
            b"{\"psFormat\": \"\xe9\"}",
            json!({"psFormat": "\u{fffd}"}),
            "",
        );
    }

    #[test]
    fn what_is_wrong_is_reported_and_the_rest_counts() {
        check(
            b"{\"psFormat\": 5, \"credsStore\": \"x\"}",
            json!({"credsStore": "x"}),
            "json: cannot unmarshal number into Go struct field ConfigFile.psFormat of type string",
        );
        check(
            b"{\"HttpHeaders\": {\"a\": 1}}",
            json!({}),
            "json: cannot unmarshal number into Go struct field ConfigFile.HttpHeaders of type string",
        );
        check(
            b"{\"auths\": {\"a\": {\"auth\": \"%%%\"}}}",
            json!({"auths": {"a": {"auth": "%%%"}}}),
            "illegal base64 data at input byte 0",
        );
        check(
            b"{\n  \"a\": 1,\n}",
            json!({}),
            "trailing comma at line 3 column 1",
        );
        let (settings, mistake) = read("```json\n{}\n```".as_bytes());
        assert_eq!(settings, json!({}));
        assert!(mistake.is_some_and(|text| text.ends_with("leave out the lines with ```")));
        let (settings, mistake) = read("\u{feff}{\"a\": 1}".as_bytes());
        assert_eq!(settings, json!({}));
        assert!(mistake.is_some_and(|text| text.contains("line 1: the file starts with a byte order mark")));
    }
}
