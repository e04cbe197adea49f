//! The dialect of a stack file: Docker's format or the Compose Specification.
//!
//! A file with a version of Docker's format (`version: "3…"`) follows the rules of `docker stack
//! deploy`. A file without one follows the Compose Specification. `--dialect` overrides this. The two
//! differ in tables of keys, and in steps that only the specification has.
//! Under the name `docker`, Docker's rules apply to every file that they accept.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::ignored_keys;
use crate::error::CliError;
use crate::program;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// Docker's version 3. With `exact`, skep's additions are ignored too, as Docker does.
    Docker { exact: bool },
    /// The Compose Specification.
    Compose,
}

/// The newest known version of Docker's format is 3.13.
const NEWEST_MINOR: u32 = 13;

/// Keys that have no effect and are reported as deprecated.
const DEPRECATED: [(&str, &str); 2] = [
    (
        "container_name",
        "A task's container is named after its service.",
    ),
    (
        "expose",
        "It has no effect: within a network, all ports are open.",
    ),
];
const LIMITS_ADVICE: &str = "Limits belong under `deploy.resources`.";
/// Keys that Docker refuses, with advice.
const FORBIDDEN: [(&str, &str); 8] = [
    (
        "extends",
        "This format lacks it. Merge files by repeating --compose-file.",
    ),
    (
        "volume_driver",
        "Give each volume its `driver` in the file's `volumes` section.",
    ),
    (
        "volumes_from",
        "Mount the same named volume in each of the services.",
    ),
    ("cpu_quota", LIMITS_ADVICE),
    ("cpu_shares", LIMITS_ADVICE),
    ("cpuset", LIMITS_ADVICE),
    ("mem_limit", LIMITS_ADVICE),
    ("memswap_limit", LIMITS_ADVICE),
];

impl Dialect {
    /// `None` if the file decides.
    pub(crate) fn from_flag(text: &str) -> Result<Option<Self>, CliError> {
        match text {
            "" | "auto" => Ok(None),
            "docker" => Ok(Some(Self::Docker { exact: true })),
            "compose" => Ok(Some(Self::Compose)),
            other => Err(CliError::new(format!(
                "Invalid option {other} for flag --dialect (must be auto, docker or compose)"
            ))),
        }
    }

    pub(super) fn of(file: &Value) -> Self {
        match file.get("version") {
            None | Some(Value::Null) => Self::Compose,
            Some(_) => Self::Docker { exact: false },
        }
    }

    /// As with Docker, `stack config` (`is_shown`) does not tell the reason.
    pub(super) fn refuse_forbidden_keys(
        self,
        file: &Value,
        is_shown: bool,
    ) -> Result<(), CliError> {
        if self == Self::Compose {
            return Ok(());
        }
        let services = file["services"]
            .as_object()
            .into_iter()
            .flat_map(Map::values);
        let mut found: BTreeSet<(&str, &str)> = BTreeSet::new();
        for service in services {
            let is_there = |(key, _): &&(&str, &str)| service.get(*key).is_some();
            found.extend(FORBIDDEN.iter().filter(is_there));
        }
        if found.is_empty() {
            return Ok(());
        }
        if is_shown {
            return Err(CliError::new("Configuration contains forbidden properties"));
        }
        let lines: Vec<_> = found
            .iter()
            .map(|(key, advice)| format!("{key}: {advice}"))
            .collect();
        Err(CliError::new(format!(
            "Compose file contains unsupported options:\n\n{}\n",
            lines.join("\n\n")
        )))
    }

    /// Removes keys without effect, and returns warnings about them.
    pub(super) fn remove_ignored_keys(self, file: &mut Value) -> Vec<String> {
        let found = ignored_keys::found(self, file);
        let mut lines = Vec::new();
        if !found.is_empty() {
            lines.push(format!(
                "Ignoring unsupported options: {}\n",
                found.join(", ")
            ));
        }
        // Only skep adds the advice.
        if program::is_skep() && found.iter().any(|key| *key == "build") {
            lines.push(format!("{BUILD_ADVICE}\n"));
        }
        let Some(Value::Object(services)) = file.get_mut("services") else {
            return lines;
        };
        let deprecated: Vec<_> = DEPRECATED
            .into_iter()
            .filter(|(key, _)| services.values().any(|s| is_set(s, key)))
            .map(|(key, why)| format!("{key}: {why}"))
            .collect();
        if !deprecated.is_empty() {
            lines.push(format!(
                "Ignoring deprecated options:\n\n{}\n",
                deprecated.join("\n\n")
            ));
        }
        ignored_keys::remove_all(self, file);
        lines
    }
}

pub(super) const BUILD_ADVICE: &str = "Deploying a stack does not build images: add --build, or build them first with 'docker compose build'.";

fn is_set(service: &Value, key: &str) -> bool {
    service.get(key).is_some()
}

/// Checks the version. "3", an empty and a missing version mean the newest.
pub(super) fn version(file: &Value) -> Result<String, CliError> {
    let given = match &file["version"] {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        _ => return Err(CliError::new("version must be a string")),
    };
    let newest = format!("3.{NEWEST_MINOR}");
    let known = match given.as_str() {
        "" | "3" => return Ok(newest),
        "1" | "1.0" => {
            return Err(CliError::new("unsupported Compose file version: 1.0"));
        }
        other => other
            .strip_prefix("3.")
            .and_then(|minor| minor.parse::<u32>().ok()),
    };
    match known {
        Some(minor) if minor <= NEWEST_MINOR => Ok(given),
        _ => {
            let hint = match program::is_skep() && given.starts_with('2') {
                true => "\n(leave out \"version\", or use --dialect compose)",
                false => "",
            };
            Err(CliError::new(format!(
                "unsupported Compose file version: {given}{hint}"
            )))
        }
    }
}
