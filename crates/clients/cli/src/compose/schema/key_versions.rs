//! The version of Docker's format in which each key was introduced.
//!
//! Docker has a schema for each version from 3.0 on, and refuses keys of later versions.

use serde_json::Value;

use super::super::dialect;
use crate::error::CliError;

/// The section, the place below an entry, the keys there, and the minor version that introduced them. `*`
/// stands for any name.
const KEYS_SINCE: &[(&str, &str, &[&str], u32)] = &[
    ("services", "", &["secrets"], 1),
    ("services", "", &["configs", "credential_spec"], 3),
    ("services", "", &["isolation"], 5),
    ("services", "", &["init"], 7),
    ("services", "", &["cgroupns_mode"], 9),
    ("services", "", &["oom_score_adj"], 13),
    ("services", "build", &["cache_from"], 2),
    ("services", "build", &["labels"], 3),
    ("services", "build", &["network", "target"], 4),
    ("services", "build", &["shm_size"], 5),
    ("services", "build", &["extra_hosts"], 9),
    ("services", "credential_spec", &["config"], 8),
    ("services", "deploy", &["endpoint_mode"], 2),
    ("services", "deploy", &["rollback_config"], 7),
    ("services", "deploy.placement", &["preferences"], 3),
    (
        "services",
        "deploy.placement",
        &["max_replicas_per_node"],
        8,
    ),
    ("services", "deploy.resources.limits", &["pids"], 9),
    (
        "services",
        "deploy.resources.reservations",
        &["generic_resources"],
        5,
    ),
    ("services", "deploy.update_config", &["order"], 4),
    ("services", "healthcheck", &["start_period"], 4),
    ("services", "healthcheck", &["start_interval"], 12),
    ("services", "networks.*", &["driver_opts"], 13),
    ("services", "volumes.*", &["tmpfs"], 6),
    ("networks", "", &["attachable"], 2),
    ("networks", "", &["name"], 5),
    ("volumes", "", &["name"], 4),
    ("secrets", "", &["name"], 5),
    (
        "secrets",
        "",
        &["driver", "driver_opts", "template_driver"],
        8,
    ),
    ("configs", "", &["name"], 5),
    ("configs", "", &["template_driver"], 8),
];
/// Sections, and the minor version that introduced them.
const SECTIONS_SINCE: &[(&str, u32)] = &[("secrets", 1), ("configs", 3)];
/// Keys that `build` had from the beginning. From 3.12 on it can have any.
const BUILD_KEYS: [&str; 3] = ["args", "context", "dockerfile"];
const ANY_BUILD_KEY_SINCE: u32 = 12;
/// The version from which ports and volumes of a service can be maps.
const LONG_FORMS_SINCE: u32 = 2;

#[derive(Clone, Copy)]
pub(super) struct SectionRules<'a> {
    pub(super) is_compose: bool,
    /// The minor version of the file.
    pub(super) minor: u32,
    pub(super) section: &'a str,
    /// The length of the entry's own place, such as `services.web`.
    pub(super) entry_length: usize,
}

impl SectionRules<'_> {
    /// The version that introduced a key, if the file's is older.
    pub(super) fn newer_version(self, at: &str, key: &str) -> Option<u32> {
        let since = key_since(self.section, self.place_in_entry(at), key);
        (since > self.minor).then_some(since)
    }

    /// Refuses a map as an item of a list if the version only has the short form.
    pub(super) fn may_be_long(self, at: &str) -> Result<(), CliError> {
        let below = self.place_in_entry(at);
        let short = if below.starts_with("ports.") {
            "string or number"
        } else if below.starts_with("volumes.") {
            "string"
        } else {
            return Ok(());
        };
        if self.section != "services" || self.minor >= LONG_FORMS_SINCE {
            return Ok(());
        }
        Err(CliError::new(format!("{at} must be a {short}")))
    }

    /// Removes the entry from a place. Its name may have dots, so the place cannot be split at them.
    pub(super) fn place_in_entry(self, at: &str) -> &str {
        let below = at.get(self.entry_length..).unwrap_or_default();
        below.strip_prefix('.').unwrap_or(below)
    }
}

pub(super) fn too_new_error(at: &str, key: &str, since: u32) -> CliError {
    CliError::new(format!(
        "{at} Additional property {key} is not allowed\n(\"{key}\" needs version 3.{since})"
    ))
}

/// The minor version of a file of Docker's format.
pub(in crate::compose) fn minor(file: &Value) -> Result<u32, CliError> {
    let version = dialect::version(file)?;
    let minor = version.strip_prefix("3.").map(str::parse);
    Ok(minor.and_then(Result::ok).unwrap_or_default())
}

pub(super) fn section_since(name: &str) -> u32 {
    match SECTIONS_SINCE.iter().find(|(section, _)| *section == name) {
        Some((_, since)) => *since,
        None if name.starts_with("x-") => 4,
        None => 0,
    }
}

/// `below` is the place in an entry of the section, such as `deploy.placement`.
fn key_since(section: &str, below: &str, key: &str) -> u32 {
    let is_here = |place: &str| match place.strip_suffix('*') {
        Some(start) => below.starts_with(start),
        None => below == place,
    };
    let found = KEYS_SINCE
        .iter()
        .find(|(of, place, keys, _)| *of == section && is_here(place) && keys.contains(&key));
    match found {
        Some((.., since)) => *since,
        None if below.is_empty() && key.starts_with("x-") => 7,
        None if section == "services" && below == "build" && !BUILD_KEYS.contains(&key) => {
            ANY_BUILD_KEY_SINCE
        }
        None => 0,
    }
}
