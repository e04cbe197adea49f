//! Streams of bytes that travel as messages.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use skep_buildkit::session::BytesMessage;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio_util::sync::PollSender;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

/// The most that goes in one message.
const MAX_MESSAGE_BYTES: usize = 1 << 20;

/// Takes what is written to a file of the client's. It is whole when it was shut down without an error.
#[derive(Debug)]
pub(super) struct FileWriter {
    pieces: PollSender<BytesMessage>,
    /// The client's answer; none once it was read.
    call: Option<AbortOnDropHandle<Result<(), Status>>>,
}

impl FileWriter {
    /// Writes to `pieces`, which `call` sends.
    pub fn new(
        pieces: mpsc::Sender<BytesMessage>,
        call: impl Future<Output = Result<(), Status>> + Send + 'static,
    ) -> Self {
        Self {
            pieces: PollSender::new(pieces),
            call: Some(AbortOnDropHandle::new(skep_async::spawn(call))),
        }
    }

    fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Some(call) = &mut self.call else {
            return Poll::Ready(Ok(()));
        };
        let ended = ready!(Pin::new(call).poll(context));
        self.call = None;
        Poll::Ready(match ended {
            Ok(Ok(())) => Ok(()),
            Ok(Err(status)) => Err(io::Error::other(status.message().to_owned())),
            Err(error) => Err(io::Error::other(error)),
        })
    }
}

impl AsyncWrite for FileWriter {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if ready!(self.pieces.poll_reserve(context)).is_err() {
            ready!(self.poll_end(context))?;
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let length = bytes.len().min(MAX_MESSAGE_BYTES);
        let data = bytes[..length].to_vec();
        let sent = self.pieces.send_item(BytesMessage { data });
        Poll::Ready(match sent {
            Ok(()) => Ok(length),
            Err(_) => Err(io::ErrorKind::BrokenPipe.into()),
        })
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.pieces.close();
        self.poll_end(context)
    }
}

/// Copies what `reader` has into messages until its end.
pub(super) async fn read_into<T>(
    mut reader: impl AsyncRead + Unpin,
    messages: mpsc::Sender<T>,
    message: impl Fn(Vec<u8>) -> T,
) {
    let mut buffer = vec![0; 32 << 10];
    while let Ok(length @ 1..) = reader.read(&mut buffer).await {
        if messages
            .send(message(buffer[..length].to_vec()))
            .await
            .is_err()
        {
            return;
        }
    }
}

/// Writes the data of messages until their end.
pub(super) async fn write_from<T: prost::Message + Default>(
    mut messages: skep_grpc::Streaming<T>,
    mut writer: impl AsyncWrite + Unpin,
    data: impl Fn(T) -> Vec<u8>,
) -> Result<(), Status> {
    while let Some(message) = messages.message().await? {
        let written = writer.write_all(&data(message)).await;
        written.map_err(|error| Status::internal(error.to_string()))?;
    }
    let ended = writer.shutdown().await;
    ended.map_err(|error| Status::internal(error.to_string()))
}
