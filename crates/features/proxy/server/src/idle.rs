//! Finds HTTP/1 connections that are idle between two requests, so that their buffers can be freed.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep};

/// A connection is idle after one to two such periods without a request.
const PERIOD: Duration = Duration::from_millis(500);

/// Only the connection's own task uses it.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    /// The last response has ended, and no part of its request can still be unread.
    is_between_requests: AtomicBool,
    has_recent_request: AtomicBool,
    has_any_request: AtomicBool,
    pub has_unflushed_bytes: AtomicBool,
}

/// Dropped with the response to a request that has no body and asks for no upgrade.
#[derive(Debug)]
pub(crate) struct SimpleExchange(Arc<Activity>);

impl Activity {
    pub fn begin(self: &Arc<Self>, is_simple: bool) -> Option<SimpleExchange> {
        self.is_between_requests.store(false, Relaxed);
        self.has_recent_request.store(true, Relaxed);
        self.has_any_request.store(true, Relaxed);
        is_simple.then(|| SimpleExchange(Arc::clone(self)))
    }

    /// Whether the next byte is known to belong to a request's head.
    pub fn awaits_head(&self) -> bool {
        self.is_between_requests.load(Relaxed) || !self.has_any_request.load(Relaxed)
    }

    /// To be called after each poll of the connection, which is the only cause of changes.
    pub fn poll_idle(&self, mut timer: Pin<&mut Sleep>, context: &mut Context<'_>) -> Poll<()> {
        while self.is_between_requests.load(Relaxed) && !self.has_unflushed_bytes.load(Relaxed) {
            ready!(timer.as_mut().poll(context));
            if !self.has_recent_request.swap(false, Relaxed) {
                return Poll::Ready(());
            }
            timer.as_mut().reset(Instant::now() + PERIOD);
        }
        Poll::Pending
    }
}

impl Drop for SimpleExchange {
    fn drop(&mut self) {
        self.0.is_between_requests.store(true, Relaxed);
    }
}
