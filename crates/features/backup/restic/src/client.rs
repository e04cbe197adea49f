//! Starts the backup worker for a job, and reads its events.

use std::io;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, BufWriter, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use crate::error::FailureKind;
use crate::input::MAX_FRAME_BYTES;
use crate::job::{Event, Job};

/// How long the worker may take to exit. Its own timeout is shorter.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// A running job. Dropping it cancels the job, which then cleans up.
#[derive(Debug)]
pub struct Running {
    child: Child,
    /// Closing it tells the worker to exit.
    input: Option<ChildStdin>,
    events: Lines<BufReader<ChildStdout>>,
}

/// Sends a backup's dump to its worker. Dropping it cancels the job, so it has to live until that has ended.
#[derive(Debug)]
pub struct DumpWriter(BufWriter<ChildStdin>);

impl DumpWriter {
    /// # Errors
    /// The worker has exited. Its last event says why.
    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        for frame in bytes.chunks(MAX_FRAME_BYTES) {
            let length = u32::try_from(frame.len()).map_err(io::Error::other)?;
            self.0.write_u32_le(length).await?;
            self.0.write_all(frame).await?;
        }
        Ok(())
    }

    /// Declares the dump complete. Without this the worker writes no snapshot.
    ///
    /// # Errors
    /// As [`Self::write`].
    pub async fn finish(&mut self) -> io::Result<()> {
        self.0.write_u32_le(0).await?;
        self.0.flush().await
    }
}

impl Running {
    /// The worker's input, for a backup with a dump. It can be taken once.
    pub fn take_dump_writer(&mut self) -> Option<DumpWriter> {
        let input = self.input.take()?;
        // A larger pipe saves context switches. The default works too.
        let _ = rustix::pipe::fcntl_setpipe_size(&input, MAX_FRAME_BYTES);
        Some(DumpWriter(BufWriter::with_capacity(MAX_FRAME_BYTES, input)))
    }

    /// Starts this program as `role`, in which it has to call [`crate::worker::main`].
    ///
    /// # Errors
    /// No process can be started.
    pub async fn start(role: &str, job: &Job) -> io::Result<Self> {
        // Also where the program's file was replaced meanwhile.
        let mut command = Command::new("/proc/self/exe");
        let command = command.arg(role).envs(job.environment.iter().cloned());
        let command = command.stdin(Stdio::piped());
        let mut child = command.stdout(Stdio::piped()).spawn()?;
        let missing = || io::Error::other("no pipe to the backup worker");
        let mut input = child.stdin.take().ok_or_else(missing)?;
        let output = child.stdout.take().ok_or_else(missing)?;
        let mut line = serde_json::to_vec(job)?;
        line.push(b'\n');
        input.write_all(&line).await?;
        Ok(Self {
            child,
            input: Some(input),
            events: BufReader::new(output).lines(),
        })
    }

    /// The worker's next event. The last is [`Event::Done`] or [`Event::Failed`].
    pub async fn next(&mut self) -> Event {
        let failed = |message| Event::Failed {
            kind: FailureKind::Internal,
            message,
        };
        match self.events.next_line().await {
            Ok(Some(line)) => {
                let event = serde_json::from_str(&line);
                event.unwrap_or_else(|error| failed(format!("backup worker: {error}")))
            }
            Ok(None) | Err(_) => {
                let why = match self.child.wait().await {
                    Ok(status) => status.to_string(),
                    Err(error) => error.to_string(),
                };
                failed(format!("the backup worker exited early: {why}"))
            }
        }
    }

    /// Tells the worker whether its request about a pause has succeeded.
    pub async fn answer(&mut self, has_succeeded: bool) {
        let frame = [&1_u32.to_le_bytes()[..], &[has_succeeded.into()]].concat();
        if let Some(input) = &mut self.input {
            // If the worker has exited, its last event says why.
            let _ = input.write_all(&frame).await;
        }
    }

    /// Stops the worker. If a job is running, it releases its lock.
    pub async fn end(mut self) {
        self.input.take();
        if tokio::time::timeout(END_TIMEOUT, self.child.wait())
            .await
            .is_err()
        {
            // It has exited, or is stuck in the kernel on a failed disk.
            let _ = self.child.start_kill();
        }
    }
}
