//! Queries systemd for the units that run a daemon and those that depend on it.

use std::fs;
use std::path::Path;
use std::process::Command;

use skep_files::FileError;

use crate::error::{AdoptError, Result};
use crate::finding::Finding;

/// The reverse dependencies of a unit. A unit that has one of them on Docker usually runs containers.
const NEEDED_BY: &str = "RequiredBy,RequisiteOf,BoundBy,ConsistsOf,UpheldBy,WantedBy";

/// Whether systemd is the host's init.
pub(crate) fn is_init() -> bool {
    Path::new("/run/systemd/system").exists()
}

/// Runs systemd's command, and gives what it prints.
pub(crate) fn ctl(arguments: &[&str]) -> Result<String> {
    let output = Command::new("systemctl").args(arguments).output();
    let output = output.map_err(FileError::on("start", "systemctl"))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
        false => Err(AdoptError::Api {
            request: format!("systemctl {}", arguments.join(" ")),
            why: String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        }),
    }
}

pub(crate) fn show(properties: &str, unit: &str) -> Result<String> {
    ctl(&["show", "--value", "--property", properties, unit])
}

/// The units that run the process behind a socket, those of sockets first; none for a plain process. `name` is what the
/// service is called whose socket systemd itself listens on.
pub(crate) fn units_of(pid: i32, name: &str) -> Result<Vec<String>> {
    if !is_init() {
        return Ok(Vec::new());
    }
    let service = if pid == 1 {
        format!("{name}.service")
    } else {
        let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
        // A user's shell is in a service too, which must not be stopped.
        match service_in(&groups) {
            Some(service) if main_process(service)? == pid => service.to_owned(),
            _ => return Ok(Vec::new()),
        }
    };
    let starters = show("TriggeredBy", &service)?;
    let sockets = starters
        .split_whitespace()
        .filter(|unit| unit.ends_with(".socket"));
    let sockets = sockets.map(str::to_owned);
    Ok(sockets.chain([service.clone()]).collect())
}

/// The innermost service that `/proc/PID/cgroup` names. Below it a daemon may have groups of its own.
fn service_in(groups: &str) -> Option<&str> {
    let mut groups = groups.lines().flat_map(|line| line.rsplit('/'));
    groups.find(|group| group.ends_with(".service"))
}

/// The pid of a service's main process; 0 if it is not running.
pub(crate) fn main_process(service: &str) -> Result<i32> {
    Ok(show("MainPID", service)?.parse().unwrap_or(0))
}

/// Whether systemd has the unit, and it is not masked.
pub(crate) fn is_loaded(unit: &str) -> Result<bool> {
    Ok(show("LoadState", unit)? == "loaded")
}

/// Running services that need one of these units, directly or indirectly: they stop with it, or fail without it.
pub(crate) fn dependents(units: &[String]) -> Result<Vec<String>> {
    let mut all = units.to_vec();
    let mut next = 0;
    while let Some(unit) = all.get(next) {
        let needed_by = show(NEEDED_BY, unit)?;
        for name in needed_by.split_whitespace() {
            let is_new = name.ends_with(".service") && !all.iter().any(|known| known == name);
            if is_new && show("ActiveState", name)? == "active" {
                all.push(name.to_owned());
            }
        }
        next += 1;
    }
    Ok(all.split_off(units.len()))
}

/// Starts those of these services that do not run; says which do not start.
pub(crate) fn restart(services: &[String]) -> Vec<Finding> {
    let mut failed = Vec::new();
    for service in services {
        // It may have tried too often while no engine answered.
        let _ = ctl(&["reset-failed", service]);
        if let Err(error) = ctl(&["start", service]) {
            let advice = format!("It needs Docker. See `journalctl -u {service}`");
            failed.push(Finding::warning(
                format!("{service} failed to start: {error}."),
                advice,
            ));
        }
    }
    failed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_is_found_above_the_groups_that_it_made() {
        for (groups, expect) in [
            ("0::/system.slice/docker.service\n", Some("docker.service")),
            (
                "0::/system.slice/skep.service/daemon\n",
                Some("skep.service"),
            ),
            (
                "2:cpu:/\n1:name=systemd:/system.slice/snap.docker.dockerd.service\n",
                Some("snap.docker.dockerd.service"),
            ),
            ("0::/user.slice/user-0.slice/session-3.scope\n", None),
        ] {
            assert_eq!(service_in(groups), expect, "{groups}");
        }
    }
}
