//! A stream whose first bytes can be put back and read again.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use crate::idle::Activity;
use crate::request_line::RequestLine;

#[derive(Debug)]
pub(crate) struct Rewound<S = TcpStream> {
    first: Vec<u8>,
    stream: S,
    /// Tracks whether written bytes wait for a flush, and whether a request line may come.
    pub activity: Option<Arc<Activity>>,
    request_line: RequestLine,
}

impl<S> Rewound<S> {
    pub fn new(stream: S) -> Self {
        let first = Vec::new();
        Self {
            first,
            stream,
            activity: None,
            request_line: RequestLine::default(),
        }
    }

    fn set_unflushed(&self, has_bytes: bool) {
        if let Some(activity) = &self.activity {
            activity
                .has_unflushed_bytes
                .store(has_bytes, Ordering::Relaxed);
        }
    }

    /// Puts these bytes back, to be read before all others.
    pub fn put_back(&mut self, bytes: &[u8]) {
        self.first.splice(..0, bytes.iter().copied());
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Rewound<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.first.is_empty() {
            let start = buffer.filled().len();
            std::task::ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
            if !self.activity.as_ref().is_some_and(|it| it.awaits_head()) {
                return Poll::Ready(Ok(()));
            }
            let Some(encoded) = self.request_line.encode(&buffer.filled()[start..]) else {
                return Poll::Ready(Ok(()));
            };
            buffer.set_filled(start);
            self.first = encoded;
        }
        let length = self.first.len().min(buffer.remaining());
        buffer.put_slice(&self.first[..length]);
        self.first.drain(..length);
        if self.first.is_empty() {
            self.first = Vec::new();
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Rewound<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.set_unflushed(true);
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        // `send` is cheaper than `writev`, which goes through the file layer.
        if let [only] = bytes {
            return self.poll_write(context, only);
        }
        self.set_unflushed(true);
        Pin::new(&mut self.stream).poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(context);
        self.set_unflushed(flushed.is_pending());
        flushed
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // A connection that is closing is not idle.
        self.set_unflushed(true);
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
