//! Hooks: commands that run in the container of a volume, before and after its backup.

use std::time::Duration;

use futures::StreamExt as _;
use skep_engine::Engine;
use skep_objects::api::exec::{ExecCreate, ExecStart};

/// A dump of a large database takes its time.
const TIMEOUT: Duration = Duration::from_secs(6 * 60 * 60);
/// How much of a failed command's output is reported.
const MAX_OUTPUT_BYTES: usize = 500;

/// Runs a command with the container's shell. An error says what it wrote last.
pub(super) async fn run(engine: &Engine, container: &str, command: &str) -> Result<(), String> {
    let ended = tokio::time::timeout(TIMEOUT, run_to_end(engine, container, command)).await;
    ended.unwrap_or_else(|_| Err("timed out after 6 hours".to_owned()))
}

async fn run_to_end(engine: &Engine, container: &str, command: &str) -> Result<(), String> {
    let shell = ["/bin/sh", "-c", command].map(str::to_owned);
    let request = ExecCreate {
        attach_stdout: true,
        attach_stderr: true,
        cmd: Some(shell.into()),
        ..ExecCreate::default()
    };
    let to_text = |error: skep_engine::EngineError| error.to_string();
    let id = engine
        .exec_create(container, request)
        .await
        .map_err(to_text)?;
    let streams = engine.exec_start(&id, &ExecStart::default()).await;
    let mut said = Vec::new();
    if let Some(mut streams) = streams.map_err(to_text)? {
        // Nothing is typed.
        drop(streams.input.take());
        while let Some(piece) = streams.output.next().await {
            if let Ok((_, bytes)) = piece {
                said.extend_from_slice(&bytes);
                let more = said.len().saturating_sub(MAX_OUTPUT_BYTES);
                said.drain(..more);
            }
        }
    }
    let ended = engine.exec_inspect(&id).map_err(to_text)?;
    match ended.exit_code {
        Some(0) => Ok(()),
        code => {
            let code = code.map_or_else(|| "no code".to_owned(), |code| format!("code {code}"));
            let said = String::from_utf8_lossy(&said);
            Err(match said.trim() {
                "" => format!("it ended with {code}"),
                said => format!("it ended with {code}: {said}"),
            })
        }
    }
}
