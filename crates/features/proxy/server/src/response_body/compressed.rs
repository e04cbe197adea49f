//! Streaming gzip compression of a response body.

use std::io::Write as _;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::body::{Body as _, Frame};

use super::ResponseBody;

/// What is gathered before it is sent on.
const CHUNK_BYTES: usize = 16 << 10;

#[derive(Debug)]
pub(crate) struct Compressed {
    source: ResponseBody,
    /// It is taken when the task's answer has ended.
    encoder: Option<GzEncoder<Vec<u8>>>,
    /// Bytes were put in that have not come out.
    has_rest: bool,
}

impl Compressed {
    pub fn new(source: ResponseBody) -> Self {
        Self {
            source,
            encoder: Some(GzEncoder::new(Vec::new(), Compression::fast())),
            has_rest: false,
        }
    }

    /// Flushes to the client whenever the task pauses, so that streaming responses arrive too.
    pub fn poll_frame(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, super::BodyError>>> {
        let Some(encoder) = &mut self.encoder else {
            return Poll::Ready(None);
        };
        // Writing to a vector does not fail.
        while encoder.get_ref().len() < CHUNK_BYTES {
            match Pin::new(&mut self.source).poll_frame(context) {
                Poll::Ready(Some(Ok(frame))) => {
                    if let Ok(data) = frame.into_data() {
                        let _ = encoder.write_all(&data);
                        self.has_rest = true;
                    }
                }
                Poll::Ready(Some(Err(error))) => return Poll::Ready(Some(Err(error))),
                Poll::Ready(None) => {
                    let finished = self
                        .encoder
                        .take()
                        .and_then(|encoder| encoder.finish().ok());
                    return Poll::Ready(finished.map(|rest| Ok(Frame::data(rest.into()))));
                }
                Poll::Pending if self.has_rest => {
                    let _ = encoder.flush();
                    self.has_rest = false;
                    break;
                }
                Poll::Pending if encoder.get_ref().is_empty() => return Poll::Pending,
                Poll::Pending => break,
            }
        }
        let chunk = std::mem::take(encoder.get_mut());
        Poll::Ready(Some(Ok(Frame::data(chunk.into()))))
    }
}
