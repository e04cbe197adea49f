//! Pauses the writers of a volume for the last pass of its backup.
//!
//! A process of its own freezes their cgroups, and thaws them when its input closes or the time is over. So a daemon that
//! dies or hangs leaves nothing frozen. It prints a line when they are frozen, and exits with 0 if that has lasted until the end.

use std::io::{self, BufRead as _, Write as _};
use std::process::{ExitCode, Stdio};
use std::sync::mpsc;
use std::time::Instant;

use skep_restic::MAX_PAUSE;
use skep_runtime::cgroup::{self, Cgroup, CgroupPaths};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};

use super::Backups;

/// The subcommand that starts the process.
pub const PAUSE_ROLE: &str = "backup-pause";

/// Dropping it ends the pause too.
pub(super) struct PausedWriters {
    process: Child,
    cgroups: Vec<CgroupPaths>,
    _turn: tokio::sync::OwnedMutexGuard<()>,
}

impl Backups {
    /// Returns when all containers that can write to the volume are frozen.
    pub(super) async fn pause_writers(&self, volume: &str) -> io::Result<PausedWriters> {
        let turn = self.0.pause.clone().lock_owned().await;
        let mut cgroups = Vec::new();
        for id in self
            .running_writers(volume)
            .await
            .map_err(io::Error::other)?
        {
            // One that has exited meanwhile writes nothing.
            cgroups.extend(self.0.engine.cgroup_of(&id).await);
        }
        let mut process = Command::new("/proc/self/exe")
            .arg(PAUSE_ROLE)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn()?;
        let (Some(input), Some(output)) = (&mut process.stdin, process.stdout.take()) else {
            return Err(io::Error::other("no pipe to the process that pauses"));
        };
        let line = serde_json::to_string(&cgroups)? + "\n";
        input.write_all(line.as_bytes()).await?;
        let answer =
            tokio::time::timeout(5 * MAX_PAUSE, BufReader::new(output).lines().next_line()).await;
        let paused = PausedWriters {
            process,
            cgroups,
            _turn: turn,
        };
        if matches!(answer, Ok(Ok(Some(_)))) {
            return Ok(paused);
        }
        paused.resume().await;
        Err(io::Error::other("they could not be frozen in time"))
    }
}

impl PausedWriters {
    /// Returns whether they have been frozen until now.
    pub async fn resume(mut self) -> bool {
        // Waiting closes its input.
        let ended = tokio::time::timeout(MAX_PAUSE, self.process.wait()).await;
        let code = ended.ok().and_then(|status| status.ok()?.code());
        if code.is_none() {
            // It was killed, or hangs.
            let _ = self.process.start_kill();
            for paths in self.cgroups {
                let _ = Cgroup::open(paths).thaw();
            }
        }
        code == Some(0)
    }
}

/// The entry point of the process.
pub fn pause_main() -> ExitCode {
    // The service manager kills what is in the daemon's cgroup.
    cgroup::move_to_root(std::process::id());
    let mut line = String::new();
    let read = io::stdin().lock().read_line(&mut line);
    let Ok(Ok(paths)) = read.map(|_| serde_json::from_str::<Vec<CgroupPaths>>(&line)) else {
        eprintln!("this is started by the daemon");
        return ExitCode::FAILURE;
    };
    let mut cgroups: Vec<Cgroup> = paths.into_iter().map(Cgroup::open).collect();
    // What a user has paused stays so.
    cgroups.retain(|cgroup| !cgroup.is_frozen());
    let has_lasted = hold(&cgroups);
    for cgroup in &cgroups {
        // It may be gone.
        let _ = cgroup.thaw();
    }
    ExitCode::from(u8::from(!has_lasted))
}

/// Freezes the cgroups, and returns whether the input has closed in time, with all of them still frozen.
fn hold(cgroups: &[Cgroup]) -> bool {
    let deadline = Instant::now() + MAX_PAUSE;
    // Each may take as long as the whole pause.
    let are_frozen = std::thread::scope(|scope| {
        let threads = Vec::from_iter(cgroups.iter().map(|cgroup| scope.spawn(|| cgroup.freeze())));
        threads
            .into_iter()
            .all(|thread| thread.join().is_ok_and(|frozen| frozen.is_ok()))
    });
    if !are_frozen || writeln!(io::stdout(), "frozen").is_err() {
        return false;
    }
    let (closed, end) = mpsc::channel::<()>();
    let reader = std::thread::Builder::new().spawn(move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        let _ = closed.send(());
    });
    reader.is_ok()
        && end
            .recv_timeout(deadline.saturating_duration_since(Instant::now()))
            .is_ok()
        && cgroups.iter().all(Cgroup::is_frozen)
}
