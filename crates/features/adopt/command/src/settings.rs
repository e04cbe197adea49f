//! Gives skep the settings that dockerd has from its flags, environment and configuration file.
//!
//! Only the daemon knows its flags, so `skep daemon --validate` decides which it takes.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

pub use crate::daemon::DockerdSettings;
use crate::error::{AdoptError, Result};
use crate::finding::Finding;
use crate::host::Api;
use crate::migration::Migration;
use crate::step::Step;

/// In skep's data root: flags, one a line, that apply unless the daemon's own settings say otherwise.
pub const FILE: &str = "dockerd.flags";
/// With [`DockerdSettings`] as JSON in this variable, `--validate` prints an [`Inheritance`].
pub const VARIABLE: &str = "SKEP_DOCKERD_SETTINGS";
/// Without these, containers or the API could be exposed.
const PROTECTIVE: [&str; 4] = [
    "authorization-plugin",
    "default-network-opt",
    "ip6tables",
    "iptables",
];
/// Options of the default bridge that keep containers private: name, setting, and the value that does not.
const PRIVACY: [(&str, &str, &str); 2] = [
    ("host_binding_ipv4", "ip", "0.0.0.0"),
    ("enable_icc", "icc", "true"),
];

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Inheritance {
    /// `--name=value`.
    pub flags: Vec<String>,
    /// The other settings, each with the reason.
    pub lost: BTreeMap<String, String>,
}

/// Sets `migration.flags`. Findings have no values of flags, because a proxy's may contain a password.
pub(crate) fn survey(migration: &mut Migration, dockerd: &Api, skep: &Api) -> Result<Vec<Finding>> {
    let mut settings = migration.dockerd.settings()?;
    settings
        .arguments
        .push(format!("--host={}", migration.docker_host));
    let invalid = |why| AdoptError::Refused(format!("compare the settings of both daemons: {why}"));
    let answer = migration
        .skepd
        .validate_with(VARIABLE, serde_json::to_string(&settings).map_err(invalid)?)?;
    let Inheritance { mut flags, lost } = serde_json::from_str(&answer).map_err(invalid)?;
    let version = dockerd.get("/version")?;
    keep_open_file_limit(&mut flags, version["Version"].as_str().unwrap_or_default());
    let mut found = exposure(dockerd, skep, &flags)?;
    for (name, why) in lost {
        let what = format!("Docker's setting {name} is not migrated: {why}.");
        found.push(match PROTECTIVE.contains(&name.as_str()) {
            true => Finding::blocker(what, "Give both engines the same value"),
            false => Finding::warning(what, ""),
        });
    }
    let mut names: Vec<&str> = flags
        .iter()
        .filter_map(|it| it.trim_start_matches('-').split('=').next())
        .collect();
    names.sort_unstable();
    names.dedup();
    if !names.is_empty() {
        let (names, file) = (names.join(", "), migration.skep.join(FILE));
        found.push(Finding::migrated(format!(
            "These settings will be migrated to {}: {names}.",
            file.display()
        )));
    }
    migration.flags = flags;
    Ok(found)
}

/// Before release 29, Docker's packages gave containers at least this limit. Under skep's unit they would get 1,024.
fn keep_open_file_limit(flags: &mut Vec<String>, docker_version: &str) {
    const FLAG: &str = "--default-ulimit=nofile=";
    let major = docker_version.split('.').next().unwrap_or_default();
    let is_before_29 = major.parse().is_ok_and(|major: u32| major < 29);
    if is_before_29 && !flags.iter().any(|flag| flag.starts_with(FLAG)) {
        flags.push(format!("{FLAG}1048576"));
    }
}

pub(crate) fn step(skep: &Path, flags: &[String]) -> Result<Step> {
    Step::write(skep.join(FILE), flags.join("\n") + "\n", 0o600)
}

/// Compares the default bridges by the APIs: a file may have changed since dockerd read it, and skep does not change its
/// bridge while containers run on it.
fn exposure(dockerd: &Api, skep: &Api, flags: &[String]) -> Result<Vec<Finding>> {
    let bridges = [
        dockerd.find("/networks/bridge")?,
        skep.find("/networks/bridge")?,
    ]
    .map(Option::unwrap_or_default);
    let is_in_use = bridges[1]["Containers"]
        .as_object()
        .is_some_and(|it| !it.is_empty());
    let mut found = Vec::new();
    for (option, setting, open) in PRIVACY {
        let key = format!("com.docker.network.bridge.{option}");
        let [had, has] = bridges
            .each_ref()
            .map(|it| it["Options"][&key].as_str().unwrap_or(open));
        let will_have = !is_in_use && flags.contains(&format!("--{setting}={had}"));
        if had != open && had != has && !will_have {
            found.push(Finding::blocker(
                format!("Docker has the setting {setting}={had} and skep has {has}, which would expose containers."),
                format!("Put \"{setting}\" in skep's daemon.json, stop its containers, and restart skep"),
            ));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_open_file_limit_of_docker_before_29_is_kept_unless_one_is_set() {
        for (version, given, expected) in [
            ("20.10.24+dfsg1", "", "--default-ulimit=nofile=1048576"),
            (
                "28.5.2",
                "--default-ulimit=nofile=9",
                "--default-ulimit=nofile=9",
            ),
            ("29.0.0", "", ""),
        ] {
            let mut flags = given.split_whitespace().map(str::to_owned).collect();
            keep_open_file_limit(&mut flags, version);
            assert_eq!(flags.join(" "), expected, "{version}");
        }
    }
}
