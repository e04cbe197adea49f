//! gRPC over an existing, hijacked connection.
//!
//! The gRPC roles are independent of which side connected: the daemon calls the client for its files.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use http::{Request, Response};
use hyper::client::conn::http2::SendRequest;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::body::Body;
use tonic::service::Routes;

/// The HTTP/2 flow control window. Build contexts are large, and use one stream.
const WINDOW_BYTES: u32 = 4 << 20;
/// The HTTP/2 keepalive interval.
const PING_INTERVAL: Duration = Duration::from_secs(15);
/// A client that packs a large folder on a busy machine may be slow to answer.
const PING_TIMEOUT: Duration = Duration::from_secs(60);

/// The largest message that is read.
pub const MAX_MESSAGE_BYTES: usize = 16 << 20;

/// Serves calls on `io` until it closes.
pub async fn serve<I>(io: I, routes: Routes) -> Result<(), hyper::Error>
where
    I: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let service = TowerToHyperService::new(routes.prepare());
    hyper::server::conn::http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .serve_connection(TokioIo::new(io), service)
        .await
}

/// Makes calls over a connection. Clones share it; it ends with the last of them.
#[derive(Debug, Clone)]
pub struct Caller {
    requests: SendRequest<Body>,
    closed: CancellationToken,
}

impl Caller {
    /// Performs the HTTP/2 client handshake on `io`.
    pub async fn connect<I>(io: I) -> Result<Self, hyper::Error>
    where
        I: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let (requests, connection) = hyper::client::conn::http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .handshake(TokioIo::new(io))
            .await?;
        let closed = CancellationToken::new();
        let ended: DropGuard = closed.clone().drop_guard();
        skep_async::spawn(async move {
            let _ended = ended;
            // Calls in flight get the error.
            let _ = connection.await;
        });
        Ok(Self { requests, closed })
    }

    /// Waits until the connection is closed.
    pub async fn closed(&self) {
        self.closed.cancelled().await;
    }

    /// Whether the connection is closed.
    pub fn is_closed(&self) -> bool {
        self.closed.is_cancelled()
    }

    /// A placeholder origin, which servers ignore.
    pub fn origin() -> http::Uri {
        http::Uri::from_static("http://localhost")
    }
}

impl tower_service::Service<Request<Body>> for Caller {
    type Response = Response<Body>;
    type Error = hyper::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), hyper::Error>> {
        self.requests.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let response = self.requests.send_request(request);
        Box::pin(async { Ok(response.await?.map(Body::new)) })
    }
}
