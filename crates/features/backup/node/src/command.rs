//! Runs commands in containers: hooks, dumps, and what loads and checks a dump.

use std::time::Duration;

use futures::StreamExt as _;
use skep_engine::{AttachedStreams, Engine, EngineError, StreamKind};
use skep_objects::api::exec::{ExecCreate, ExecStart};
use tokio::io::AsyncWriteExt as _;

/// A dump of a large database takes its time.
const TIMEOUT: Duration = Duration::from_secs(6 * 60 * 60);
/// How much of a failed command's output is reported.
const MAX_OUTPUT_BYTES: usize = 500;

/// A container that writes to a volume.
#[derive(Debug, Clone)]
pub(super) struct Writer {
    pub id: String,
    pub name: String,
    /// Where it has the volume. Commands get that as `SKEP_VOLUME`.
    pub mount_path: String,
}

/// A command that has started.
pub(super) struct Exec<'a> {
    engine: &'a Engine,
    id: String,
    streams: AttachedStreams,
    /// The end of what it has said, for the error.
    messages: Vec<u8>,
}

impl<'a> Exec<'a> {
    pub async fn start(
        engine: &'a Engine,
        container: &Writer,
        words: Vec<String>,
        has_input: bool,
    ) -> Result<Self, String> {
        let request = ExecCreate {
            attach_stdin: has_input,
            attach_stdout: true,
            attach_stderr: true,
            env: Some(vec![format!("SKEP_VOLUME={}", container.mount_path)]),
            cmd: Some(words),
            ..ExecCreate::default()
        };
        let to_text = |error: EngineError| error.to_string();
        let created = engine.exec_create(&container.id, request).await;
        let id = created.map_err(to_text)?;
        let started = engine.exec_start(&id, &ExecStart::default()).await;
        Ok(Self {
            engine,
            id,
            streams: started.map_err(to_text)?.ok_or("it has no output")?,
            messages: Vec::new(),
        })
    }

    /// The next part of its standard output, or `None` at the end. Lost output is an error.
    pub async fn next_output(&mut self) -> Result<Option<impl AsRef<[u8]> + use<>>, String> {
        while let Some(piece) = self.streams.output.next().await {
            match piece.map_err(|error| error.to_string())? {
                (StreamKind::Stdout, bytes) => return Ok(Some(bytes)),
                (_, bytes) => keep_tail(&mut self.messages, &bytes, MAX_OUTPUT_BYTES),
            }
        }
        Ok(None)
    }

    /// Reads the rest of its output. The error says what it wrote last.
    pub async fn finish(mut self) -> Result<(), String> {
        // Processes that it has left behind may write on, which is no failure.
        while let Ok(Some(bytes)) = self.next_output().await {
            keep_tail(&mut self.messages, bytes.as_ref(), MAX_OUTPUT_BYTES);
        }
        let ended = self.engine.exec_inspect(&self.id);
        let code = match ended.map_err(|error| error.to_string())?.exit_code {
            Some(0) => return Ok(()),
            Some(code) => format!("code {code}"),
            None => "no code".to_owned(),
        };
        Err(match String::from_utf8_lossy(&self.messages).trim() {
            "" => format!("it ended with {code}"),
            said => format!("it ended with {code}: {said}"),
        })
    }
}

/// Runs a command to its end, with a file as its input if one is given.
pub(super) async fn run(
    engine: &Engine,
    container: &Writer,
    words: Vec<String>,
    input: Option<tokio::fs::File>,
) -> Result<(), String> {
    with_timeout(async {
        let mut exec = Exec::start(engine, container, words, input.is_some()).await?;
        let pipe = exec.streams.input.take();
        let feed = async {
            let Some((file, mut pipe)) = input.zip(pipe) else {
                return Ok(());
            };
            let mut file = tokio::io::BufReader::with_capacity(1 << 20, file);
            let copied = tokio::io::copy_buf(&mut file, &mut pipe).await;
            let closed = pipe.shutdown().await;
            copied.and(closed)
        };
        let (fed, ended) = tokio::join!(feed, exec.finish());
        ended?;
        fed.map_err(|error| format!("it has not read all of its input: {error}"))
    })
    .await
}

pub(super) async fn with_timeout<T>(
    command: impl Future<Output = Result<T, String>>,
) -> Result<T, String> {
    let ended = tokio::time::timeout(TIMEOUT, command).await;
    ended.unwrap_or_else(|_| Err("timed out after 6 hours".to_owned()))
}

/// Appends `bytes`, and keeps only the last `limit` bytes.
pub(super) fn keep_tail(tail: &mut Vec<u8>, bytes: &[u8], limit: usize) {
    tail.extend_from_slice(&bytes[bytes.len().saturating_sub(limit)..]);
    tail.drain(..tail.len().saturating_sub(limit));
}
