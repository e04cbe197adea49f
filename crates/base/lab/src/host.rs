//! One host: a namespace, a directory, a daemon.

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, bail};
use nix::mount::{MsFlags, mount};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::clean;
use crate::command::{Output, inside, run};
use crate::http::{self, Answer};
use crate::wait::{DEADLINE, within};

/// A namespace with a directory, in which a daemon runs or not.
#[derive(Debug)]
pub struct Host {
    pub name: String,
    /// The pinned network namespace.
    pub namespace: PathBuf,
    /// The address of its `eth0`.
    pub address: Ipv4Addr,
    pub dir: PathBuf,
    /// The skep that its next daemon and [`Host::skep`] run.
    pub program: PathBuf,
    /// Variables for its next daemon.
    pub environment: Vec<(String, String)>,
    cgroup: String,
    flags: Vec<String>,
    daemon: Option<Child>,
    /// A daemon that an upgrade has started in its place.
    successor: Option<u32>,
}

impl Host {
    pub(crate) fn new(
        name: &str,
        namespace: PathBuf,
        address: Ipv4Addr,
        dir: PathBuf,
        program: &Path,
        cgroup: String,
        flags: &[String],
    ) -> Result<Self> {
        fs::create_dir_all(&dir)?;
        Ok(Self {
            name: name.to_owned(),
            namespace,
            address,
            dir,
            program: program.to_owned(),
            environment: Vec::new(),
            cgroup,
            flags: flags.to_vec(),
            daemon: None,
            successor: None,
        })
    }

    pub fn socket(&self) -> PathBuf {
        self.dir.join("skep.sock")
    }

    /// `unix://` and the socket, for `DOCKER_HOST`.
    pub fn docker_host(&self) -> String {
        format!("unix://{}", self.socket().display())
    }

    /// The daemon's `--exec-root`: in memory while the host is up, as `/run` is.
    pub fn exec_root(&self) -> PathBuf {
        self.dir.join("run")
    }

    /// The daemon's `--data-root`.
    pub fn data_root(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// The cgroup that the host's containers are below.
    pub fn cgroup(&self) -> &str {
        &self.cgroup
    }

    /// Starts the daemon and waits until it answers.
    pub fn start(&mut self) -> Result<()> {
        self.start_with(&[])
    }

    /// The same with more flags.
    pub fn start_with(&mut self, flags: &[&str]) -> Result<()> {
        self.prepare_exec_root()?;
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.dir.join("daemon.log"))?;
        let mut command = self.inside("unshare");
        // The name is set in a UTS namespace of the daemon's own.
        let script = r#"echo "$0" > /proc/sys/kernel/hostname && exec "$@""#;
        command
            .args(["--uts", "--", "sh", "-c", script, &self.name])
            .arg(&self.program)
            .arg("daemon");
        command
            .arg("--data-root")
            .arg(self.data_root())
            .arg("--exec-root")
            .arg(self.exec_root())
            .args(["--host", &self.docker_host()])
            .arg("--pidfile")
            .arg(self.dir.join("skep.pid"))
            .args(["--cgroup-parent", &self.cgroup])
            .args(&self.flags)
            .args(flags)
            .envs(self.environment.iter().cloned())
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        let child = command
            .spawn()
            .context("start nsenter (Debian: util-linux)")?;
        self.await_daemon(child)
    }

    /// Mounts the exec root, unless it is there from an earlier daemon.
    pub fn prepare_exec_root(&self) -> Result<()> {
        mount_tmpfs(&self.exec_root(), MsFlags::MS_NOSUID | MsFlags::MS_NODEV)
    }

    /// Puts the data root into memory, so that the host's disk usage does not depend on this machine's.
    pub fn mount_own_disk(&self) -> Result<()> {
        mount_tmpfs(&self.data_root(), MsFlags::empty())
    }

    /// Adopts the daemon that was started, and waits until it answers.
    pub fn await_daemon(&mut self, child: Child) -> Result<()> {
        self.daemon = Some(child);
        let socket = self.socket();
        let name = self.name.clone();
        let ended = within(DEADLINE, &format!("the daemon of {name} answers"), || {
            let child = self.daemon.as_mut();
            if let Some(status) = child.and_then(|child| child.try_wait().ok().flatten()) {
                return Ok(Some(status));
            }
            match http::request(&socket, "GET", "/_ping", None) {
                Ok(answer) if answer.status == 200 => Ok(None),
                Ok(answer) => Err(answer.text()),
                Err(error) => Err(error.to_string()),
            }
        })?;
        match ended {
            None => Ok(()),
            Some(status) => bail!("the daemon of {name} ended with {status}"),
        }
    }

    /// The daemon's process id.
    pub fn pid(&self) -> Option<u32> {
        self.successor.or(self.daemon.as_ref().map(Child::id))
    }

    /// Gives the next daemon a file of its own, which `swarm upgrade` may replace.
    pub fn use_own_program(&mut self) -> Result<()> {
        let own = self.dir.join("skep");
        fs::hard_link(&self.program, &own).or_else(|_| fs::copy(&self.program, &own).map(drop))?;
        self.program = own;
        Ok(())
    }

    /// Takes over the daemon that runs after a `swarm upgrade`.
    pub fn adopt_upgraded_daemon(&mut self) -> Result<()> {
        self.successor = Some(fs::read_to_string(self.dir.join("skep.pid"))?.parse()?);
        Ok(())
    }

    /// Stops the daemon as a service manager would, and waits for it.
    pub fn stop(&mut self) {
        self.end(Signal::SIGTERM);
    }

    /// Kills the daemon, to simulate a crash.
    pub fn kill(&mut self) {
        self.end(Signal::SIGKILL);
    }

    /// Kills everything on the host at once: only its disk is left.
    pub fn lose_power(&mut self) {
        self.kill();
        clean::lose_power(&self.dir, &self.exec_root(), self.cgroup())
            .expect("everything on the host ends");
    }

    /// Sends the daemon a signal.
    pub fn signal(&self, signal: Signal) {
        if let Some(pid) = self.pid().and_then(|pid| i32::try_from(pid).ok()) {
            // It may have exited already.
            let _ = kill(Pid::from_raw(pid), signal);
        }
    }

    fn end(&mut self, signal: Signal) {
        self.signal(signal);
        if let Some(pid) = self.successor.take() {
            let has_exited = || {
                fs::read_link(format!("/proc/{pid}/exe"))
                    .err()
                    .ok_or_else(String::new)
            };
            // The next start fails if it has not.
            let _ = within(DEADLINE, "the daemon exits", has_exited);
        }
        if let Some(mut child) = self.daemon.take() {
            let _ = child.wait();
        }
    }

    /// A command that will run in the host's network namespace.
    pub fn inside(&self, program: &str) -> Command {
        inside(&self.namespace, program)
    }

    /// Runs Docker's command line against this host.
    pub fn docker(&self, args: &[&str]) -> Output {
        run(self.client("docker", args), None)
    }

    /// The same with something to read on standard input.
    pub fn docker_with_input(&self, args: &[&str], input: &[u8]) -> Output {
        run(self.client("docker", args), Some(input))
    }

    /// Runs skep's own command line against this host.
    pub fn skep(&self, args: &[&str]) -> Output {
        run(self.client(&self.program.to_string_lossy(), args), None)
    }

    /// Runs any program with `DOCKER_HOST` set to this host.
    pub fn run_client(&self, program: &str, args: &[&str]) -> Output {
        run(self.client(program, args), None)
    }

    fn client(&self, program: &str, args: &[&str]) -> Command {
        let mut command = self.inside(program);
        command
            .args(args)
            .env("DOCKER_HOST", self.docker_host())
            .env("DOCKER_CONFIG", self.dir.join("docker"));
        command
    }

    pub fn api(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Answer> {
        http::request(&self.socket(), method, path, body)
    }

    /// Sends an API request with an extra header.
    pub fn api_with(
        &self,
        method: &str,
        path: &str,
        header: (&str, &str),
        body: Option<&Value>,
    ) -> Result<Answer> {
        http::request_with(&self.socket(), method, path, header, body)
    }

    /// Sends the API a body that is not JSON.
    pub fn upload(&self, path: &str, body: &[u8]) -> Result<Answer> {
        http::upload(&self.socket(), path, body)
    }

    /// The last lines of the daemon's log.
    pub fn log_tail(&self) -> String {
        let text = fs::read_to_string(self.dir.join("daemon.log")).unwrap_or_default();
        let lines: Vec<_> = text.lines().collect();
        lines[lines.len().saturating_sub(60)..].join("\n")
    }
}

/// Does nothing if something is mounted there.
fn mount_tmpfs(dir: &Path, flags: MsFlags) -> Result<()> {
    fs::create_dir_all(dir)?;
    if clean::mounts(dir).iter().any(|mounted| mounted == dir) {
        return Ok(());
    }
    mount(Some("tmpfs"), dir, Some("tmpfs"), flags, Some("mode=755"))
        .with_context(|| format!("mount a tmpfs at {}", dir.display()))
}

impl Drop for Host {
    fn drop(&mut self) {
        self.kill();
    }
}
