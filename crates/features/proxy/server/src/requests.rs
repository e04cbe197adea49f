//! Serves HTTP/1 or HTTP/2 on one connection.

use std::convert::Infallible;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use http::{Request, header};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio::sync::watch;

use crate::exchange::{From, Tunnel, handle};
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
        let tunnels = watch::Sender::new(());
        let (proxy, from, open) = (self.proxy, self.from, tunnels.clone());
        let service = service_fn(move |mut request: Request<Incoming>| {
            if request.headers().contains_key(header::UPGRADE) {
                let _open = open.subscribe();
                request.extensions_mut().insert(Tunnel { _open });
            }
            let proxy = Arc::clone(&proxy);
            // Boxed, or an idle connection would reserve memory for it.
            Box::pin(async move { Ok::<_, Infallible>(handle(&proxy, from, request).await) })
        });
        let mut connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEADER_TIMEOUT)
            .max_buf_size(MAX_HEAD_BYTES.into())
            .serve_connection(TokioIo::new(stream), service)
            .with_upgrades();
        Box::pin(async move {
            let served = tokio::select! {
                biased;
                served = &mut connection => served,
                () = shutdown_requested(&mut self.is_shutting_down) => {
                    Pin::new(&mut connection).graceful_shutdown();
                    (&mut connection).await
                }
            };
            drop(connection);
            tunnels.closed().await;
            served.map_err(io::Error::other)
        })
    }

    fn of_version_2(mut self, stream: impl Stream) -> Serving {
        let (proxy, from) = (self.proxy, self.from);
        let service = service_fn(move |request| {
            let proxy = Arc::clone(&proxy);
            async move { Ok::<_, Infallible>(handle(&proxy, from, request).await) }
        });
        Box::pin(async move {
            let connection = http2::Builder::new(TokioExecutor::new())
                .timer(TokioTimer::new())
                .keep_alive_interval(HEADER_TIMEOUT)
                .max_concurrent_streams(MAX_STREAMS)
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
