//! Paths and queries of requests.

use crate::error::CliError;

/// A path with a percent-encoded query.
pub fn url(path: &str, query: &[(&str, &str)]) -> String {
    let query: Vec<_> = query
        .iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| format!("{name}={}", escape_query(value)))
        .collect();
    if query.is_empty() {
        path.to_owned()
    } else {
        format!("{path}?{}", query.join("&"))
    }
}

/// The same where empty values are sent too, and a name may come more than once.
pub fn url_of(path: &str, query: &[(&str, String)]) -> String {
    let query: Vec<_> = query
        .iter()
        .map(|(name, value)| format!("{name}={}", escape_query(value)))
        .collect();
    match query.is_empty() {
        true => path.to_owned(),
        false => format!("{path}?{}", query.join("&")),
    }
}

/// Percent-encodes a query value, with `+` for a space.
pub fn escape_query(text: &str) -> String {
    escape(text).replace("%20", "+")
}

/// Percent-encodes all but what is safe anywhere in a URL.
pub fn escape(text: &str) -> String {
    text.bytes().fold(String::new(), |mut escaped, byte| {
        if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) {
            escaped.push(char::from(byte));
        } else {
            escaped.push_str(&format!("%{byte:02X}"));
        }
        escaped
    })
}

/// `-f key=value` flags as the query parameter `filters`: `{"key":{"value":true}}`.
pub fn filters(given: &[String]) -> Result<String, CliError> {
    let mut all: std::collections::BTreeMap<&str, std::collections::BTreeMap<&str, bool>> =
        Default::default();
    for filter in given.iter().filter(|filter| !filter.is_empty()) {
        let (key, value) = filter.split_once('=').ok_or_else(|| {
            CliError::new(format!(
                "invalid argument \"{filter}\" for \"--filter\" flag: bad format of filter (expected name=value)"
            ))
        })?;
        all.entry(key.trim())
            .or_default()
            .insert(value.trim(), true);
    }
    if all.is_empty() {
        return Ok(String::new());
    }
    serde_json::to_string(&all).map_err(|error| CliError::new(error.to_string()))
}
