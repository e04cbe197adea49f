//! The body of a request that is forwarded to a task.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};

#[derive(Debug)]
pub(crate) enum RequestBody {
    Client {
        body: Incoming,
        /// How many bytes may still come.
        left: u64,
    },
    Whole(Bytes),
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestBodyError {
    #[error("failed to read the client's request body")]
    Client(#[from] hyper::Error),
    #[error("the request is larger than allowed")]
    TooLarge,
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = RequestBodyError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, RequestBodyError>>> {
        match self.get_mut() {
            Self::Client { body, left } => {
                let frame = std::task::ready!(Pin::new(body).poll_frame(context));
                let Some(frame) = frame.transpose()? else {
                    return Poll::Ready(None);
                };
                let length = frame.data_ref().map_or(0, |data| data.len() as u64);
                match left.checked_sub(length) {
                    Some(rest) => *left = rest,
                    None => return Poll::Ready(Some(Err(RequestBodyError::TooLarge))),
                }
                Poll::Ready(Some(Ok(frame)))
            }
            Self::Whole(bytes) if bytes.is_empty() => Poll::Ready(None),
            Self::Whole(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Client { body, .. } => body.is_end_stream(),
            Self::Whole(bytes) => bytes.is_empty(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Client { body, .. } => body.size_hint(),
            Self::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
        }
    }
}
