//! [`Daemon`]: stops an engine's daemon and restarts it the same way, as a systemd unit or a plain process.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Access, access};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open};
use serde::{Deserialize, Serialize};
use skep_files::FileError;
use skep_objects::encoding;

use crate::error::{AdoptError, Result};
use crate::systemd;

const DOCKERS_SETTINGS: &str = "/etc/docker/daemon.json";
/// How long a daemon may take to stop, with all containers. Each has its own stop timeout, ten seconds by default.
const STOP_TIMEOUT: Timespec = Timespec {
    tv_sec: 600,
    tv_nsec: 0,
};

/// All sources of a dockerd's settings.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct DockerdSettings {
    pub arguments: Vec<String>,
    pub environment: BTreeMap<String, String>,
    pub file: serde_json::Value,
}

/// How a daemon runs, so that it can be restarted the same way.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Daemon {
    /// Units of systemd, the socket's first; none for a plain process.
    units: Vec<String>,
    /// Program and arguments.
    pub command: Vec<String>,
    environment: BTreeMap<String, String>,
    folder: PathBuf,
    pid: i32,
}

impl Daemon {
    /// The one that serves a socket; `unit` is what it is called where systemd runs it.
    pub fn serving(socket: &Path, unit: &str) -> Result<Self> {
        let stream = UnixStream::connect(socket).map_err(FileError::on("connect to", socket))?;
        let peer = rustix::net::sockopt::socket_peercred(&stream);
        let peer = peer.map_err(FileError::on("get the peer process of", socket))?;
        let mut pid = peer.pid.as_raw_pid();
        let units = systemd::units_of(pid, unit)?;
        if let Some(service) = units.last() {
            pid = systemd::main_process(service)?;
        }
        let read = |name: &str| {
            let path = format!("/proc/{pid}/{name}");
            let text = fs::read(&path).map_err(FileError::on("read", &path))?;
            let words = text
                .split(|byte| *byte == 0)
                .filter(|word| !word.is_empty());
            let words = words.map(|word| String::from_utf8_lossy(word).into_owned());
            Ok::<Vec<String>, AdoptError>(words.collect())
        };
        let mut command = read("cmdline")?;
        if let (Some(program), Some(first)) = (program_of(pid), command.first_mut()) {
            *first = program;
        }
        let environment = read("environ")?;
        let environment = environment.iter().filter_map(|it| it.split_once('='));
        Ok(Self {
            units,
            command,
            environment: environment
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            folder: fs::read_link(format!("/proc/{pid}/cwd")).unwrap_or_else(|_| "/".into()),
            pid,
        })
    }

    /// The value of a flag that it was started with.
    pub fn flag(&self, name: &str) -> Option<&str> {
        let mut words = self.command.iter().map(String::as_str);
        let word = words.find(|word| word.split('=').next() == Some(name))?;
        let value = word.split_once('=').map(|(_, value)| value);
        value.or_else(|| words.next())
    }

    /// Where a dockerd has its sockets and network namespaces.
    pub fn exec_root(&self) -> PathBuf {
        let in_settings = || {
            let file = self.flag("--config-file").unwrap_or(DOCKERS_SETTINGS);
            let settings: serde_json::Value =
                serde_json::from_slice(&std::fs::read(file).ok()?).ok()?;
            settings["exec-root"].as_str().map(PathBuf::from)
        };
        let given = self
            .flag("--exec-root")
            .map(PathBuf::from)
            .or_else(in_settings);
        given.unwrap_or_else(|| "/var/run/docker".into())
    }

    /// Fails if this dockerd would certainly not start. `skepd` reads the same configuration file.
    pub fn check_dockerd(&self, skepd: &Self) -> Result<()> {
        match (self.units.last(), self.command.first()) {
            (Some(unit), _) if !systemd::is_loaded(unit)? => {
                return Err(self.failed("start", &format!("{unit} is masked or missing")));
            }
            (None, Some(program)) => {
                access(program, Access::EXEC_OK).map_err(FileError::on("start", program))?;
            }
            _ => {}
        }
        match self.configuration()? {
            Some((file, settings)) => self.check_settings(&file, &settings, skepd),
            None => Ok(()),
        }
    }

    /// A dockerd's configuration file and its content, unless it has none.
    fn configuration(&self) -> Result<Option<(PathBuf, serde_json::Value)>> {
        let named = self.flag("--config-file");
        let file = self.folder.join(named.unwrap_or(DOCKERS_SETTINGS));
        let bytes = match fs::read(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound && named.is_none() => {
                return Ok(None);
            }
            bytes => bytes.map_err(FileError::on("read", &file))?,
        };
        let text = encoding::decode(&bytes).map_err(|why| AdoptError::content(&file, why))?;
        match serde_json::from_str(&text) {
            Err(why) if !text.trim().is_empty() => Err(AdoptError::content(&file, why)),
            settings => Ok(settings.ok().map(|it| (file, it))),
        }
    }

    pub fn settings(&self) -> Result<DockerdSettings> {
        Ok(DockerdSettings {
            arguments: self.command.iter().skip(1).cloned().collect(),
            environment: self.environment.clone(),
            file: self.configuration()?.unwrap_or_default().1,
        })
    }

    /// What `--validate` prints with one more environment variable.
    pub fn validate_with(&self, variable: &str, value: String) -> Result<String> {
        let mut asked = self.clone();
        asked.environment.insert(variable.to_owned(), value);
        asked.output_with("--validate")
    }

    /// dockerd rejects unknown keys. Before release 23 it has no `--validate`, so the file is searched for keys that
    /// only skep has as flags.
    fn check_settings(
        &self,
        file: &Path,
        settings: &serde_json::Value,
        skepd: &Self,
    ) -> Result<()> {
        let has = |help: &str, key: &str| help.contains(&format!(" --{key} "));
        let help = self.output_with("--help")?;
        if has(&help, "validate") {
            return self.run_with("--validate");
        }
        let skeps_help = skepd.output_with("--help")?;
        let mut keys = settings.as_object().into_iter().flat_map(|it| it.keys());
        match keys.find(|key| has(&skeps_help, key) && !has(&help, key)) {
            None => Ok(()),
            Some(key) => Err(AdoptError::Refused(format!(
                "dockerd would not start with {key:?} in {}: move that setting to /etc/skep/daemon.json",
                file.display()
            ))),
        }
    }

    /// Whether systemd runs it.
    pub fn has_unit(&self) -> bool {
        !self.units.is_empty()
    }

    /// systemd's units for it, the service at the end.
    pub fn units(&self) -> &[String] {
        &self.units
    }

    /// The root of the host's files as it sees them, while it runs.
    pub fn root(&self) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root", self.pid))
    }

    /// Stops the daemon and waits for it to exit.
    pub fn stop(&self) -> Result<()> {
        if self.has_unit() {
            return self.systemctl("stop");
        }
        let Some(pid) = Pid::from_raw(self.pid) else {
            return Ok(());
        };
        // It may have exited already.
        let Ok(handle) = pidfd_open(pid, PidfdFlags::empty()) else {
            return Ok(());
        };
        let program = PathBuf::from(&self.command[0]);
        // After a reboot another process may have its pid.
        if program_of(self.pid).as_ref() != Some(&self.command[0]) {
            return Ok(());
        }
        kill_process(pid, Signal::TERM).map_err(FileError::on("stop", &program))?;
        let mut ended = [PollFd::new(&handle, PollFlags::IN)];
        match poll(&mut ended, Some(&STOP_TIMEOUT)) {
            Ok(0) => Err(self.failed("stop", "timed out waiting for it to exit")),
            Err(error) => Err(FileError::on("wait for", program)(error).into()),
            Ok(_) => Ok(()),
        }
    }

    /// Starts it as it was. A plain process writes to `log`.
    #[allow(clippy::zombie_processes)] // it outlives this one
    pub fn start(&mut self, log: &Path) -> Result<()> {
        if self.has_unit() {
            // Avoids systemd's start rate limit.
            let _ = self.systemctl("reset-failed");
            return self.systemctl("start");
        }
        let file = File::options().create(true).append(true).open(log);
        let file = file.map_err(FileError::on("open", log))?;
        let other = file.try_clone().map_err(FileError::on("open", log))?;
        let mut command = self.as_command()?;
        command.stdin(Stdio::null()).stdout(file).stderr(other);
        // Ctrl-C in this terminal must not reach the daemon.
        command.process_group(0);
        let child = command.spawn();
        let child = child.map_err(FileError::on("start", &self.command[0]))?;
        self.pid = i32::try_from(child.id()).unwrap_or(0);
        Ok(())
    }

    /// Runs the program with the daemon's settings and one more flag, and waits for it to exit.
    pub fn run_with(&self, flag: &str) -> Result<()> {
        self.output_with(flag).map(drop)
    }

    fn output_with(&self, flag: &str) -> Result<String> {
        let mut command = self.as_command()?;
        let output = command.arg(flag).stdin(Stdio::null()).output();
        let output = output.map_err(FileError::on("start", &self.command[0]))?;
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            false => Err(AdoptError::Refused(
                String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            )),
        }
    }

    fn as_command(&self) -> Result<Command> {
        let Some((program, arguments)) = self.command.split_first() else {
            return Err(self.failed("start", "its command line is unknown"));
        };
        let mut command = Command::new(program);
        command.args(arguments).current_dir(&self.folder);
        command.env_clear().envs(&self.environment);
        // It would tell systemd that the service is ready.
        command.env_remove("NOTIFY_SOCKET").env_remove("LISTEN_FDS");
        Ok(command)
    }

    fn systemctl(&self, verb: &str) -> Result<()> {
        let mut words = vec![verb];
        words.extend(self.units.iter().map(String::as_str));
        systemd::ctl(&words).map(drop)
    }

    fn failed(&self, doing: &str, why: &str) -> AdoptError {
        let program = self.command.first().map_or("", String::as_str);
        AdoptError::Api {
            request: format!("{doing} {program}"),
            why: why.trim().to_owned(),
        }
    }
}

/// A process's executable, without the " (deleted)" suffix that an upgrade leaves.
fn program_of(pid: i32) -> Option<String> {
    let program = fs::read_link(format!("/proc/{pid}/exe")).ok()?;
    let program = program.display().to_string();
    Some(program.trim_end_matches(" (deleted)").to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_dockerd_would_refuse_are_found_before_anything_stops() {
        let dir = tempfile::tempdir().unwrap();
        let daemon = |flags: &str| {
            let script = format!("[ $1 = --help ] && echo ' {flags} ' || ! echo invalid >&2");
            let command = ["/bin/sh", "-c", &script, "--config-file=daemon.json"];
            Daemon {
                command: command.map(str::to_owned).into(),
                folder: dir.path().to_owned(),
                ..Daemon::default()
            }
        };
        let check = |flags: &str, settings: &str| {
            fs::write(dir.path().join("daemon.json"), settings).unwrap();
            let checked = daemon(flags).check_dockerd(&daemon("--debug --dashboard"));
            checked.err().map(|it| it.to_string()).unwrap_or_default()
        };
        assert_eq!(check("--debug", r#"{"debug": true, "log-opts": {}}"#), "");
        let refusal = check("--debug", r#"{"dashboard": ":8443"}"#);
        assert!(refusal.contains("with \"dashboard\""), "{refusal}");
        assert!(check("--validate", "{}").contains("invalid"));
    }
}
