//! The values of the labels.

use crate::api::container::DeviceMapping;
use crate::go_bool;

/// A JSON array of texts, or texts separated by commas.
pub(super) fn parts(value: &str) -> Result<Vec<String>, String> {
    if value.starts_with('[') {
        return serde_json::from_str(value).map_err(|_| "is not a JSON array of texts".to_owned());
    }
    Ok(value
        .split(',')
        .map(|part| part.trim().to_owned())
        .collect())
}

/// Joins texts into the value of a label: with commas, or as a JSON array if a text contains a comma.
pub fn join_parts(parts: &[String]) -> String {
    if parts
        .iter()
        .any(|part| part.contains(',') || part.starts_with('['))
    {
        serde_json::Value::from(parts).to_string()
    } else {
        parts.join(",")
    }
}

/// Splits the value that [`join_parts`] made.
pub fn split_parts(value: &str) -> Vec<String> {
    if value.is_empty() {
        return Vec::new();
    }
    parts(value).unwrap_or_default()
}

/// A device in the value of a label or flag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Device {
    /// A node below `/dev`.
    Node(DeviceMapping),
    /// A device of the host's CDI specifications: `vendor.com/class=name`.
    Named(String),
}

/// `/dev/x[:/dev/y[:rwm]]`, `/dev/x:rwm`, or a CDI name.
pub fn parse_device(text: &str) -> Result<Device, String> {
    let named = text.split_once('=').and_then(|(kind, name)| {
        let (vendor, class) = kind.split_once('/')?;
        Some([vendor, class, name].iter().all(|part| !part.is_empty()))
    });
    if !text.starts_with('/') && named == Some(true) {
        return Ok(Device::Named(text.to_owned()));
    }
    let is_access = |text: &str| !text.is_empty() && text.chars().all(|c| "rwm".contains(c));
    let words: Vec<&str> = text.split(':').collect();
    let (host, inside, access) = match words[..] {
        [host] => (host, host, "rwm"),
        [host, access] if is_access(access) => (host, host, access),
        [host, inside] => (host, inside, "rwm"),
        [host, inside, access] => (host, inside, access),
        _ => return Err(format!("invalid device specification: {text}")),
    };
    if !is_access(access) {
        return Err(format!("invalid mode for device: {access}"));
    }
    if !host.starts_with('/') || !inside.starts_with('/') {
        return Err(format!("{text} is not an absolute path"));
    }
    Ok(Device::Node(DeviceMapping {
        path_on_host: host.to_owned(),
        path_in_container: inside.to_owned(),
        cgroup_permissions: access.to_owned(),
    }))
}

pub(super) fn check_security(option: &str) -> Result<(), String> {
    let (key, value) = option
        .split_once('=')
        .or_else(|| option.split_once(':'))
        .unwrap_or((option, ""));
    let is_good = match key {
        "no-new-privileges" => value.is_empty() || go_bool::parse(value).is_some(),
        "seccomp" | "apparmor" | "label" | "systempaths" => !value.is_empty(),
        _ => false,
    };
    if is_good {
        Ok(())
    } else {
        Err(format!("invalid --security-opt: {option:?}"))
    }
}

/// `64m`, `1.5g`, `1048576`.
pub fn parse_size(text: &str) -> Option<i64> {
    let lower = text.trim().to_ascii_lowercase();
    let digits = lower
        .find(|c: char| !c.is_ascii_digit() && c != '.')
        .unwrap_or(lower.len());
    let number: f64 = lower[..digits].parse().ok()?;
    let power = match lower[digits..]
        .trim()
        .trim_end_matches("ib")
        .trim_end_matches('b')
    {
        "" => 0,
        "k" => 1,
        "m" => 2,
        "g" => 3,
        "t" => 4,
        _ => return None,
    };
    let bytes = number * 1024f64.powi(power);
    #[allow(clippy::cast_possible_truncation)] // within range; parts of a byte are dropped
    (bytes < i64::MAX as f64).then_some(bytes as i64)
}
