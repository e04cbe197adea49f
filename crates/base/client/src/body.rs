//! Request and response bodies.

use bytes::Bytes;
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt as _, BodyStream, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use serde_json::Value;

use crate::error::CliError;

/// A request's body.
pub type Body = BoxBody<Bytes, std::io::Error>;

pub fn empty() -> Body {
    full(Bytes::new())
}

/// A body in memory.
pub fn full(bytes: impl Into<Bytes>) -> Body {
    Full::new(bytes.into())
        .map_err(|never| match never {})
        .boxed()
}

/// A body that is read while it is sent.
pub fn streamed(stream: impl Stream<Item = std::io::Result<Bytes>> + Send + 'static) -> Body {
    http_body_util::BodyExt::boxed(StreamBody::new(SyncStream::new(stream).map_ok(Frame::data)))
}

/// Makes a stream `Sync` with a mutex.
struct SyncStream<S>(std::sync::Mutex<std::pin::Pin<Box<S>>>);

impl<S> SyncStream<S> {
    fn new(stream: S) -> Self {
        Self(std::sync::Mutex::new(Box::pin(stream)))
    }
}

impl<S: Stream> Stream for SyncStream<S> {
    type Item = S::Item;

    fn poll_next(
        self: std::pin::Pin<&mut Self>,
        cx: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<S::Item>> {
        let mut stream = self.0.lock().unwrap_or_else(|held| held.into_inner());
        stream.as_mut().poll_next(cx)
    }
}

/// A response body as a stream of chunks.
pub fn data(body: Incoming) -> impl Stream<Item = Result<Bytes, CliError>> + Unpin {
    Box::pin(BodyStream::new(body).filter_map(|frame| async {
        match frame {
            Ok(frame) => frame.into_data().ok().map(Ok),
            Err(error) => Some(Err(CliError::connection_lost(error))),
        }
    }))
}

/// Decodes a byte stream into JSON values.
pub fn json_lines(
    bytes: impl Stream<Item = Result<Bytes, CliError>> + Unpin,
) -> impl Stream<Item = Result<Value, CliError>> + Unpin {
    Box::pin(futures::stream::unfold(
        (bytes, Vec::new(), false),
        |(mut bytes, mut kept, mut ended)| async move {
            loop {
                let mut values = serde_json::Deserializer::from_slice(&kept).into_iter::<Value>();
                match values.next() {
                    Some(Ok(value)) => {
                        let used = values.byte_offset();
                        kept.drain(..used);
                        return Some((Ok(value), (bytes, kept, ended)));
                    }
                    Some(Err(error)) if !error.is_eof() || ended => {
                        let text = String::from_utf8_lossy(&kept).into_owned();
                        kept.clear();
                        return Some((
                            Err(CliError::new(format!("{error}: {text}"))),
                            (bytes, kept, true),
                        ));
                    }
                    _ if ended => return None,
                    _ => match bytes.next().await {
                        Some(Ok(part)) => kept.extend_from_slice(&part),
                        Some(Err(error)) => return Some((Err(error), (bytes, Vec::new(), true))),
                        None => ended = true,
                    },
                }
            }
        },
    ))
}
