//! Parses the secret of a provider: a bare token, or `KEY=value` lines.

use std::collections::BTreeMap;

pub(crate) const DISABLE_CNAME: &str = "LEGO_DISABLE_CNAME_SUPPORT";

#[derive(Default)]
pub(crate) struct Credentials(BTreeMap<String, String>);

impl Credentials {
    /// A bare token is the value of the first of `keys`, if that is a token.
    pub fn parse(text: &str, keys: &[&str]) -> Result<Self, String> {
        let lines = text
            .trim_start_matches('\u{feff}')
            .lines()
            .map(str::trim)
            .zip(1..);
        let mut values = BTreeMap::new();
        for (line, number) in lines.filter(|(it, _)| !it.is_empty() && !it.starts_with('#')) {
            let token_key = keys
                .first()
                .filter(|it| it.ends_with("_TOKEN") && values.is_empty());
            let entry = assignment(line, keys).or_else(|| Some((token_key?.to_string(), line)));
            let (key, value) = entry.ok_or_else(|| {
                format!(
                    "line {number} is not KEY=value: the keys are {}",
                    keys.join(", ")
                )
            })?;
            if !keys.contains(&key.as_str()) && key != DISABLE_CNAME {
                return Err(format!(
                    "unknown key {key}: the keys are {}",
                    keys.join(", ")
                ));
            }
            let value = unquote(value).ok_or_else(|| {
                format!("{key} has a space, an unmatched quote or a non-ASCII character")
            })?;
            if !value.is_empty() && values.insert(key.clone(), value.to_owned()).is_some() {
                return Err(format!("{key} is set twice"));
            }
        }
        Ok(Self(values))
    }

    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    pub fn require(&self, key: &str) -> Result<&str, String> {
        self.get(key).ok_or_else(|| format!("{key} is missing"))
    }

    /// Some APIs quote the request in their errors.
    pub fn redact(&self, mut text: String) -> String {
        for (key, value) in &self.0 {
            if ["TOKEN", "SECRET", "ACCESS_KEY", "API_"]
                .iter()
                .any(|it| key.contains(it))
            {
                text = text.replace(value, "[redacted]");
            }
        }
        text
    }
}

/// Errors show keys, so a secret that contains `=`, as base64 does, must not pass for one.
fn assignment<'a>(line: &'a str, keys: &[&str]) -> Option<(String, &'a str)> {
    let (left, value) = line.split_once('=')?;
    let written = left.strip_prefix("export").unwrap_or(left).trim();
    let upper = written.to_ascii_uppercase();
    let looks_like_key = (written == upper || written == upper.to_ascii_lowercase())
        && upper
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || it == b'_')
        && (upper.contains('_') || upper.len() < 12);
    // lego has two spellings for the keys of Cloudflare and RFC 2136.
    let alias = upper
        .replace("DNSUPDATE_", "RFC2136_")
        .replace("CLOUDFLARE_EMAIL", "CF_API_EMAIL")
        .replace("CLOUDFLARE_", "CF_");
    match keys.contains(&alias.as_str()) {
        true => Some((alias, value)),
        false => looks_like_key.then_some((upper, value)),
    }
}

/// Also drops a comment after the value. No valid value contains a space.
fn unquote(text: &str) -> Option<&str> {
    let mut words = text
        .split_whitespace()
        .take_while(|it| !it.starts_with('#'));
    let word = words.next().unwrap_or_default();
    let inside = |quote| word.strip_prefix(quote)?.strip_suffix(quote);
    let value = inside('"').or(inside('\'')).unwrap_or(word);
    let is_plain = value
        .bytes()
        .all(|it| it.is_ascii_graphic() && !b"\"'".contains(&it));
    (is_plain && words.next().is_none()).then_some(value)
}
