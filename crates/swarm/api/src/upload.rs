//! The body of a request. Unread data is discarded up to a limit. Otherwise a client that is still
//! sending would get a broken pipe instead of the answer.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, header};
use hyper::body::{Body, Frame, Incoming, SizeHint};
use skep_async::boxed;
use tokio::runtime::Handle;

/// The maximum that is read from a discarded body.
const MAX_DRAINED_BYTES: usize = 512 << 20;
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// A request's body.
#[derive(Debug)]
pub struct Upload {
    incoming: Option<Incoming>,
    /// The client sends nothing before it is asked to, which the first read does.
    held_back: bool,
    /// What was read already, and is read again.
    known: Option<Bytes>,
    /// Bodies are also dropped by threads outside of the runtime.
    runtime: Handle,
}

impl Upload {
    /// The body that came with these headers. Within a runtime only.
    pub fn new(incoming: Incoming, headers: &HeaderMap) -> Self {
        Self {
            incoming: Some(incoming),
            held_back: headers.contains_key(header::EXPECT),
            known: None,
            runtime: Handle::current(),
        }
    }

    /// A body that has been read completely. Needs a runtime.
    pub fn read_before(bytes: Bytes) -> Self {
        Self {
            incoming: None,
            held_back: false,
            known: Some(bytes).filter(|bytes| !bytes.is_empty()),
            runtime: Handle::current(),
        }
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let this = self.get_mut();
        this.held_back = false;
        if let Some(known) = this.known.take() {
            return Poll::Ready(Some(Ok(Frame::data(known))));
        }
        let Some(incoming) = &mut this.incoming else {
            return Poll::Ready(None);
        };
        let polled = Pin::new(incoming).poll_frame(context);
        if matches!(polled, Poll::Ready(None | Some(Err(_)))) {
            this.incoming = None;
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.known.is_none() && self.incoming.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        if let Some(known) = &self.known {
            return SizeHint::with_exact(known.len() as u64);
        }
        let incoming = self.incoming.as_ref();
        incoming.map_or_else(|| SizeHint::with_exact(0), Body::size_hint)
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let Some(incoming) = self.incoming.take()
            && !incoming.is_end_stream()
            && !self.held_back
        {
            self.runtime.spawn(boxed(discard(incoming)));
        }
    }
}

async fn discard(mut rest: Incoming) {
    use http_body_util::BodyExt as _;
    let all = async {
        let mut read = 0;
        while read < MAX_DRAINED_BYTES
            && let Some(Ok(frame)) = rest.frame().await
        {
            read += frame.data_ref().map_or(0, Bytes::len);
        }
    };
    let _ = tokio::time::timeout(DRAIN_TIMEOUT, all).await;
}
