//! Hijacked connections and multiplexed streams: attach, exec, logs.

use bytes::{Buf as _, Bytes, BytesMut};
use futures::{Stream, StreamExt as _};
use http::{Method, header};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite, ReadHalf, WriteHalf};
use tokio_util::io::ReaderStream;

use crate::body::{Body, empty, full};
use crate::client::Client;
use crate::error::CliError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamKind {
    /// Standard output, or a terminal's only stream.
    Stdout,
    Stderr,
}

/// A chunk of a container's output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutputChunk {
    /// The stream it belongs to.
    pub kind: StreamKind,
    pub bytes: Bytes,
}

/// Larger frames are invalid.
const MAX_FRAME_BYTES: usize = 64 << 20;

/// A connection that carries a raw stream after its request.
pub struct HijackedConnection {
    pub reader: ReadHalf<TokioIo<hyper::upgrade::Upgraded>>,
    /// What we send; shutting it down ends the other side's input.
    pub writer: WriteHalf<TokioIo<hyper::upgrade::Upgraded>>,
}

impl std::fmt::Debug for HijackedConnection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HijackedConnection").finish_non_exhaustive()
    }
}

impl Client {
    /// POSTs and takes the connection over.
    pub async fn hijack(
        &self,
        path: &str,
        body: Option<&Value>,
    ) -> Result<HijackedConnection, CliError> {
        let headers = [(header::CONTENT_TYPE.as_str(), "application/json")];
        let body = body.map_or_else(empty, |body| full(body.to_string()));
        let upgraded = self.upgrade(path, "tcp", &headers, body).await?;
        let (reader, writer) = tokio::io::split(upgraded);
        Ok(HijackedConnection { reader, writer })
    }

    /// POSTs and upgrades the connection to another protocol.
    pub async fn upgrade(
        &self,
        path: &str,
        protocol: &str,
        headers: &[(&str, &str)],
        body: Body,
    ) -> Result<TokioIo<hyper::upgrade::Upgraded>, CliError> {
        let mut all = vec![
            (header::CONNECTION.as_str(), "Upgrade"),
            (header::UPGRADE.as_str(), protocol),
        ];
        all.extend(headers);
        let answer = self.send(Method::POST, path, &all, body).await?;
        let upgraded = hyper::upgrade::on(answer).await;
        let upgraded = upgraded
            .map_err(|error| CliError::new(format!("unable to upgrade to {protocol}: {error}")))?;
        Ok(TokioIo::new(upgraded))
    }
}

impl HijackedConnection {
    /// The output: multiplexed frames, or one raw stream with a TTY.
    pub fn outputs(
        self,
        tty: bool,
    ) -> (
        impl Stream<Item = Result<OutputChunk, CliError>> + Unpin,
        impl AsyncWrite + Send + Unpin,
    ) {
        (outputs(self.reader, tty), self.writer)
    }
}

fn outputs(
    reader: impl AsyncRead + Send + Unpin + 'static,
    tty: bool,
) -> impl Stream<Item = Result<OutputChunk, CliError>> + Unpin {
    // The TLS library's own message is for programmers.
    let describe = |error: std::io::Error| match error.kind() {
        std::io::ErrorKind::UnexpectedEof => {
            CliError::new("the daemon has closed the connection: unexpected EOF")
        }
        _ => error.into(),
    };
    frames(
        ReaderStream::new(reader).map(move |part| part.map_err(describe)),
        tty,
    )
}

/// Demultiplexes output. Frames have 8-byte headers (stream, 0, 0, 0, length), except with a TTY.
pub fn frames(
    bytes: impl Stream<Item = Result<Bytes, CliError>> + Unpin,
    tty: bool,
) -> impl Stream<Item = Result<OutputChunk, CliError>> + Unpin {
    Box::pin(futures::stream::unfold(
        (bytes, BytesMut::new()),
        move |(mut bytes, mut kept)| async move {
            loop {
                if tty && !kept.is_empty() {
                    let output = OutputChunk {
                        kind: StreamKind::Stdout,
                        bytes: kept.split().freeze(),
                    };
                    return Some((Ok(output), (bytes, kept)));
                }
                match frame(&mut kept) {
                    Ok(Some(output)) => return Some((Ok(output), (bytes, kept))),
                    Ok(None) => {}
                    Err(error) => {
                        kept.clear();
                        return Some((Err(error), (bytes, kept)));
                    }
                }
                match bytes.next().await? {
                    Ok(part) => kept.extend_from_slice(&part),
                    Err(error) => return Some((Err(error), (bytes, kept))),
                }
            }
        },
    ))
}

/// Removes the first frame from the buffer, if it is complete.
pub fn frame(kept: &mut BytesMut) -> Result<Option<OutputChunk>, CliError> {
    if kept.len() < 8 {
        return Ok(None);
    }
    let length = usize::try_from(u32::from_be_bytes([kept[4], kept[5], kept[6], kept[7]]))
        .unwrap_or(usize::MAX);
    if length > MAX_FRAME_BYTES {
        return Err(CliError::new(
            "Unrecognized input header: the frame is too large",
        ));
    }
    if kept.len() < 8 + length {
        return Ok(None);
    }
    let kind = kept[0];
    kept.advance(8);
    let bytes = kept.split_to(length).freeze();
    match kind {
        0 | 1 => Ok(Some(OutputChunk {
            kind: StreamKind::Stdout,
            bytes,
        })),
        2 => Ok(Some(OutputChunk {
            kind: StreamKind::Stderr,
            bytes,
        })),
        3 => Err(CliError::new(format!(
            "error from daemon in stream: {}",
            String::from_utf8_lossy(&bytes)
        ))),
        other => Err(CliError::new(format!("Unrecognized input header: {other}"))),
    }
}
