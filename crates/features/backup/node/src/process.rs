//! Runs the backup worker process.

use std::process::ExitCode;

use skep_restic::{Event, Job, Outcome, Running};
use tokio_util::sync::CancellationToken;

use super::{BackupFailure, Result};

/// The subcommand that starts the worker.
pub const ROLE: &str = "backup-worker";

/// Runs one job and exits.
pub fn main() -> ExitCode {
    skep_restic::worker::main()
}

/// Runs a job in a worker process. On `cancelled` the worker cleans up before this returns.
pub(super) async fn run(
    job: Job,
    progress: impl Fn(u64, u64),
    status: &skep_image::Progress,
    cancelled: CancellationToken,
) -> Result<Outcome> {
    let started = Running::start(ROLE, &job).await;
    let mut running = started.map_err(BackupFailure::Start)?;
    // The process alone has the keys from here on.
    drop(job);
    let ended = async {
        loop {
            match running.next().await {
                Event::Progress { files, bytes } => progress(files, bytes),
                Event::Waiting(owner) => status.status(format!(
                    "Waiting for the repository, which is locked by {owner}"
                )),
                Event::Done(outcome) => return Ok(*outcome),
                Event::Failed { kind, message } => {
                    return Err(BackupFailure::Job { kind, message });
                }
            }
        }
    };
    let ended = cancelled.run_until_cancelled(ended).await;
    running.end().await;
    ended.unwrap_or(Err(BackupFailure::Cancelled))
}
