//! Serves HTTP/1 or HTTP/2 on one connection.

use std::convert::Infallible;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use http::{Request, header};
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::watch;

use crate::exchange::{From, Tunnel, handle};
use crate::framing::MAX_HEADERS;
use crate::idle::Activity;
use crate::pool::BUFFER_BYTES;
use crate::proxy::Proxy;
use crate::rewound::Rewound;

/// For reading a request's head, and for an idle connection.
const HEADER_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_HEAD_BYTES: u16 = u16::MAX;
/// Requests on one connection at a time.
const MAX_STREAMS: u32 = 200;
/// The HTTP/2 connection preface.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for S {}

/// The future that serves a connection. It is boxed, so that a connection takes only the memory of its own protocol,
/// and none for its handshake.
pub(crate) type Serving = Pin<Box<dyn Future<Output = io::Result<()>> + Send>>;

/// Answers the requests of one client.
pub(crate) struct Requests {
    pub proxy: Arc<Proxy>,
    pub from: From,
    /// Turns true when the process shuts down.
    pub is_shutting_down: watch::Receiver<bool>,
}

impl Requests {
    /// Detects the HTTP version from the client's first bytes.
    pub async fn of_any_version(self, mut stream: Rewound<impl Stream>) -> io::Result<Serving> {
        let mut first = Vec::new();
        let begun = async {
            while first.len() < PREFACE.len() && PREFACE.starts_with(&first) {
                first.reserve(1 << 10);
                if stream.read_buf(&mut first).await? == 0 {
                    return Err(io::Error::from(io::ErrorKind::UnexpectedEof));
                }
            }
            Ok(())
        };
        tokio::time::timeout(HEADER_TIMEOUT, begun).await??;
        stream.put_back(&first);
        Ok(match first.starts_with(PREFACE) {
            true => self.of_version_2(stream),
            false => self.of_version_1(stream),
        })
    }

    pub fn of_version_1(mut self, stream: impl Stream) -> Serving {
        // Boxed, or each state of the future would have room for a TLS session.
        let mut stream = Rewound::new(Box::new(stream));
        Box::pin(async move {
            while let Some(idle) = Box::pin(self.serve_until_idle(stream)).await? {
                stream = idle;
                let mut first = [0];
                let length = tokio::select! {
                    biased;
                    read = tokio::time::timeout(HEADER_TIMEOUT, stream.read(&mut first)) => read??,
                    () = shutdown_requested(&mut self.is_shutting_down) => 0,
                };
                if length == 0 {
                    return stream.shutdown().await;
                }
                stream.put_back(&first);
            }
            Ok(())
        })
    }

    /// Returns the stream if it is still open.
    async fn serve_until_idle<S: Stream>(
        &mut self,
        mut stream: Rewound<S>,
    ) -> io::Result<Option<Rewound<S>>> {
        let (tunnels, activity) = (watch::Sender::new(()), Arc::new(Activity::default()));
        stream.activity = Some(Arc::clone(&activity));
        let service = service_fn(|mut request: Request<Incoming>| {
            let is_upgrade = request.headers().contains_key(header::UPGRADE);
            if is_upgrade {
                request.extensions_mut().insert(Tunnel {
                    _open: tunnels.subscribe(),
                });
            }
            let exchange = activity.begin(!is_upgrade && request.body().is_end_stream());
            let (proxy, from) = (Arc::clone(&self.proxy), self.from.clone());
            // Boxed, or the connection would reserve memory for it between requests.
            Box::pin(async move {
                let mut response = handle(&proxy, from, request).await;
                response.body_mut().exchange = exchange;
                Ok::<_, Infallible>(response)
            })
        });
        let mut connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEADER_TIMEOUT)
            .max_buf_size(MAX_HEAD_BYTES.into())
            .max_headers(MAX_HEADERS)
            // Some servers know `Sec-WebSocket-Key` only in this spelling.
            .preserve_header_case(true)
            .serve_connection(TokioIo::new(stream), service)
            .with_upgrades();
        let mut timer = pin!(tokio::time::sleep(Duration::ZERO));
        let served = tokio::select! {
            biased;
            served = &mut connection => Some(served),
            () = shutdown_requested(&mut self.is_shutting_down) => {
                Pin::new(&mut connection).graceful_shutdown();
                Some((&mut connection).await)
            }
            () = std::future::poll_fn(|it| activity.poll_idle(timer.as_mut(), it)) => None,
        };
        let Some(served) = served else {
            return Ok(connection.into_parts().map(|parts| {
                let mut stream = parts.io.into_inner();
                stream.put_back(&parts.read_buf);
                stream
            }));
        };
        drop(connection);
        tunnels.closed().await;
        served.map(|()| None).map_err(io::Error::other)
    }

    fn of_version_2(mut self, stream: impl Stream) -> Serving {
        let (proxy, from) = (self.proxy, self.from);
        let service = service_fn(move |request| {
            let (proxy, from) = (Arc::clone(&proxy), from.clone());
            async move { Ok::<_, Infallible>(handle(&proxy, from, request).await) }
        });
        Box::pin(async move {
            let connection = http2::Builder::new(TokioExecutor::new())
                .timer(TokioTimer::new())
                .keep_alive_interval(HEADER_TIMEOUT)
                .max_concurrent_streams(MAX_STREAMS)
                .max_send_buf_size(BUFFER_BYTES)
                .max_header_list_size(MAX_HEAD_BYTES.into())
                .serve_connection(TokioIo::new(stream), service);
            let mut connection = pin!(connection);
            let served = tokio::select! {
                biased;
                served = connection.as_mut() => served,
                () = shutdown_requested(&mut self.is_shutting_down) => {
                    connection.as_mut().graceful_shutdown();
                    connection.await
                }
            };
            served.map_err(io::Error::other)
        })
    }
}

/// Waits until the process shuts down.
pub(crate) async fn shutdown_requested(is_shutting_down: &mut watch::Receiver<bool>) {
    // An error means that the sender is gone, which is a shutdown too.
    let _ = is_shutting_down
        .wait_for(|is_shutting_down| *is_shutting_down)
        .await;
}
