//! AppArmor profiles. The kernel takes them compiled, which `apparmor_parser` does, as for Docker.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use parking_lot::Mutex;

use crate::container::spec::oci::SecurityOptions;
use crate::error::{EngineError, Result};

/// The profile of containers that name none.
pub(crate) const DEFAULT: &str = "docker-default";
const UNCONFINED: &str = "unconfined";
const SOURCE: &str = include_str!("docker-default.profile");
/// The profiles that the kernel has.
const LOADED: &str = "/sys/kernel/security/apparmor/profiles";
const PARSERS: [&str; 2] = ["/usr/sbin/apparmor_parser", "/sbin/apparmor_parser"];

/// Whether this kernel confines processes by AppArmor.
#[must_use]
pub fn is_enabled() -> bool {
    let enabled = std::fs::read_to_string("/sys/module/apparmor/parameters/enabled");
    enabled.is_ok_and(|text| text.starts_with('Y')) && Path::new(LOADED).exists()
}

/// The profile of a container. `default` is the daemon's setting.
pub(super) fn choose(options: &SecurityOptions, privileged: bool, default: &str) -> String {
    let asked = options.apparmor.as_deref();
    let chosen = match asked.filter(|name| !name.is_empty()) {
        Some(name) => name,
        None if privileged => UNCONFINED,
        None if !default.is_empty() => default,
        None => DEFAULT,
    };
    match chosen {
        // Without the parser the profile cannot be loaded.
        DEFAULT if !is_loaded(DEFAULT) && parser().is_none() => UNCONFINED.to_owned(),
        chosen => chosen.to_owned(),
    }
}

fn parser() -> Option<&'static str> {
    PARSERS.into_iter().find(|path| Path::new(path).exists())
}

fn is_loaded(name: &str) -> bool {
    std::fs::read_to_string(LOADED).is_ok_and(|text| lists(&text, name))
}

/// `docker-default (enforce)`.
fn lists(profiles: &str, name: &str) -> bool {
    let mut names = profiles
        .lines()
        .filter_map(|line| line.rsplit_once(" (").map(|(name, _)| name));
    names.any(|loaded| loaded == name)
}

/// Loads the default profile when the kernel has none of that name. Reloading AppArmor removes profiles
/// that are not in its files, so each start checks. Blocks.
pub(crate) fn ensure(profile: &str) -> Result<()> {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    if profile != DEFAULT || is_loaded(DEFAULT) {
        return Ok(());
    }
    let failed = |why: String| {
        EngineError::Start(format!(
            "AppArmor enabled on system but the {DEFAULT} profile could not be loaded: {why}"
        ))
    };
    let parser = parser().ok_or_else(|| failed("apparmor_parser not found".to_owned()))?;
    let load = || -> std::io::Result<std::process::Output> {
        let mut child = Command::new(parser)
            .args(["--replace", "--skip-cache"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        if let Some(mut input) = child.stdin.take() {
            input.write_all(SOURCE.as_bytes())?;
        }
        child.wait_with_output()
    };
    let output = load().map_err(|error| failed(format!("{parser}: {error}")))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(failed(
            String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        )),
    }
}

/// At the daemon's start, so that no container waits for the compiler.
pub(crate) fn prepare() {
    if !is_enabled() {
        return;
    }
    if parser().is_none() && !is_loaded(DEFAULT) {
        tracing::warn!(
            "AppArmor is on, and containers run unconfined: apparmor_parser is missing (Debian: apparmor)"
        );
    } else if let Err(error) = ensure(DEFAULT) {
        tracing::warn!(%error, "loading the AppArmor profile failed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_has_the_profile_that_it_names() {
        let check = |asked: Option<&str>, privileged, default, expect| {
            let options = SecurityOptions {
                apparmor: asked.map(str::to_owned),
                ..SecurityOptions::default()
            };
            assert_eq!(choose(&options, privileged, default), expect);
        };
        check(Some("mine"), false, "", "mine");
        check(Some("mine"), true, "ours", "mine");
        check(Some("unconfined"), false, "", "unconfined");
        check(None, true, "ours", "unconfined");
        check(None, false, "ours", "ours");
    }

    #[test]
    fn loaded_profiles_are_matched_by_their_whole_name() {
        let profiles =
            "/usr/bin/man (enforce)\ndocker-default (enforce)\nnvidia modprobe (complain)\n";
        assert!(lists(profiles, DEFAULT) && lists(profiles, "nvidia modprobe"));
        assert!(!lists(profiles, "docker") && !lists("", DEFAULT));
    }
}
