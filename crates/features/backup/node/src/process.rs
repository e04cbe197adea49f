//! Runs the backup worker process.

use std::process::ExitCode;

use skep_restic::{DumpWriter, Event, Job, Outcome, Running};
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
    let mut running = start(job).await?;
    let ended = cancelled.run_until_cancelled(outcome(&mut running, progress, status));
    let ended = ended.await;
    running.end().await;
    ended.unwrap_or(Err(BackupFailure::Cancelled))
}

/// The same for a backup with a dump, which `write` produces. The dump counts only if that succeeds.
pub(super) async fn run_with_dump(
    job: Job,
    write: impl AsyncFnOnce(&mut DumpWriter) -> Result<()>,
    progress: impl Fn(u64, u64),
    status: &skep_image::Progress,
    cancelled: CancellationToken,
) -> Result<Outcome> {
    let mut running = start(job).await?;
    let mut writer = running.take_dump_writer().ok_or(BackupFailure::Broken)?;
    let written = async {
        write(&mut writer).await?;
        // If the worker has failed, its last event has the reason.
        let _ = writer.finish().await;
        Ok(())
    };
    let both = async { tokio::try_join!(outcome(&mut running, progress, status), written) };
    let ended = cancelled.run_until_cancelled(both).await;
    drop(writer);
    running.end().await;
    Ok(ended.unwrap_or(Err(BackupFailure::Cancelled))?.0)
}

/// The process alone has the keys afterwards.
async fn start(job: Job) -> Result<Running> {
    let started = Running::start(ROLE, &job).await;
    started.map_err(BackupFailure::Start)
}

async fn outcome(
    running: &mut Running,
    progress: impl Fn(u64, u64),
    status: &skep_image::Progress,
) -> Result<Outcome> {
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
}
