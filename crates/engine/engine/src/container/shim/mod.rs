//! Asynchronous connections to a container's shim.

pub(in crate::container) mod client;
pub(in crate::container) mod spawn;

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use skep_runtime::shim::protocol::{Decoder, Frame, Kind, Refusal, Reply, Request};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};

/// How long a shim may take for what it does at once.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// As long for the start of a program, where hooks or another runtime have their part.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// An error on the connection to a shim.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ShimConnectionError {
    /// The shim is gone, or nearly.
    #[error("the shim is not responding: {0}")]
    Disconnected(String),
    /// The shim exists but does not answer, because it is stopped or busy.
    #[error("the shim did not respond in time")]
    Silent,
    #[error(transparent)]
    Refused(Refusal),
}

impl ShimConnectionError {
    fn gone(error: impl std::fmt::Display) -> Self {
        Self::Disconnected(error.to_string())
    }
}

#[derive(Debug)]
pub(crate) struct ShimConnection {
    read: FrameReader,
    write: OwnedWriteHalf,
    pending: VecDeque<Frame>,
}

/// The receiving side of a connection.
#[derive(Debug)]
pub(crate) struct FrameReader {
    half: OwnedReadHalf,
    decoder: Decoder,
    buffer: Vec<u8>,
}

impl ShimConnection {
    /// Connects to the shim of the bundle directory `dir`.
    pub(crate) async fn open(dir: &Path) -> Result<Self, ShimConnectionError> {
        match skep_runtime::shim::connect_now(dir) {
            Err(error) if error.is_silent() => {}
            other => return Self::over(other.map_err(ShimConnectionError::gone)?),
        }
        // The socket's backlog is full.
        let dir = dir.to_owned();
        let connect = move || skep_runtime::shim::connect(&dir);
        match skep_async::spawn_blocking(connect).await {
            Ok(Ok(stream)) => Self::over(stream),
            Ok(Err(error)) if error.is_silent() => Err(ShimConnectionError::Silent),
            Ok(Err(error)) => Err(ShimConnectionError::gone(error)),
            Err(error) => Err(ShimConnectionError::gone(error)),
        }
    }

    /// Takes over a connection.
    pub(crate) fn over(
        stream: std::os::unix::net::UnixStream,
    ) -> Result<Self, ShimConnectionError> {
        stream
            .set_nonblocking(true)
            .map_err(ShimConnectionError::gone)?;
        let (half, write) = UnixStream::from_std(stream)
            .map_err(ShimConnectionError::gone)?
            .into_split();
        let read = FrameReader {
            half,
            decoder: Decoder::default(),
            buffer: vec![0; 8 << 10],
        };
        Ok(Self {
            read,
            write,
            pending: VecDeque::new(),
        })
    }

    /// Sends a request and waits for its reply. Other frames are kept for [`ShimConnection::split`]. After a
    /// timeout the reply may still arrive.
    pub(crate) async fn call(&mut self, request: &Request) -> Result<Reply, ShimConnectionError> {
        let timeout = match request {
            Request::Start | Request::Exec(_) => START_TIMEOUT,
            _ => REPLY_TIMEOUT,
        };
        let answer = tokio::time::timeout(timeout, self.exchange(request));
        answer.await.unwrap_or(Err(ShimConnectionError::Silent))
    }

    async fn exchange(&mut self, request: &Request) -> Result<Reply, ShimConnectionError> {
        self.send(&request.to_bytes()).await?;
        self.answer().await
    }

    /// Subscribes to events and starts the created container. Returns its pid if it runs.
    pub(crate) async fn start(&mut self) -> Result<Reply, ShimConnectionError> {
        // Sent in a single write, so that the shim wakes only once.
        let requests = [Request::Subscribe.to_bytes(), Request::Start.to_bytes()];
        self.send(&requests.concat()).await?;
        let mut answer = Err(ShimConnectionError::Silent);
        for timeout in [REPLY_TIMEOUT, START_TIMEOUT] {
            let answered = tokio::time::timeout(timeout, self.answer());
            answer = Ok(answered.await.unwrap_or(Err(ShimConnectionError::Silent))?);
        }
        answer
    }

    async fn send(&mut self, bytes: &[u8]) -> Result<(), ShimConnectionError> {
        self.write
            .write_all(bytes)
            .await
            .map_err(ShimConnectionError::gone)
    }

    async fn answer(&mut self) -> Result<Reply, ShimConnectionError> {
        loop {
            let frame = self
                .read
                .next()
                .await?
                .ok_or_else(|| ShimConnectionError::gone("closed"))?;
            if frame.kind != Kind::Reply {
                self.pending.push_back(frame);
                continue;
            }
            return match frame.reply().map_err(ShimConnectionError::gone)? {
                Reply::Error(refusal) => Err(ShimConnectionError::Refused(refusal)),
                reply => Ok(reply),
            };
        }
    }

    /// The two directions, and what had come before.
    pub(crate) fn split(self) -> (FrameReader, OwnedWriteHalf, VecDeque<Frame>) {
        (self.read, self.write, self.pending)
    }
}

impl FrameReader {
    /// The next frame; none at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Frame>, ShimConnectionError> {
        loop {
            if let Some(frame) = self
                .decoder
                .next_frame()
                .map_err(ShimConnectionError::gone)?
            {
                return Ok(Some(frame));
            }
            match self
                .half
                .read(&mut self.buffer)
                .await
                .map_err(ShimConnectionError::gone)?
            {
                0 => return Ok(None),
                n => self.decoder.push(&self.buffer[..n]),
            }
        }
    }
}
