//! Gives a client the output of a process, as it comes from the shim.

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use skep_runtime::shim::ExitRecord;
use skep_runtime::shim::protocol::{Event, Kind};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::container::shim::client::ShimOutput;
use crate::error::{EngineError, Result};
use crate::interface::{BoxStream, StreamKind};

/// Called with the exit record of a process. The client's output ends only after this is done.
pub(super) type OnExit = Box<dyn FnOnce(ExitRecord) -> BoxFuture<'static, ()> + Send>;

/// What is sent to a client.
type Piece = Result<(StreamKind, Bytes)>;

pub(super) struct ProcessOutput {
    /// The container.
    pub id: String,
    pub exec: Option<String>,
    pub on_exit: Option<OnExit>,
    /// The client has typed its detach keys.
    pub detached: CancellationToken,
}

impl ProcessOutput {
    /// Ends with the process, or when the client detaches.
    pub(super) fn stream(
        self,
        connection: oneshot::Receiver<Result<ShimOutput>>,
    ) -> BoxStream<Piece> {
        let connected = async move {
            match connection.await {
                Ok(Ok(shim)) => {
                    let state = (self, Some(shim));
                    stream::unfold(state, |(mut output, mut shim)| async move {
                        let piece = output.next(&mut shim).await?;
                        Some((piece, (output, shim)))
                    })
                    .boxed()
                }
                Ok(Err(error)) => stream::iter([Err(error)]).boxed(),
                // The start failed. The caller receives the reason.
                Err(_) => stream::empty().boxed(),
            }
        };
        connected.flatten_stream().boxed()
    }

    async fn next(&mut self, shim: &mut Option<ShimOutput>) -> Option<Piece> {
        loop {
            let next = tokio::select! {
                next = shim.as_mut()?.next() => next,
                () = self.detached.cancelled() => return None,
            };
            let reason = match next {
                Ok(Some(frame)) => match frame.kind {
                    Kind::Stdout => return Some(Ok((StreamKind::Stdout, frame.payload.into()))),
                    Kind::Stderr => return Some(Ok((StreamKind::Stderr, frame.payload.into()))),
                    Kind::Event => match frame.event() {
                        Ok(Event::Exited { exec, exit }) if exec == self.exec => {
                            if let Some(on_exit) = self.on_exit.take() {
                                on_exit(exit).await;
                            }
                            return None;
                        }
                        _ => continue,
                    },
                    Kind::Request | Kind::Reply | Kind::Stdin => continue,
                },
                Ok(None) => "the connection to the container ended early".to_owned(),
                Err(error) => error.to_string(),
            };
            // Without an exit record it is unknown whether the output is complete.
            *shim = None;
            return Some(Err(EngineError::Shim {
                doing: "read the output of",
                id: self.id.clone(),
                reason,
            }));
        }
    }
}
