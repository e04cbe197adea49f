//! The connection of one client to a shim. Its input and its output share it, and may wait for it.

use std::collections::VecDeque;
use std::sync::Arc;

use skep_runtime::shim::protocol::Frame;
use tokio::net::unix::OwnedWriteHalf;
use tokio::sync::oneshot;

use super::{FrameReader, ShimConnection, ShimConnectionError};
use crate::error::Result;

/// Receives what a process writes.
#[derive(Debug)]
pub(in crate::container) struct ShimOutput {
    frames: FrameReader,
    pending: VecDeque<Frame>,
    /// Stays open after the end of the input, because a shim takes its closing for a disconnect.
    _write: Arc<OwnedWriteHalf>,
}

impl ShimOutput {
    /// The next frame; none at the end.
    pub(in crate::container) async fn next(
        &mut self,
    ) -> Result<Option<Frame>, ShimConnectionError> {
        match self.pending.pop_front() {
            Some(frame) => Ok(Some(frame)),
            None => self.frames.next().await,
        }
    }
}

/// What a client gets, now or once its container starts.
#[derive(Debug)]
pub(in crate::container) struct ClientConnection {
    pub output: oneshot::Receiver<Result<ShimOutput>>,
    pub input: oneshot::Receiver<Arc<OwnedWriteHalf>>,
}

/// Gives a client its connection.
#[derive(Debug)]
pub(in crate::container) struct ClientConnector {
    output: oneshot::Sender<Result<ShimOutput>>,
    input: oneshot::Sender<Arc<OwnedWriteHalf>>,
}

impl ClientConnection {
    /// A connection that is to come. Without one, the output ends when the connector is dropped.
    pub(in crate::container) fn pending() -> (ClientConnector, Self) {
        let ((to_output, output), (to_input, input)) = (oneshot::channel(), oneshot::channel());
        let connector = ClientConnector {
            output: to_output,
            input: to_input,
        };
        (connector, Self { output, input })
    }

    pub(in crate::container) fn open(shim: ShimConnection) -> Self {
        let (connector, connection) = Self::pending();
        connector.connect(Ok(shim));
        connection
    }
}

impl ClientConnector {
    /// Whether the client has gone away.
    pub(in crate::container) fn is_closed(&self) -> bool {
        self.output.is_closed()
    }

    /// Connects the client, or tells it why not.
    pub(in crate::container) fn connect(self, shim: Result<ShimConnection>) {
        let output = shim.map(|shim| {
            let (frames, write, pending) = shim.split();
            let write = Arc::new(write);
            // A client without input has no use for it.
            let _ = self.input.send(write.clone());
            ShimOutput {
                frames,
                pending,
                _write: write,
            }
        });
        let _ = self.output.send(output);
    }
}
