//! The body of a request that is forwarded to a task.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Limited};
use hyper::body::{Body, Frame, Incoming, SizeHint};

/// How much of an unused body is read, and for how long.
const DRAIN_BYTES: usize = 1 << 20;
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads the rest of an HTTP/2 body when it is dropped. Otherwise the stream is reset, and some clients lose the response.
#[derive(Debug)]
pub(crate) struct ClientBody {
    body: Option<Incoming>,
    is_http2: bool,
}

impl Drop for ClientBody {
    fn drop(&mut self) {
        if let Some(body) = self
            .body
            .take()
            .filter(|it| self.is_http2 && !it.is_end_stream())
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let mut body = Limited::new(body, DRAIN_BYTES);
            runtime.spawn(async move {
                tokio::time::timeout(DRAIN_TIMEOUT, async {
                    while let Some(Ok(_)) = body.frame().await {}
                })
                .await
            });
        }
    }
}

#[derive(Debug)]
pub(crate) enum RequestBody {
    Client {
        body: ClientBody,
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

impl RequestBody {
    pub fn of_client(body: Incoming, version: http::Version) -> Self {
        Self::Client {
            body: ClientBody {
                body: Some(body),
                is_http2: version == http::Version::HTTP_2,
            },
            left: u64::MAX,
        }
    }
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
                let Some(body) = &mut body.body else {
                    return Poll::Ready(None);
                };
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
            Self::Client { body, .. } => body.body.as_ref().is_none_or(Body::is_end_stream),
            Self::Whole(bytes) => bytes.is_empty(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Client { body, .. } => {
                body.body.as_ref().map(Body::size_hint).unwrap_or_default()
            }
            Self::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
        }
    }
}
