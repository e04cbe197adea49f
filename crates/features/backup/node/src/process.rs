//! Runs the backup worker process.

use std::process::ExitCode;

use skep_restic::{DumpWriter, Event, Job, Outcome, Pause, Running};
use tokio_util::sync::CancellationToken;

use super::{BackupFailure, Backups, Result};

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
    run_with_pause(job, None, progress, status, cancelled).await
}

/// The same for a backup that may ask to pause the writers of this volume.
pub(super) async fn run_with_pause(
    job: Job,
    volume: Option<(&Backups, &str)>,
    progress: impl Fn(u64, u64),
    status: &skep_image::Progress,
    cancelled: CancellationToken,
) -> Result<Outcome> {
    let mut running = start(job).await?;
    let ended = cancelled.run_until_cancelled(outcome(&mut running, volume, progress, status));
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
    let both = async { tokio::try_join!(outcome(&mut running, None, progress, status), written) };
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
    volume: Option<(&Backups, &str)>,
    progress: impl Fn(u64, u64),
    status: &skep_image::Progress,
) -> Result<Outcome> {
    let mut paused = None;
    loop {
        match running.next().await {
            Event::Progress { files, bytes } => progress(files, bytes),
            Event::Waiting(owner) => status.status(format!(
                "Waiting for the repository, which is locked by {owner}"
            )),
            Event::Pause(Pause::Begin) => {
                if let Some((backups, volume)) = volume {
                    match backups.pause_writers(volume).await {
                        Ok(writers) => paused = Some(writers),
                        Err(error) => status
                            .status(format!("The writers of {volume} were not paused: {error}")),
                    }
                }
                running.answer(paused.is_some()).await;
            }
            Event::Pause(Pause::End) => {
                let has_lasted = match paused.take() {
                    Some(writers) => writers.resume().await,
                    None => false,
                };
                running.answer(has_lasted).await;
            }
            Event::Done(outcome) => return Ok(*outcome),
            Event::Failed { kind, message } => {
                return Err(BackupFailure::Job { kind, message });
            }
        }
    }
}
