//! An HTTP/2 connection to a task, which requests share up to the task's stream limit.

use std::error::Error as _;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::Mutex;
use tokio::net::TcpStream;

use crate::request_body::RequestBody;

/// Applies if the task has a higher limit, or none.
const MAX_STREAMS: u32 = 512;
/// The most data that is buffered for a client that does not read.
const STREAM_WINDOW_BYTES: u32 = 512 << 10;
/// The unread data of all streams counts against this. Doubled, because window updates are sent in batches.
const CONNECTION_WINDOW_BYTES: u32 = 2 * MAX_STREAMS * STREAM_WINDOW_BYTES;

type Driver = http2::Connection<TokioIo<TcpStream>, RequestBody, TokioExecutor>;

#[derive(Debug)]
pub(crate) struct Http2Connection {
    sender: http2::SendRequest<RequestBody>,
    /// Only the driver knows the task's stream limit.
    driver: Weak<Mutex<Driver>>,
    /// When the head of the last response arrived. Its reference count, less one, is the number of requests in progress.
    answered_at: Arc<Mutex<Instant>>,
}

/// Counts as a stream of its connection until it is dropped.
#[derive(Debug)]
pub(crate) struct Http2Stream {
    pub sender: http2::SendRequest<RequestBody>,
    answered_at: Arc<Mutex<Instant>>,
}

impl Http2Connection {
    pub async fn handshake(stream: TcpStream, keep_alive: Duration) -> io::Result<Self> {
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder.timer(TokioTimer::new());
        builder.keep_alive_interval(keep_alive);
        builder.initial_stream_window_size(STREAM_WINDOW_BYTES);
        builder.initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        let handshake = builder.handshake(TokioIo::new(stream)).await;
        let (sender, driver) = handshake.map_err(io::Error::other)?;
        let driver = Arc::new(Mutex::new(driver));
        let connection = Self {
            sender,
            driver: Arc::downgrade(&driver),
            answered_at: Arc::new(Mutex::new(Instant::now())),
        };
        skep_async::spawn(std::future::poll_fn(move |context| {
            Pin::new(&mut *driver.lock()).poll(context)
        }));
        Ok(connection)
    }

    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    pub fn open_streams(&self) -> usize {
        Arc::strong_count(&self.answered_at) - 1
    }

    pub fn is_idle_for(&self, time: Duration) -> bool {
        self.open_streams() == 0 && self.answered_at.lock().elapsed() > time
    }

    /// Whether another request would be sent without waiting for the end of a stream.
    pub fn has_capacity(&self) -> bool {
        let driver = self.driver.upgrade();
        let limit = driver.map_or(0, |it| it.lock().current_max_send_streams());
        self.open_streams() < limit.min(MAX_STREAMS as usize)
    }

    pub fn stream(&self) -> Http2Stream {
        Http2Stream {
            sender: self.sender.clone(),
            answered_at: Arc::clone(&self.answered_at),
        }
    }
}

impl Http2Stream {
    pub fn note_response(&self) {
        *self.answered_at.lock() = Instant::now();
    }
}

/// Whether the task guarantees that it has not processed a request (RFC 9113, section 8.7). `h2` reports a GOAWAY frame
/// only to the streams after the last one that the frame names.
pub(crate) fn is_unprocessed(error: &hyper::Error) -> bool {
    let cause = error.source().and_then(|it| it.downcast_ref::<h2::Error>());
    cause.is_some_and(|it| {
        it.is_remote() && (it.is_go_away() || it.reason() == Some(h2::Reason::REFUSED_STREAM))
    })
}
