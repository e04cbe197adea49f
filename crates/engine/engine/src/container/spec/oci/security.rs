//! `--security-opt`.

use std::path::{Path, PathBuf};

use skep_objects::api::container::HostConfig;
use skep_objects::go_bool;

use super::CapabilitySet;
use crate::container::confinement::{apparmor, selinux};
use crate::error::{EngineError, Result};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SecurityOptions {
    pub no_new_privileges: bool,
    pub seccomp: Seccomp,
    /// The container may change its own cgroup.
    pub writable_cgroups: bool,
    /// The AppArmor profile that was asked for.
    pub apparmor: Option<String>,
    /// Changes of the SELinux label.
    pub labels: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Seccomp {
    /// Docker's own profile.
    #[default]
    Default,
    Unconfined,
    /// A profile in Docker's JSON form, which the client has read from its file.
    Profile(String),
}

impl SecurityOptions {
    pub(crate) fn parse(host: &HostConfig) -> Result<Self> {
        let mut parsed = Self::default();
        if host.privileged {
            parsed.seccomp = Seccomp::Unconfined;
        }
        for option in host.security_opt.iter().flatten() {
            match option.as_str() {
                "no-new-privileges" => parsed.no_new_privileges = true,
                "writable-cgroups" => parsed.writable_cgroups = true,
                "disable" => parsed.labels.push("disable".to_owned()),
                _ => parsed.read(option)?,
            }
        }
        Ok(parsed)
    }

    /// Takes in an option with a value.
    fn read(&mut self, option: &str) -> Result<()> {
        let bad = |n: u8| EngineError::invalid(format!("invalid --security-opt {n}: \"{option}\""));
        let (key, value) = option
            .split_once('=')
            .or_else(|| option.split_once(':'))
            .ok_or_else(|| bad(1))?;
        let flag = || go_bool::parse(value).ok_or_else(|| bad(2));
        match key {
            "no-new-privileges" => self.no_new_privileges = flag()?,
            "seccomp" => {
                self.seccomp = match value {
                    "unconfined" => Seccomp::Unconfined,
                    "builtin" | "default" => Seccomp::Default,
                    profile => Seccomp::Profile(profile.to_owned()),
                }
            }
            "writable-cgroups" => self.writable_cgroups = flag()?,
            "apparmor" => self.apparmor = Some(value.to_owned()),
            "label" => self.labels.push(value.to_owned()),
            "systempaths" if value == "unconfined" => {}
            _ => return Err(bad(2)),
        }
        Ok(())
    }
}

/// Warnings for options that this kernel does not support. dockerd accepts them silently.
pub(crate) fn warnings(host: &HostConfig) -> Vec<String> {
    let mut warnings = Vec::new();
    for option in host.security_opt.iter().flatten() {
        let (key, value) = option.split_once(['=', ':']).unwrap_or((option, ""));
        let missing = match (key, value) {
            ("apparmor", "unconfined") | ("label", "disable") => continue,
            ("apparmor", _) if !apparmor::is_enabled() => "AppArmor",
            ("label", _) if !selinux::is_enabled() => "SELinux",
            _ => continue,
        };
        warnings.push(format!(
            "security option {option} has no effect: this kernel has no {missing}"
        ));
    }
    warnings
}

/// The compiled filter of a container; none when it is unconfined.
pub(crate) fn seccomp_filter(
    host: &HostConfig,
    capabilities: &CapabilitySet,
    cache: &Path,
) -> Result<Option<PathBuf>> {
    let names = capabilities.iter().copied();
    let filter = match SecurityOptions::parse(host)?.seccomp {
        Seccomp::Unconfined => return Ok(None),
        Seccomp::Default => skep_runtime::seccomp::default_filter(names, cache),
        Seccomp::Profile(json) => {
            skep_runtime::seccomp::profile_filter(json.as_bytes(), names, cache)
        }
    };
    filter
        .map(Some)
        .map_err(|error| EngineError::invalid(error.to_string()))
}

/// The profile as `config.json` has it: for a runtime that compiles it by itself, and where it says
/// more than which calls are open.
pub(crate) fn seccomp_profile(
    host: &HostConfig,
    capabilities: &CapabilitySet,
    is_external: bool,
) -> Result<Option<serde_json::Value>> {
    let seccomp = SecurityOptions::parse(host)?.seccomp;
    let says_more = |json: &str| json.contains("\"listenerPath\"") || json.contains("\"flags\"");
    let profile = match &seccomp {
        Seccomp::Default if is_external => None,
        Seccomp::Profile(json) if is_external || says_more(json) => Some(json.as_bytes()),
        Seccomp::Unconfined | Seccomp::Default | Seccomp::Profile(_) => return Ok(None),
    };
    let names = capabilities.iter().copied();
    let profile = skep_runtime::seccomp::oci_profile(profile, names);
    let profile = profile.map_err(|error| EngineError::invalid(error.to_string()))?;
    let json = serde_json::to_value(profile);
    json.map(Some)
        .map_err(|error| EngineError::invalid(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_switch_may_come_without_its_value() {
        let parse = |option: &str| {
            SecurityOptions::parse(&HostConfig {
                security_opt: Some(vec![option.to_owned()]),
                ..HostConfig::default()
            })
        };
        let open = |option: &str| parse(option).unwrap().writable_cgroups;
        assert!(open("writable-cgroups") && open("writable-cgroups=true"));
        assert!(!open("writable-cgroups=false"));
        assert!(parse("no-new-privileges").unwrap().no_new_privileges);
        assert!(parse("writable").is_err() && parse("writable-cgroups=2").is_err());
    }
}
