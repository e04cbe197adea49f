//! The body of a response that is sent to a client.

mod compressed;

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame, Incoming, SizeHint};

use crate::pool::Lease;
use crate::record::Record;
use compressed::Packed;

/// When it ends, the connection to the task goes back to the pool, and the request is
/// recorded.
#[derive(Debug)]
pub(crate) struct Answer {
    content: Content,
    pub record: Option<Box<Record>>,
}

#[derive(Debug)]
enum Content {
    Whole(Bytes),
    Passed {
        body: Incoming,
        lease: Option<Lease>,
    },
    Packed(Box<Packed>),
}

impl Answer {
    pub fn whole(content: impl Into<Bytes>) -> Self {
        Self {
            content: Content::Whole(content.into()),
            record: None,
        }
    }

    pub fn passed(body: Incoming, lease: Option<Lease>) -> Self {
        let content = Content::Passed { body, lease };
        let mut answer = Self {
            content,
            record: None,
        };
        answer.end_early();
        answer
    }

    /// The same, compressed.
    pub fn packed(self) -> Self {
        Self {
            content: Content::Packed(Box::new(Packed::new(self))),
            record: None,
        }
    }

    /// Whether no service wrote it.
    pub fn is_own(&self) -> bool {
        matches!(self.content, Content::Whole(_))
    }

    /// Gives the connection back at once where nothing follows.
    fn end_early(&mut self) {
        if let Content::Passed { body, lease } = &mut self.content
            && body.is_end_stream()
            && let Some(lease) = lease.take()
        {
            lease.give_back();
        }
    }

    /// The whole content, if it has at most that many bytes.
    pub async fn collect(self, limit: usize) -> Option<Bytes> {
        let limited = http_body_util::Limited::new(self, limit);
        limited.collect().await.ok().map(|all| all.to_bytes())
    }
}

impl Body for Answer {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let this = self.get_mut();
        let frame = match &mut this.content {
            Content::Whole(bytes) if bytes.is_empty() => None,
            Content::Whole(bytes) => Some(Ok(Frame::data(std::mem::take(bytes)))),
            Content::Passed { body, lease } => {
                let frame = std::task::ready!(Pin::new(&mut *body).poll_frame(context));
                if frame.is_none()
                    && let Some(lease) = lease.take()
                {
                    lease.give_back();
                }
                frame
            }
            Content::Packed(packed) => std::task::ready!(packed.poll_frame(context)),
        };
        if let (Some(record), Some(Ok(frame))) = (&mut this.record, &frame) {
            record.sent_bytes += frame.data_ref().map_or(0, |data| data.len() as u64);
        }
        this.end_early();
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        match &self.content {
            Content::Whole(bytes) => bytes.is_empty(),
            Content::Passed { body, .. } => body.is_end_stream(),
            Content::Packed(_) => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.content {
            Content::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Content::Passed { body, .. } => body.size_hint(),
            Content::Packed(_) => SizeHint::default(),
        }
    }
}
