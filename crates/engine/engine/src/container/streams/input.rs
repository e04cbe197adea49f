//! Sends the input of a client to a process, until the detach keys are typed.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::FutureExt;
use skep_runtime::shim::protocol::{self, Kind, Request};
use tokio::io::AsyncWrite;
use tokio::net::UnixStream;
use tokio::net::unix::OwnedWriteHalf;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::detach_keys::DetachKeys;

/// How much of the input goes in one frame.
const MAX_FRAME_BYTES: usize = 8 << 10;

/// Each write is a frame to the shim. One frame may wait until the shim takes it.
pub(super) struct ProcessInput {
    connection: Connection,
    frame: Vec<u8>,
    sent_bytes: usize,
    keys: Option<DetachKeys>,
    is_detached: bool,
    /// Cancelled once the keys are typed, and what came before them is sent.
    detached: CancellationToken,
    /// Tells the shim of the end of the input. Without it the process can read on from another client.
    end: Option<Request>,
}

enum Connection {
    Pending(oneshot::Receiver<Arc<OwnedWriteHalf>>),
    Open(Arc<OwnedWriteHalf>),
}

impl ProcessInput {
    pub(super) fn new(
        connection: oneshot::Receiver<Arc<OwnedWriteHalf>>,
        keys: Option<DetachKeys>,
        detached: CancellationToken,
        end: Option<Request>,
    ) -> Self {
        Self {
            connection: Connection::Pending(connection),
            frame: Vec::new(),
            sent_bytes: 0,
            keys,
            is_detached: false,
            detached,
            end,
        }
    }

    /// Sends what is left of the frame.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Connection::Pending(connection) = &mut self.connection {
            let Ok(open) = ready!(connection.poll_unpin(cx)) else {
                return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
            };
            self.connection = Connection::Open(open);
        }
        let Connection::Open(half) = &self.connection else {
            return Poll::Pending;
        };
        while self.sent_bytes < self.frame.len() {
            let socket: &UnixStream = half.as_ref().as_ref();
            ready!(socket.poll_write_ready(cx))?;
            match half.try_write(&self.frame[self.sent_bytes..]) {
                Ok(sent) => self.sent_bytes += sent,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
        self.frame.clear();
        self.sent_bytes = 0;
        if self.is_detached {
            self.detached.cancel();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ProcessInput {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_send(cx))?;
        if this.is_detached {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let taken = &bytes[..bytes.len().min(MAX_FRAME_BYTES)];
        let input = match &mut this.keys {
            Some(keys) => {
                let (input, is_detached) = keys.filter(taken);
                this.is_detached = is_detached;
                input
            }
            None => taken.to_vec(),
        };
        if !input.is_empty() {
            protocol::encode(Kind::Stdin, &input, &mut this.frame);
        }
        match this.poll_send(cx) {
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Ready(Ok(())) | Poll::Pending => Poll::Ready(Ok(taken.len())),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_send(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.poll_send(cx))?;
        if let Some(end) = this.end.take().filter(|_| !this.is_detached) {
            this.frame = end.to_bytes();
        }
        this.poll_send(cx)
    }
}

#[cfg(test)]
mod tests {
    use skep_runtime::shim::protocol::{Decoder, Frame};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    /// An input that is connected already, and the shim's side.
    fn connected(keys: Option<DetachKeys>) -> (ProcessInput, CancellationToken, UnixStream) {
        let (own, shim) = UnixStream::pair().unwrap();
        let (connector, connection) = oneshot::channel();
        connector.send(Arc::new(own.into_split().1)).unwrap();
        let detached = CancellationToken::new();
        let end = Some(Request::CloseStdin { exec: None });
        let input = ProcessInput::new(connection, keys, detached.clone(), end);
        (input, detached, shim)
    }

    async fn frames(mut shim: UnixStream) -> Vec<Frame> {
        let mut bytes = Vec::new();
        shim.read_to_end(&mut bytes).await.unwrap();
        let mut decoder = Decoder::default();
        decoder.push(&bytes);
        std::iter::from_fn(|| decoder.next_frame().unwrap()).collect()
    }

    #[tokio::test]
    async fn the_end_of_the_input_follows_all_of_it() {
        let (mut input, detached, shim) = connected(None);
        let typed = vec![b'x'; 3 * MAX_FRAME_BYTES / 2];
        input.write_all(&typed).await.unwrap();
        input.shutdown().await.unwrap();
        drop(input);
        let frames = frames(shim).await;
        let kinds: Vec<Kind> = frames.iter().map(|frame| frame.kind).collect();
        assert_eq!(kinds, [Kind::Stdin, Kind::Stdin, Kind::Request]);
        let sent: usize = frames[..2].iter().map(|frame| frame.payload.len()).sum();
        assert_eq!(sent, typed.len());
        assert!(!detached.is_cancelled());
    }

    #[tokio::test]
    async fn what_was_typed_before_the_detach_keys_is_sent_and_nothing_after_them() {
        let keys = DetachKeys::parse("ctrl-a").unwrap();
        let (mut input, detached, shim) = connected(Some(keys));
        input.write_all(b"ls\x01").await.unwrap();
        input.flush().await.unwrap();
        assert!(detached.is_cancelled());
        input.write_all(b"more").await.unwrap_err();
        input.shutdown().await.unwrap();
        drop(input);
        let frames = frames(shim).await;
        assert_eq!(frames.len(), 1);
        assert_eq!(frames[0].payload, b"ls");
    }
}
