//! Runs dockerd on a lab host, as a real peer to test against.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use skep_lab::{Host, request, within};

/// dockerd starts its own containerd only if it finds no containerd socket. The mount namespace hides the machine's
/// socket, and releases dockerd's mounts on exit. The host name is set in a UTS namespace.
const SCRIPT: &str = r#"echo "$0" > /proc/sys/kernel/hostname && mkdir -p /run/containerd \
&& mount -t tmpfs tmpfs /run/containerd && exec "$@""#;

/// The dockerd that hosts start: that of the folder `SKEP_PEER`, if it is set, else the installed one.
pub fn dockerd() -> Result<PathBuf> {
    let named = std::env::var_os("SKEP_PEER").map(PathBuf::from);
    let folders = named
        .into_iter()
        .chain(["/usr/sbin", "/usr/bin"].map(PathBuf::from));
    let mut programs = folders.map(|folder| folder.join("dockerd"));
    let found = programs.find(|program| program.exists());
    found.context("dockerd: install Debian's package docker.io (cargo xtask install does)")
}

/// The newest dockerd of this machine, which `cargo xtask install` fetches: it can use containerd's image store.
pub fn newest_dockerd() -> Result<PathBuf> {
    let named = std::env::var_os("SKEP_PEER").map(PathBuf::from);
    let program = named
        .unwrap_or_else(|| crate::tool("docker-engine"))
        .join("dockerd");
    if !program.exists() {
        bail!(
            "{} is missing: run `cargo xtask install`",
            program.display()
        );
    }
    Ok(program)
}

/// `PATH` with dockerd's own directory first.
fn search_path(program: &Path) -> Result<std::ffi::OsString> {
    let others = std::env::var_os("PATH").unwrap_or_default();
    let folders = program.parent().map(Path::to_owned).into_iter();
    Ok(std::env::join_paths(
        folders.chain(std::env::split_paths(&others)),
    )?)
}

/// How long dockerd may take until it answers.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts dockerd on a host that runs skep, with the data root `docker` and the socket `docker.sock` in the host's
/// directory. `command` launches it on the host, possibly through a wrapper. It is killed with the lab.
#[allow(clippy::zombie_processes)]
pub fn start_dockerd_beside(
    host: &Host,
    mut command: Command,
    program: &Path,
    flags: &[&str],
) -> Result<()> {
    let at = |name: &str| host.dir.join(name);
    let log = File::create(at("dockerd.log"))?;
    let socket = at("docker.sock");
    command
        .env("PATH", search_path(program)?)
        .arg("--data-root")
        .arg(at("docker"))
        .arg("--exec-root")
        .arg(at("docker-run"))
        .arg("--pidfile")
        .arg(at("docker.pid"))
        .args(["--host", &format!("unix://{}", socket.display())])
        .args(["--cgroup-parent", host.cgroup()])
        .args(flags)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log);
    command.spawn().context("start dockerd")?;
    within(START_TIMEOUT, "dockerd answers", || {
        match request(&socket, "GET", "/_ping", None) {
            Ok(answer) if answer.status == 200 => Ok(()),
            Ok(answer) => Err(answer.text()),
            Err(error) => Err(error.to_string()),
        }
    })
}

/// A host that can run dockerd.
pub trait DockerdHost {
    /// Starts dockerd on this host's directories and socket, and waits until it answers.
    fn start_dockerd(&mut self, flags: &[&str]) -> Result<()>;

    /// The same with a dockerd of the caller's choice.
    fn start_dockerd_of(&mut self, program: &Path, flags: &[&str]) -> Result<()>;
}

impl DockerdHost for Host {
    fn start_dockerd(&mut self, flags: &[&str]) -> Result<()> {
        self.start_dockerd_of(&dockerd()?, flags)
    }

    fn start_dockerd_of(&mut self, program: &Path, flags: &[&str]) -> Result<()> {
        self.prepare_exec_root()?;
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.dir.join("daemon.log"))?;
        let mut command = self.inside("unshare");
        command
            .env("PATH", search_path(program)?)
            .args(["--uts", "--mount", "--propagation", "slave", "--"])
            .args(["sh", "-c", SCRIPT, &self.name])
            .arg(program)
            .arg("--data-root")
            .arg(self.data_root())
            .arg("--exec-root")
            .arg(self.exec_root())
            .args(["--host", &self.docker_host()])
            .arg("--pidfile")
            .arg(self.dir.join("dockerd.pid"))
            .args(["--cgroup-parent", self.cgroup()])
            // Swarm needs no default bridge, and its subnet may overlap with the machine's.
            .arg("--bridge=none")
            .args(flags)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        let child = command
            .spawn()
            .context("start nsenter (Debian: util-linux)")?;
        self.await_daemon(child)
    }
}
