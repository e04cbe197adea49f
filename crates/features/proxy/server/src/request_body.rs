//! The body of a request that is forwarded to a task.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Version, header};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::{Body, Frame, Incoming, SizeHint};
use parking_lot::Mutex;
use skep_async::boxed;
use tokio::sync::watch;

use crate::expect::Continue;

/// How much of an unused body is read, and for how long.
const DRAIN_BYTES: usize = 1 << 20;
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// A request can be sent again until this much of its body has been read.
const MAX_RECORDED_BYTES: usize = 128 << 10;

/// Reads the rest of an HTTP/2 body when it is dropped. Otherwise the stream is reset, and some clients lose the response.
#[derive(Debug)]
pub(crate) struct ClientBody {
    body: Option<Incoming>,
    is_http2: bool,
    held_until: Option<Continue>,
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
            runtime.spawn(boxed(async move {
                tokio::time::timeout(DRAIN_TIMEOUT, async {
                    while let Some(Ok(_)) = body.frame().await {}
                })
                .await
            }));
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
    Recorded(Recording),
    /// What an earlier attempt has read, followed by the rest.
    Replayed(Bytes, Box<Self>),
}

/// Shares a body with the attempt that sends it, and keeps what that attempt reads.
#[derive(Debug, Clone)]
pub(crate) struct Recording(Arc<Mutex<RecordingState>>);

#[derive(Debug)]
struct RecordingState {
    /// None once the next attempt has it.
    rest: Option<RequestBody>,
    /// None if the body cannot be replayed.
    read: Option<Vec<u8>>,
}

impl Recording {
    pub fn of(body: RequestBody) -> Self {
        let (rest, read) = (Some(body), Some(Vec::new()));
        Self(Arc::new(Mutex::new(RecordingState { rest, read })))
    }

    /// Frees what was kept. The body is still sent.
    pub fn stop(self) {
        self.0.lock().read = None;
    }

    /// Takes the whole body back, unless too much of it, its trailers or an error were read.
    pub fn replay(self) -> Option<RequestBody> {
        let mut state = self.0.lock();
        let read = state.read.take()?.into();
        Some(RequestBody::Replayed(read, Box::new(state.rest.take()?)))
    }

    fn poll_frame(
        &self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, RequestBodyError>>> {
        let RecordingState { rest, read } = &mut *self.0.lock();
        let rest = rest.as_mut().ok_or(RequestBodyError::Replayed)?;
        let Some(frame) = std::task::ready!(Pin::new(&mut *rest).poll_frame(context)) else {
            // A body must not be polled after its end.
            *rest = RequestBody::Whole(Bytes::new());
            return Poll::Ready(None);
        };
        match (read.as_mut(), frame.as_ref().ok().and_then(Frame::data_ref)) {
            (Some(read), Some(data)) if read.len() + data.len() <= MAX_RECORDED_BYTES => {
                read.extend_from_slice(data)
            }
            _ => *read = None,
        }
        Poll::Ready(Some(frame))
    }

    fn inspect<T: Default>(&self, property: impl FnOnce(&RequestBody) -> T) -> T {
        self.0
            .lock()
            .rest
            .as_ref()
            .map(property)
            .unwrap_or_default()
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestBodyError {
    #[error("failed to read the client's request body")]
    Client(#[from] hyper::Error),
    #[error("the request is larger than allowed")]
    TooLarge,
    #[error("the request was sent again")]
    Replayed,
}

impl RequestBody {
    pub fn of_client(body: Incoming, version: Version) -> Self {
        Self::Client {
            body: ClientBody {
                body: Some(body),
                is_http2: version == Version::HTTP_2,
                held_until: None,
            },
            left: u64::MAX,
        }
    }

    /// Holds back the body of a request that expects `100 Continue`, or else removes `Expect`. The result says whether the
    /// body was released.
    pub fn await_continue(request: &mut Request<Self>) -> Option<watch::Receiver<bool>> {
        let expect = request.headers_mut().remove(header::EXPECT)?;
        if !expect.as_bytes().eq_ignore_ascii_case(b"100-continue")
            || request.version() == Version::HTTP_10
            || request.body().is_end_stream()
        {
            return None;
        }
        let (wait, is_released) = Continue::of(request);
        let Self::Client { body, .. } = request.body_mut() else {
            return None;
        };
        body.held_until = Some(wait);
        request.headers_mut().insert(header::EXPECT, expect);
        Some(is_released)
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
                if let Some(wait) = &mut body.held_until {
                    std::task::ready!(wait.0.as_mut().poll(context));
                    body.held_until = None;
                }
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
            Self::Recorded(recording) => recording.poll_frame(context),
            Self::Replayed(read, rest) if read.is_empty() => {
                Pin::new(&mut **rest).poll_frame(context)
            }
            Self::Whole(bytes) | Self::Replayed(bytes, _) => {
                Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes)))))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Client { body, .. } => body.body.as_ref().is_none_or(Body::is_end_stream),
            Self::Whole(bytes) => bytes.is_empty(),
            Self::Recorded(recording) => recording.inspect(Body::is_end_stream),
            Self::Replayed(read, rest) => read.is_empty() && rest.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Client { body, .. } => {
                body.body.as_ref().map(Body::size_hint).unwrap_or_default()
            }
            Self::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Self::Recorded(recording) => recording.inspect(Body::size_hint),
            Self::Replayed(read, rest) => match rest.size_hint().exact() {
                Some(rest) => SizeHint::with_exact(rest + read.len() as u64),
                None => SizeHint::default(),
            },
        }
    }
}
