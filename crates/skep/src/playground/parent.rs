//! The process that the user starts. It reserves a name and a directory for the lab and starts a child that creates the
//! hosts. When the child exits for any reason, or on a signal, it removes everything.

use std::io::{Write, stderr, stdout};
use std::path::Path;
use std::process::{ExitCode, ExitStatus, Stdio};

use anyhow::{Context as _, Result, bail};
use skep_lab::{LabLocation, sweep_killed};
use tokio::process::Command;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::{guide, image};

/// Programs that make hosts, and the packages that bring them.
const TOOLS: [(&str, &str); 3] = [
    ("ip", "iproute2"),
    ("nsenter", "util-linux"),
    ("unshare", "util-linux"),
];

pub(super) fn run(args: &[String]) -> Result<ExitCode> {
    check()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(keep(args))
}

/// Checks the prerequisites before anything is created.
fn check() -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        bail!(
            "hosts are network namespaces, which only root can create. Try:\n\n    sudo {} playground\n",
            guide::own_name()
        );
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_there = |tool: &str| std::env::split_paths(&path).any(|dir| dir.join(tool).is_file());
    for (tool, package) in TOOLS {
        if !is_there(tool) {
            bail!("creating hosts requires {tool:?}: install the package {package}");
        }
    }
    image::check()
}

async fn keep(args: &[String]) -> Result<ExitCode> {
    // Caught from the start: an interrupted start is tidied up too.
    let mut signals = Signals::listen()?;
    match sweep_killed() {
        Ok(names) if names.is_empty() => {}
        Ok(names) => print_line(
            stdout(),
            &format!(
                "Removed leftovers of killed playgrounds: {}",
                names.join(", ")
            ),
        ),
        // This one has a place of its own.
        Err(error) => print_line(
            stdout(),
            &format!("Removing leftovers of a killed playground failed: {error:#}"),
        ),
    }
    let mut held = LabLocation::take(true)?;
    let location = held.location().clone();
    let program = std::env::current_exe().context("find this program's file")?;
    let mut child = Command::new(program)
        .arg("playground")
        .args(args)
        .arg("--place")
        .arg(&location.dir)
        .stdin(Stdio::null())
        // The terminal's Ctrl-C is for this process alone.
        .process_group(0)
        .spawn()
        .context("start the process that creates the hosts")?;
    let ended = tokio::select! {
        status = child.wait() => Some(status?),
        () = signals.any() => None,
    };
    match ended {
        None => {
            print_line(stdout(), "\nRemoving everything ...");
            child.kill().await?;
        }
        Some(status) if !status.success() => explain(status, &location.dir),
        Some(_) => {}
    }
    held.clear()?;
    Ok(match ended {
        Some(status) if !status.success() => ExitCode::FAILURE,
        _ => ExitCode::SUCCESS,
    })
}

/// Prints a line, also where the terminal is gone: what is left to do must be done all the same.
fn print_line(mut to: impl Write, line: &str) {
    let _ = writeln!(to, "{line}");
}

struct Signals([Signal; 3]);

impl Signals {
    fn listen() -> Result<Self> {
        Ok(Self([
            signal(SignalKind::interrupt())?,
            signal(SignalKind::terminate())?,
            signal(SignalKind::hangup())?,
        ]))
    }

    async fn any(&mut self) {
        let [interrupt, terminate, hangup] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    }
}

/// Shows what the daemons said of it. Why it failed, the child has told, where it could.
fn explain(status: ExitStatus, dir: &Path) {
    if status.code().is_none() {
        print_line(
            stderr(),
            &format!("skep playground: the process that creates the hosts ended with {status}"),
        );
    }
    let hosts = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let mut hosts: Vec<_> = hosts.map(|entry| entry.path()).collect();
    hosts.sort();
    for host in hosts {
        let Ok(log) = std::fs::read_to_string(host.join("daemon.log")) else {
            continue;
        };
        let name = host.file_name().unwrap_or_default().to_string_lossy();
        print_line(stderr(), &format!("\nFrom the log of {name}:"));
        for line in telling(&log) {
            print_line(stderr(), &format!("  {line}"));
        }
    }
}

/// How many lines of a log are shown.
const MAX_LOG_LINES: usize = 8;

/// The last lines that warn or tell of an error; without any, the last ones.
fn telling(log: &str) -> Vec<&str> {
    let warns = |line: &&str| {
        let mut words = line.split_whitespace().take(2);
        words.any(|word| matches!(word, "WARN" | "ERROR")) || line.contains("panicked")
    };
    let all: Vec<&str> = log.lines().collect();
    let warnings: Vec<&str> = all.iter().copied().filter(|line| warns(line)).collect();
    let chosen = if warnings.is_empty() { all } else { warnings };
    chosen[chosen.len().saturating_sub(MAX_LOG_LINES)..].to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_that_tell_of_a_trouble_are_shown() {
        let log = "2026-01-01T00:00:00Z  INFO skep: up\n2026-01-01T00:00:01Z ERROR skep: no room\n2026-01-01T00:00:02Z  INFO skep: on\n";
        assert_eq!(telling(log), ["2026-01-01T00:00:01Z ERROR skep: no room"]);
        assert_eq!(telling("a\nb\n"), ["a", "b"]);
        assert_eq!(telling(&"a line\n".repeat(20)).len(), MAX_LOG_LINES);
    }
}
