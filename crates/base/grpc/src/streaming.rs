//! A stream of received messages.

use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use prost::Message;
use tonic::Status;

use crate::codec::decode;

/// The messages that the peer streams. It ends after the first error.
pub struct Streaming<M> {
    encoded: tonic::Streaming<Bytes>,
    has_failed: bool,
    message: PhantomData<fn() -> M>,
}

impl<M: Message + Default> Streaming<M> {
    pub(crate) fn new(encoded: tonic::Streaming<Bytes>) -> Self {
        Self {
            encoded,
            has_failed: false,
            message: PhantomData,
        }
    }

    /// The next message, or `None` at the end. Cancelling this loses no message.
    pub async fn message(&mut self) -> Result<Option<M>, Status> {
        self.next().await.transpose()
    }
}

impl<M: Message + Default> Stream for Streaming<M> {
    type Item = Result<M, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.has_failed {
            return Poll::Ready(None);
        }
        let message = match ready!(self.encoded.poll_next_unpin(context)) {
            Some(Ok(bytes)) => decode(bytes),
            Some(Err(status)) => Err(status),
            None => return Poll::Ready(None),
        };
        self.has_failed = message.is_err();
        Poll::Ready(Some(message))
    }
}

impl<M> fmt::Debug for Streaming<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Streaming").finish_non_exhaustive()
    }
}
