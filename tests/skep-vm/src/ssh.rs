//! Commands and files go into a server over SSH; one connection is kept open for all of them. A server in
//! namespaces is entered instead.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::disk::home;
use crate::here;

/// The way into the server of a folder.
pub struct Ssh {
    dir: PathBuf,
}

impl Ssh {
    /// The way into the server of this folder.
    pub fn new(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
        }
    }

    fn client(&self, deadline: Duration) -> Command {
        if let Some(init) = here::init(&self.dir) {
            return here::shell(init, deadline);
        }
        let port = std::fs::read_to_string(self.dir.join("port")).unwrap_or_default();
        let mut command = Command::new("timeout");
        command
            .args(["--foreground", &deadline.as_secs().to_string(), "ssh", "-i"])
            .arg(home().join("key"))
            .args(["-p", port.trim()]);
        let control = format!("ControlPath={}", self.dir.join("ssh").display());
        for option in [
            "StrictHostKeyChecking=no",
            "UserKnownHostsFile=/dev/null",
            "LogLevel=ERROR",
            "ControlMaster=auto",
            "ControlPersist=900",
            "ConnectTimeout=20",
            "ServerAliveInterval=30",
            &control,
        ] {
            command.args(["-o", option]);
        }
        command.arg("root@127.0.0.1");
        command
    }

    /// Runs a command with this terminal.
    pub fn run(&self, command: &str) -> Result<ExitStatus> {
        let mut client = self.client(Duration::from_secs(24 * 3600));
        client.arg(command).status().context("start ssh")
    }

    pub fn answers(&self) -> bool {
        let mut client = self.client(Duration::from_secs(25));
        let client = client.arg("true").stdin(Stdio::null());
        let status = client.stdout(Stdio::null()).stderr(Stdio::null()).status();
        status.is_ok_and(|status| status.success())
    }

    /// What a command prints; its failure is ours.
    pub fn ask(&self, command: &str) -> Result<String> {
        let output = self.script(command, Duration::from_secs(120))?;
        let text = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        if !output.status.success() {
            bail!("{command}: {}: {text}", output.status);
        }
        Ok(text)
    }

    /// Runs a script with bash, which has no input; standard output has its errors too.
    pub fn script(&self, script: &str, deadline: Duration) -> Result<Output> {
        // Stopping only the client would leave the script running, with its output open.
        let seconds = deadline.as_secs();
        let mut child = self
            .client(deadline + Duration::from_secs(10))
            .arg(format!("f=$(mktemp /run/step.XXXXXX); cat >$f; timeout -k 5 {seconds} bash $f </dev/null 2>&1; c=$?; rm -f $f; exit $c"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("start ssh")?;
        let input = child.stdin.take();
        // A server that is gone does not read; the exit code tells.
        let _ = input.map(|mut input| input.write_all(script.as_bytes()));
        Ok(child.wait_with_output()?)
    }

    /// Copies a file or a folder into a folder of the server.
    pub fn put(&self, file: &Path, folder: &str) -> Result<()> {
        let file = std::path::absolute(file)?;
        let (parent, name) = file
            .parent()
            .zip(file.file_name())
            .with_context(|| format!("{} is no file", file.display()))?;
        let mut tar = Command::new("tar")
            .arg("-C")
            .arg(parent)
            .args(["-chf", "-"])
            .arg(name)
            .stdout(Stdio::piped())
            .spawn()
            .context("start tar")?;
        let archive = tar.stdout.take().context("tar has no output")?;
        let unpack = format!("mkdir -p '{folder}' && tar -C '{folder}' --no-same-owner -xf -");
        let mut client = self.client(Duration::from_secs(600));
        let status = client.arg(unpack).stdin(archive).status()?;
        if !tar.wait()?.success() || !status.success() {
            bail!("{} was not copied", file.display());
        }
        Ok(())
    }

    /// Ends the connection that is kept.
    pub fn hang_up(&self) {
        let mut client = self.client(Duration::from_secs(10));
        let _ = client.args(["-O", "exit"]).stderr(Stdio::null()).status();
    }
}
