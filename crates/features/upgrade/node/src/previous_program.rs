//! What a new program has to know about the one that it replaces: whether that is too old, and whether it can return.

use std::io::ErrorKind;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use skep_client::upgrade::{DIRECTORY, Outcome, Phase};
use skep_objects::capabilities::OUTDATED;

/// Refuses the upgrade if this process is a staged program, and the running daemon is outdated.
///
/// The command line checks that too, but the one that drives this upgrade may be outdated itself.
///
/// # Errors
/// The reason, for the operator.
pub fn check_staged(data_root: &Path) -> Result<(), String> {
    let own = std::env::current_exe().map_err(|error| format!("find this program: {error}"))?;
    if own.extension().is_none_or(|extension| extension != "new") {
        return Ok(());
    }
    let version = daemon_version(data_root)
        .map_err(|error| format!("read the version of the running daemon: {error}"))?;
    if is_outdated(&version) {
        return Err(OUTDATED.to_owned());
    }
    Ok(())
}

/// The upgrade script limits the time of this process.
fn daemon_version(data_root: &Path) -> std::io::Result<String> {
    let pid = std::fs::read_to_string(data_root.join("daemon.lock"))?;
    let mut daemon = Command::new(format!("/proc/{}/exe", pid.trim()));
    let output = daemon.arg0("skep").args(["daemon", "--version"]).output()?;
    if !output.status.success() {
        return Err(std::io::Error::other(output.status.to_string()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn is_outdated(version: &str) -> bool {
    let outdated = ["skep version 0.1.", "skep version 0.2."];
    outdated.iter().any(|prefix| version.starts_with(prefix))
}

/// Whether the upgrade script may still put the previous program back. Until it cannot, nothing may be stored in a shape
/// that only this program reads.
#[must_use]
pub fn is_upgrade_pending(data_root: &Path) -> bool {
    let phase = match std::fs::read_to_string(data_root.join(DIRECTORY).join("state")) {
        Ok(text) => Outcome::parse(&text).phase,
        Err(error) if error.kind() == ErrorKind::NotFound => Phase::Idle,
        Err(_) => Phase::Interrupted,
    };
    can_be_rolled_back(phase, is_own_program_replaced)
}

fn can_be_rolled_back(phase: Phase, is_replaced: impl FnOnce() -> bool) -> bool {
    match phase {
        Phase::Installing | Phase::Interrupted => true,
        // The script restores the previous program and says so before it stops the new daemon.
        Phase::RolledBack => is_replaced(),
        Phase::Idle | Phase::Done => false,
    }
}

/// The kernel appends " (deleted)" to the path of a program that was replaced, and no file has that name.
fn is_own_program_replaced() -> bool {
    !std::env::current_exe().is_ok_and(|path| path.exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_before_0_3_0_are_outdated() {
        for (version, expected) in [
            ("0.1.0", true),
            ("0.2.0", true),
            ("0.3.0", false),
            ("0.20.1", false),
        ] {
            let printed = format!("skep version {version}, build 1234abcd\n");
            assert_eq!(is_outdated(&printed), expected, "{version}");
        }
    }

    #[test]
    fn an_upgrade_is_pending_until_its_script_has_ended() {
        let pending =
            |state, is_replaced| can_be_rolled_back(Outcome::parse(state).phase, || is_replaced);
        assert!(pending("installing", false));
        assert!(pending("rolled-back it is too slow", true));
        assert!(!pending("rolled-back it is too slow", false));
        assert!(!pending("done", true));
        assert!(!pending("", true));
    }
}
