//! The body of a response that is sent to a client.

mod compressed;

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Limited};
use hyper::body::{Body, Frame, Incoming, SizeHint};

use crate::idle::SimpleExchange;
use crate::pool::PooledConnection;
use crate::record::Record;
use compressed::Compressed;

type BodyError = Box<dyn std::error::Error + Send + Sync>;

/// When it ends, the connection to the task goes back to the pool, and the request is
/// recorded.
#[derive(Debug)]
pub(crate) struct ResponseBody {
    content: Content,
    pub record: Option<Box<Record>>,
    pub exchange: Option<SimpleExchange>,
}

#[derive(Debug)]
enum Content {
    Whole(Bytes),
    Passed {
        body: Incoming,
        connection: Option<PooledConnection>,
    },
    Compressed(Box<Compressed>),
    Limited(Box<Limited<ResponseBody>>),
}

impl ResponseBody {
    pub fn whole(content: impl Into<Bytes>) -> Self {
        Self {
            content: Content::Whole(content.into()),
            record: None,
            exchange: None,
        }
    }

    pub fn passed(body: Incoming, connection: Option<PooledConnection>) -> Self {
        let content = Content::Passed { body, connection };
        let mut response = Self {
            content,
            record: None,
            exchange: None,
        };
        response.end_early();
        response
    }

    /// The same, compressed.
    pub fn compressed(self) -> Self {
        Self {
            content: Content::Compressed(Box::new(Compressed::new(self))),
            record: None,
            exchange: None,
        }
    }

    /// Fails after this many bytes.
    pub fn limited(self, bytes: u64) -> Self {
        let limited = Limited::new(self, usize::try_from(bytes).unwrap_or(usize::MAX));
        Self {
            content: Content::Limited(Box::new(limited)),
            record: None,
            exchange: None,
        }
    }

    /// Releases the connection at once if no body follows.
    fn end_early(&mut self) {
        if let Content::Passed { body, connection } = &mut self.content
            && body.is_end_stream()
            && let Some(connection) = connection.take()
        {
            connection.release();
        }
    }

    /// The whole content, if it has at most that many bytes.
    pub async fn collect(self, limit: usize) -> Option<Bytes> {
        let limited = Limited::new(self, limit);
        limited.collect().await.ok().map(|all| all.to_bytes())
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let this = self.get_mut();
        let frame = match &mut this.content {
            Content::Whole(bytes) if bytes.is_empty() => None,
            Content::Whole(bytes) => Some(Ok(Frame::data(std::mem::take(bytes)))),
            Content::Passed { body, connection } => {
                let frame = std::task::ready!(Pin::new(&mut *body).poll_frame(context));
                if frame.is_none()
                    && let Some(connection) = connection.take()
                {
                    connection.release();
                }
                frame.map(|it| it.map_err(BodyError::from))
            }
            Content::Limited(body) => std::task::ready!(Pin::new(&mut **body).poll_frame(context)),
            Content::Compressed(compressed) => std::task::ready!(compressed.poll_frame(context)),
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
            Content::Compressed(_) => false,
            Content::Limited(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.content {
            Content::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Content::Passed { body, .. } => body.size_hint(),
            Content::Compressed(_) => SizeHint::default(),
            Content::Limited(body) => body.size_hint(),
        }
    }
}
