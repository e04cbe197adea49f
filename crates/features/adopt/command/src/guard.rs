//! Prevents dockerd from starting while skep has its data, or after that was removed: at a reboot, a package upgrade, a
//! request to its socket, or the start of a service that needs it.
//!
//! ```text
//! /etc/systemd/system/<unit>.d/skep-adopt.conf   lets dockerd's units start only while there is neither of these:
//! <skep>/adopt/moved/journal                     with its first line skep has the containers
//! /run/skep/adopts                               a migration begins; a reboot takes this mark away
//! ```

use std::fs;
use std::path::{Path, PathBuf};

use skep_files::{Durability, FileError};

use crate::error::Result;
use crate::finding::Finding;
use crate::systemd::{self, ctl};
use crate::tree;

const FILE: &str = "skep-adopt.conf";
/// Sorts after the administrator's drop-ins, which may set `ExecStart`.
const ACTIVE_FILE: &str = "zzz-skep-adopt.conf";
const ACTIVE: &str = "\
# Written by `skep adopt`: this service starts skep instead of dockerd, for the units that depend on it.
[Unit]
ConditionPathExists=
[Service]
Type=oneshot
RemainAfterExit=yes
Restart=no
ExecStart=
ExecStart=systemctl start skep.service
ExecReload=
ExecReload=systemctl reload skep.service
ExecStop=
";
const MARK: &str = "/run/skep/adopts";
/// Debian, Docker and Snap each put dockerd into another folder.
const PROGRAMS: [&str; 3] = [
    "/usr/bin/dockerd",
    "/usr/sbin/dockerd",
    "/snap/docker/current/bin/dockerd",
];

/// Whether Docker can start at all. Another package may have taken the place of the one that ran.
pub(crate) fn is_docker_installed(program: Option<&String>) -> bool {
    let programs = PROGRAMS.into_iter().chain(program.map(String::as_str));
    programs.map(Path::new).any(Path::exists)
}

fn folder(unit: &str) -> PathBuf {
    Path::new("/etc/systemd/system").join(format!("{unit}.d"))
}

/// The drop-in for a unit. A percent sign would begin a specifier.
fn settings(unit: &str, journal: &Path) -> String {
    let journal = journal.display().to_string().replace('%', "%%");
    let mut text = format!(
        "# Written by `skep adopt`: skep runs what Docker ran on this host.\n\
         [Unit]\nConditionPathExists=!{journal}\nConditionPathExists=!{MARK}\n"
    );
    if unit.ends_with(".service") {
        // Services that start after Docker find skep at its socket. And systemd kills dockerd after 90 seconds, with
        // containers that have a longer time to stop still writing.
        text += "After=skep.service\n[Service]\nTimeoutStopSec=600\n";
    }
    text
}

/// Lets these units start only while `journal` is not there, and not before [`open`].
pub(crate) fn install(units: &[String], journal: &Path) -> Result<()> {
    let mark = Path::new(MARK);
    let made = fs::create_dir_all("/run/skep").and_then(|()| fs::write(mark, ""));
    made.map_err(FileError::on("write", mark))?;
    keep(units, journal)
}

/// Writes the settings, unless they are there.
pub(crate) fn keep(units: &[String], journal: &Path) -> Result<()> {
    let mut is_changed = false;
    for unit in units {
        let (folder, text) = (folder(unit), settings(unit, journal));
        let path = folder.join(FILE);
        if fs::read_to_string(&path).is_ok_and(|known| known == text) {
            continue;
        }
        fs::create_dir_all(&folder).map_err(FileError::on("create", &folder))?;
        skep_files::replace(&path, text.as_bytes(), 0o644, Durability::Full)
            .map_err(FileError::on("write", path))?;
        is_changed = true;
    }
    reload(is_changed)
}

/// Makes Docker's service active without dockerd. `BindsTo=` and `Requisite=` need that.
pub(crate) fn activate(units: &[String]) -> Result<Vec<Finding>> {
    let Some(service) = units.last() else {
        return Ok(Vec::new());
    };
    if !systemd::is_loaded("skep.service")? {
        return Ok(Vec::new());
    }
    let path = folder(service).join(ACTIVE_FILE);
    skep_files::replace(&path, ACTIVE.as_bytes(), 0o644, Durability::Full)
        .map_err(FileError::on("write", &path))?;
    reload(true)?;
    let commands = systemd::show("ExecStart", service)?;
    if commands.lines().all(|it| it.contains("skep.service")) {
        return Ok(systemd::restart(std::slice::from_ref(service)));
    }
    deactivate(units)?;
    let what = format!(
        "{service} stays inactive, because a drop-in after {ACTIVE_FILE} sets its command."
    );
    Ok(vec![Finding::warning(what, "Install skep-docker")])
}

/// Undoes [`activate`].
pub(crate) fn deactivate(units: &[String]) -> Result<()> {
    let Some(service) = units
        .last()
        .filter(|it| folder(it).join(ACTIVE_FILE).exists())
    else {
        return Ok(());
    };
    ctl(&["stop", service])?;
    tree::remove(&folder(service).join(ACTIVE_FILE))?;
    reload(true)
}

/// Removes the mark, so that the journal alone decides which engine runs.
pub(crate) fn open() -> Result<()> {
    tree::remove(Path::new(MARK))
}

/// Lets these units start.
pub(crate) fn remove(units: &[String]) -> Result<()> {
    open()?;
    let mut is_changed = false;
    for unit in units {
        let folder = folder(unit);
        for path in [FILE, ACTIVE_FILE].map(|it| folder.join(it)) {
            is_changed |= path.exists();
            tree::remove(&path)?;
        }
        // Others may have settings there.
        let _ = fs::remove_dir(folder);
    }
    reload(is_changed)
}

fn reload(is_changed: bool) -> Result<()> {
    match is_changed {
        true => ctl(&["daemon-reload"]).map(drop),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_units_settings_hold_its_condition() {
        let text = settings("docker.socket", Path::new("/srv/50%/adopt/moved/journal"));
        assert!(
            text.ends_with("[Unit]\nConditionPathExists=!/srv/50%%/adopt/moved/journal\nConditionPathExists=!/run/skep/adopts\n"),
            "{text}"
        );
        // It is wanted before skep can start.
        assert!(!text.contains("After="), "{text}");
    }
}
