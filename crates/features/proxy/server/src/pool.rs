//! The pool of keep-alive connections to tasks.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use skep_middleware::table::Scheme;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::framing::{MAX_HEADERS, has_unknown_coding, remove_ambiguous_length};
use crate::http2_connection::{Http2Connection, Http2Stream, is_unprocessed};
use crate::request_body::{Recording, RequestBody};
use crate::reuse::{Attempt, IdleConnections, Reusable, SAFE_IDLE_TIME};
use crate::rewound::Rewound;
use crate::trust;

/// A task that does not accept within this time is skipped.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A dead host is detected after this time, even while a request waits for its response.
const DEAD_PEER_TIMEOUT: Duration = Duration::from_secs(30);
/// For an HTTP/2 request that the task does not process, as when it closes a connection after many requests.
const MAX_HTTP2_ATTEMPTS: u32 = 8;
/// A client that does not read holds about three such buffers. It also limits the head of a response.
pub(crate) const BUFFER_BYTES: usize = 128 << 10;

/// Where a request goes, and how.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Upstream {
    pub address: SocketAddr,
    pub scheme: Scheme,
    pub verifies_certificate: bool,
    /// For SNI and verification, instead of the address.
    pub server_name: Option<Arc<str>>,
    /// The request may fill the task's receive window. `TCP_USER_TIMEOUT` would then end its connection, though the task is
    /// only busy.
    pub is_upload: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Pool {
    idle: Mutex<BTreeMap<Upstream, IdleConnections<Http1Sender>>>,
    /// An HTTP/2 request uses the first connection that is below its stream limit.
    shared: Mutex<BTreeMap<Upstream, Vec<Http2Connection>>>,
}

type Http1Sender = http1::SendRequest<RequestBody>;

impl Reusable for Http1Sender {
    fn is_closed(&self) -> bool {
        Http1Sender::is_closed(self)
    }
}

/// A connection in use.
#[derive(Debug)]
pub(crate) enum PooledConnection {
    /// Dropping it closes it.
    Http1 {
        pool: Arc<Pool>,
        to: Upstream,
        sender: Http1Sender,
        answered_at: Instant,
    },
    Http2 {
        _stream: Http2Stream,
    },
}

impl PooledConnection {
    pub fn release(self) {
        if let Self::Http1 {
            pool,
            to,
            sender,
            answered_at,
        } = self
            && !sender.is_closed()
        {
            let mut idle = pool.idle.lock();
            idle.entry(to)
                .or_default()
                .put(sender, answered_at, Instant::now());
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    /// Nothing was processed: another task can have the request.
    #[error("connect to {address}")]
    Connect {
        address: SocketAddr,
        source: io::Error,
        request: Box<Request<RequestBody>>,
    },
    #[error("send a request to {address}")]
    Broken {
        address: SocketAddr,
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

impl SendError {
    /// The innermost error.
    pub fn cause(&self) -> &(dyn std::error::Error + 'static) {
        let mut cause: &(dyn std::error::Error + 'static) = self;
        while let Some(source) = cause.source() {
            cause = source;
        }
        cause
    }
}

impl Pool {
    /// Sends a request. The connection is held until the response body ends.
    pub async fn send(
        self: &Arc<Self>,
        to: Upstream,
        request: Request<RequestBody>,
        attempt: Attempt,
    ) -> Result<(Response<Incoming>, Option<PooledConnection>), SendError> {
        match to.scheme {
            Scheme::H2c => Box::pin(self.send_shared(to, request, attempt)).await,
            Scheme::Http | Scheme::Https => self.send_alone(to, request, attempt).await,
        }
    }

    async fn send_alone(
        self: &Arc<Self>,
        to: Upstream,
        mut request: Request<RequestBody>,
        attempt: Attempt,
    ) -> Result<(Response<Incoming>, Option<PooledConnection>), SendError> {
        let address = to.address;
        loop {
            let kept = self.take(&to, attempt);
            let is_new = kept.is_none();
            let mut sender = match kept {
                Some(sender) => sender,
                None => match Box::pin(connect(&to)).await {
                    Ok(sender) => sender,
                    Err(source) => {
                        let request = Box::new(request);
                        return Err(SendError::Connect {
                            address,
                            source,
                            request,
                        });
                    }
                },
            };
            if sender.ready().await.is_err() && !is_new {
                continue;
            }
            match sender.try_send_request(request).await {
                Ok(response) if has_unknown_coding(response.headers()) => {
                    let source = "unsupported Transfer-Encoding".into();
                    return Err(SendError::Broken { address, source });
                }
                Ok(mut response) => {
                    // If the task meant the other length, the rest would pass for the next response.
                    if remove_ambiguous_length(response.headers_mut()) {
                        return Ok((response, None));
                    }
                    let connection = PooledConnection::Http1 {
                        pool: Arc::clone(self),
                        to,
                        sender,
                        answered_at: Instant::now(),
                    };
                    return Ok((response, Some(connection)));
                }
                Err(mut error) => match error.take_message() {
                    Some(unsent) if !is_new => request = unsent,
                    Some(unsent) => {
                        let source = io::Error::other(error.into_error());
                        let request = Box::new(unsent);
                        return Err(SendError::Connect {
                            address,
                            source,
                            request,
                        });
                    }
                    None => {
                        let error = error.into_error();
                        // A client that fails to send its body says nothing about the task.
                        if !is_new
                            && !error.is_user()
                            && let Some(idle) = self.idle.lock().get_mut(&to)
                        {
                            idle.distrust();
                        }
                        let source = error.into();
                        return Err(SendError::Broken { address, source });
                    }
                },
            }
        }
    }

    async fn send_shared(
        &self,
        to: Upstream,
        request: Request<RequestBody>,
        attempt: Attempt,
    ) -> Result<(Response<Incoming>, Option<PooledConnection>), SendError> {
        let address = to.address;
        let (head, mut body) = request.into_parts();
        let mut attempts = 0;
        let source = loop {
            let mut stream = match self.free_stream(&to, attempt) {
                Some(stream) => stream,
                None => match Box::pin(self.connect_shared(to.clone())).await {
                    Ok(stream) => stream,
                    Err(source) => break source,
                },
            };
            let recording = Recording::of(body);
            let request =
                Request::from_parts(head.clone(), RequestBody::Recorded(recording.clone()));
            let mut error = match stream.sender.try_send_request(request).await {
                Ok(response) => {
                    recording.stop();
                    stream.note_response();
                    return Ok((response, Some(PooledConnection::Http2 { _stream: stream })));
                }
                Err(error) => error,
            };
            let (is_unsent, error) = (error.take_message().is_some(), error.into_error());
            let Some(replayed) = recording
                .replay()
                .filter(|_| is_unsent || is_unprocessed(&error))
            else {
                let source = error.into();
                return Err(SendError::Broken { address, source });
            };
            body = replayed;
            attempts += 1;
            if attempts == MAX_HTTP2_ATTEMPTS {
                break io::Error::other(error);
            }
        };
        let request = Box::new(Request::from_parts(head, body));
        Err(SendError::Connect {
            address,
            source,
            request,
        })
    }

    fn free_stream(&self, to: &Upstream, attempt: Attempt) -> Option<Http2Stream> {
        let mut shared = self.shared.lock();
        let kept = shared.get_mut(to)?;
        // Not every server announces with GOAWAY that it closes an idle connection.
        if attempt == Attempt::Last {
            kept.retain(|connection| !connection.is_idle_for(SAFE_IDLE_TIME));
        }
        let free = kept.iter().find(|connection| connection.has_capacity());
        free.map(Http2Connection::stream)
    }

    async fn connect_shared(&self, to: Upstream) -> io::Result<Http2Stream> {
        let socket = open(to.address).await?;
        let connection = Http2Connection::handshake(socket, DEAD_PEER_TIMEOUT / 2).await?;
        let stream = connection.stream();
        let mut shared = self.shared.lock();
        let kept = shared.entry(to).or_default();
        kept.retain(|it| !it.is_closed());
        // Concurrent requests may each have connected. A connection that is not kept closes after its stream.
        if !kept.iter().any(Http2Connection::has_capacity) {
            kept.push(connection);
        }
        Ok(stream)
    }

    fn take(&self, to: &Upstream, attempt: Attempt) -> Option<Http1Sender> {
        self.idle.lock().get_mut(to)?.take(attempt, Instant::now())
    }

    /// Closes connections to tasks that are gone, and idle ones.
    pub fn sweep(&self, is_known: impl Fn(&SocketAddr) -> bool) {
        self.idle.lock().retain(|to, idle| {
            idle.remove_unusable(Instant::now());
            is_known(&to.address) && !idle.is_empty()
        });
        self.shared.lock().retain(|to, kept| {
            let mut is_first = true;
            kept.retain(|it| {
                !it.is_closed() && (std::mem::take(&mut is_first) || it.open_streams() > 0)
            });
            is_known(&to.address) && !kept.is_empty()
        });
    }
}

async fn connect(to: &Upstream) -> io::Result<Http1Sender> {
    let stream = open(to.address).await?;
    if to.is_upload {
        socket2::SockRef::from(&stream).set_tcp_user_timeout(None)?;
    }
    match to.scheme {
        Scheme::Https => {
            let connector = TlsConnector::from(trust::client(to.verifies_certificate)?);
            let name = match &to.server_name {
                Some(name) => name.to_string().try_into().map_err(io::Error::other)?,
                None => to.address.ip().into(),
            };
            let handshake = tokio::time::timeout(CONNECT_TIMEOUT, connector.connect(name, stream));
            begin(handshake.await.map_err(io::Error::from)??).await
        }
        Scheme::Http | Scheme::H2c => begin(stream).await,
    }
}

async fn begin(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> io::Result<Http1Sender> {
    let mut builder = http1::Builder::new();
    builder
        .allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true)
        .title_case_headers(true)
        .max_headers(MAX_HEADERS)
        .max_buf_size(BUFFER_BYTES);
    let handshake = builder.handshake(TokioIo::new(Rewound::new(stream))).await;
    let (sender, connection) = handshake.map_err(io::Error::other)?;
    // It ends with its sender, which also receives its errors.
    skep_async::spawn(connection.with_upgrades());
    Ok(sender)
}

pub(crate) async fn open(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await??;
    stream.set_nodelay(true)?;
    let socket = socket2::SockRef::from(&stream);
    let keepalive = socket2::TcpKeepalive::new()
        .with_time(DEAD_PEER_TIMEOUT / 3)
        .with_interval(DEAD_PEER_TIMEOUT / 6)
        .with_retries(4);
    socket.set_tcp_keepalive(&keepalive)?;
    socket.set_tcp_user_timeout(Some(DEAD_PEER_TIMEOUT))?;
    Ok(stream)
}
