//! Ends the response of a leader that was deposed.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::HeaderMap;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use tonic::Status;
use tonic::body::Body;

/// Ready when the leader is deposed.
pub(super) type Deposition = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The error for such a call. The caller looks for the new leader. Whether the call took effect is
/// unknown.
pub(super) fn unanswered() -> Status {
    Status::aborted("leadership was lost before the leader answered")
}

/// The response of a leader. It ends with an error when the leader is deposed.
pub(super) struct LeaderResponse {
    inner: Body,
    /// None after it has ended the response.
    deposed: Option<Deposition>,
}

impl LeaderResponse {
    pub(super) fn new(inner: Body, deposed: Deposition) -> Self {
        LeaderResponse {
            inner,
            deposed: Some(deposed),
        }
    }
}

impl HttpBody for LeaderResponse {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        let Some(deposed) = &mut this.deposed else {
            return Poll::Ready(None);
        };
        if let Poll::Ready(frame) = Pin::new(&mut this.inner).poll_frame(cx) {
            return Poll::Ready(frame);
        }
        if deposed.as_mut().poll(cx).is_pending() {
            return Poll::Pending;
        }
        this.deposed = None;
        let mut trailers = HeaderMap::new();
        match unanswered().add_header(&mut trailers) {
            Ok(()) => Poll::Ready(Some(Ok(Frame::trailers(trailers)))),
            Err(status) => Poll::Ready(Some(Err(status))),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.deposed.is_none() || self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::default()
    }
}
