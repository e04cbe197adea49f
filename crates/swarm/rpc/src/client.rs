//! Connections to managers. A channel reconnects by itself, with the node's credentials at that
//! time.

use std::error::Error;
use std::future::Future;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use http::Uri;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use skep_objects::ErrorKind;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Endpoint};
use tower_service::Service;

use crate::identity::{NodeIdentity, OU_MANAGER};
use crate::server::LocalDialer;
use crate::socket;

/// The default time limit for a connection attempt.
pub const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for single calls to the CA and the dispatcher.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The most unread data of one call.
pub const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// Unread data also counts against the connection, which carries heartbeats. So calls whose reader has stalled, as in
/// `service exec … | less`, must not be able to use this up. No memory is reserved for it.
pub const CONNECTION_WINDOW_BYTES: u32 = 1024 * STREAM_WINDOW_BYTES;

#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The address is not `host:port`.
    #[error("invalid address {0:?}")]
    Address(String),
    /// The connection or the TLS handshake failed. The text is that of Go's gRPC.
    #[error(
        "rpc error: code = Unavailable desc = connection error: desc = \"transport: {}\"",
        describe_failure(.addr, .source)
    )]
    Dial {
        /// The manager's address.
        addr: String,
        /// Tonic's error. Its sources have the details.
        #[source]
        source: tonic::transport::Error,
    },
}

/// Calls a unary method, for code that calls many. `method` is its name in the protocol.
pub async fn call<M, R>(
    channel: Channel,
    service: &str,
    method: &str,
    request: tonic::Request<M>,
) -> Result<tonic::Response<R>, tonic::Status>
where
    M: prost::Message + 'static,
    R: prost::Message + Default + 'static,
{
    let mut client = skep_grpc::Client::new(channel).max_decoding_message_size(usize::MAX);
    client.unary(&format!("/{service}/{method}"), request).await
}

/// Whether the connection was refused, or closed before the request was sent. Even a write can then be repeated.
pub fn was_never_sent(status: &tonic::Status) -> bool {
    let mut of_hyper = causes(status).filter_map(|cause| cause.downcast_ref::<hyper::Error>());
    of_hyper.any(hyper::Error::is_canceled)
        || refusal(status) == Some(io::ErrorKind::ConnectionRefused)
}

/// An error and its causes, the innermost last.
fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |error| {
        let error: &'a (dyn Error + 'static) = *error;
        error.source()
    })
}

/// The kernel's error for the connection attempt, if there is one.
fn refusal(error: &(dyn Error + 'static)) -> Option<io::ErrorKind> {
    let mut kinds =
        causes(error).filter_map(|cause| Some(cause.downcast_ref::<io::Error>()?.kind()));
    kinds.find(|kind| {
        matches!(
            kind,
            io::ErrorKind::ConnectionRefused
                | io::ErrorKind::HostUnreachable
                | io::ErrorKind::NetworkUnreachable
        )
    })
}

fn describe_failure(addr: &str, error: &tonic::transport::Error) -> String {
    let dial = format!("Error while dialing: dial tcp {addr}");
    let cause = causes(error).last().map(ToString::to_string);
    let cause = cause.unwrap_or_default();
    match refusal(error) {
        Some(io::ErrorKind::ConnectionRefused) => format!("{dial}: connect: connection refused"),
        Some(io::ErrorKind::HostUnreachable) => format!("{dial}: connect: no route to host"),
        Some(_) => format!("{dial}: connect: network is unreachable"),
        None if cause.contains("lookup address") => {
            let host = addr.rsplit_once(':').map_or(addr, |(host, _)| host);
            format!("Error while dialing: dial tcp: lookup {host}: no such host")
        }
        None if cause.contains("elapsed") || cause.contains("timed out") => {
            format!("{dial}: i/o timeout")
        }
        None => format!("authentication handshake failed: {cause}"),
    }
}

impl ConnectError {
    /// Whether this node and the manager belong to different swarms. Another try is useless.
    pub fn is_certificate(&self) -> bool {
        let Self::Dial { source, .. } = self else {
            return false;
        };
        for error in causes(source) {
            if let Some(io) = error.downcast_ref::<io::Error>()
                && let Some(tls) = io.get_ref().and_then(|e| e.downcast_ref::<rustls::Error>())
            {
                return is_certificate_error(tls);
            }
            if let Some(tls) = error.downcast_ref::<rustls::Error>() {
                return is_certificate_error(tls);
            }
        }
        false
    }

    /// Whether the host refused the connection or there is no route to it. An immediate second try
    /// is useless.
    pub fn is_refused(&self) -> bool {
        match self {
            Self::Address(_) => true,
            Self::Dial { source, .. } => {
                let is_unknown =
                    |cause: &(dyn Error + 'static)| cause.to_string().contains("lookup address");
                refusal(source).is_some() || causes(source).any(is_unknown)
            }
        }
    }

    /// The kind of error, for gRPC status codes.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Address(_) => ErrorKind::InvalidArgument,
            Self::Dial { .. } => ErrorKind::Unavailable,
        }
    }
}

fn is_certificate_error(error: &rustls::Error) -> bool {
    use rustls::AlertDescription as Alert;
    match error {
        rustls::Error::InvalidCertificate(_) => true,
        rustls::Error::AlertReceived(alert) => matches!(
            alert,
            Alert::BadCertificate
                | Alert::UnknownCA
                | Alert::CertificateExpired
                | Alert::CertificateUnknown
                | Alert::CertificateRevoked
        ),
        _ => false,
    }
}

/// How to connect to a manager.
#[derive(Clone)]
enum Route {
    Identity(NodeIdentity),
    Config(Arc<ClientConfig>),
    Local(LocalDialer),
    /// A Unix socket of this host. Its owner's claimed identity is trusted.
    Unix(PathBuf, Arc<ClientConfig>),
}

/// Connects with this node's certificate.
pub async fn connect(addr: &str, identity: &NodeIdentity) -> Result<Channel, ConnectError> {
    eager(
        addr,
        OU_MANAGER,
        Route::Identity(identity.clone()),
        DIAL_TIMEOUT,
    )
    .await
}

/// As [`connect`], but the connection starts with the first call.
pub fn connect_lazy(addr: &str, identity: &NodeIdentity) -> Result<Channel, ConnectError> {
    let dialer = Dialer::new(addr, OU_MANAGER, Route::Identity(identity.clone()));
    Ok(endpoint(addr, DIAL_TIMEOUT)?.connect_with_connector_lazy(dialer))
}

/// Connects with these TLS settings and this server name (for the first certificate and
/// GetUnlockKey).
pub async fn connect_with(
    addr: &str,
    server_name: &'static str,
    config: Arc<ClientConfig>,
    deadline: Duration,
) -> Result<Channel, ConnectError> {
    eager(addr, server_name, Route::Config(config), deadline).await
}

/// Connects to the manager in this process, with this node's identity.
pub fn connect_local(dialer: &LocalDialer) -> Result<Channel, ConnectError> {
    let dialer = Dialer::new("local:0", OU_MANAGER, Route::Local(dialer.clone()));
    Ok(endpoint("local:0", DIAL_TIMEOUT)?.connect_with_connector_lazy(dialer))
}

/// Connects to a socket of this host.
pub fn connect_unix(path: &Path, config: Arc<ClientConfig>) -> Result<Channel, ConnectError> {
    let route = Route::Unix(path.to_owned(), config);
    let dialer = Dialer::new("local:0", OU_MANAGER, route);
    Ok(endpoint("local:0", DIAL_TIMEOUT)?.connect_with_connector_lazy(dialer))
}

async fn eager(
    addr: &str,
    server_name: &'static str,
    route: Route,
    deadline: Duration,
) -> Result<Channel, ConnectError> {
    let dialer = Dialer::new(addr, server_name, route);
    endpoint(addr, deadline)?
        .connect_with_connector(dialer)
        .await
        .map_err(|source| ConnectError::Dial {
            addr: addr.to_owned(),
            source,
        })
}

fn endpoint(addr: &str, deadline: Duration) -> Result<Endpoint, ConnectError> {
    let invalid = |_| ConnectError::Address(addr.to_owned());
    // The scheme must be http, because tonic does not do the TLS. Peers see the origin.
    let endpoint = Endpoint::from_shared(format!("http://{addr}")).map_err(invalid)?;
    Ok(endpoint
        .origin(Uri::from_static("https://swarm-manager"))
        .connect_timeout(deadline)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES))
}

/// Opens a connection for each call. Tonic keeps this to reconnect.
#[derive(Clone)]
struct Dialer {
    addr: String,
    server_name: &'static str,
    route: Route,
}

impl Dialer {
    fn new(addr: &str, server_name: &'static str, route: Route) -> Self {
        Self {
            addr: addr.to_owned(),
            server_name,
            route,
        }
    }

    async fn dial(self) -> io::Result<TokioIo<Box<dyn Stream>>> {
        let name = ServerName::try_from(self.server_name).map_err(io::Error::other)?;
        let config = match self.route {
            Route::Local(dialer) => {
                return Ok(TokioIo::new(
                    Box::new(dialer.dial().await?) as Box<dyn Stream>
                ));
            }
            Route::Unix(path, config) => {
                let stream = UnixStream::connect(path).await?;
                let tls = TlsConnector::from(config).connect(name, stream).await?;
                return Ok(TokioIo::new(Box::new(tls) as Box<dyn Stream>));
            }
            Route::Identity(identity) => identity.current().client_config(),
            Route::Config(config) => config,
        };
        let tcp = TcpStream::connect(&self.addr).await?;
        socket::tune(&tcp)?;
        let tls = TlsConnector::from(config).connect(name, tcp).await?;
        Ok(TokioIo::new(Box::new(tls) as Box<dyn Stream>))
    }
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

impl Service<Uri> for Dialer {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _uri: Uri) -> Self::Future {
        Box::pin(self.clone().dial())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_local_connection_error_proves_that_a_request_was_never_sent() {
        // Bound but not listening, so connections are refused.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let url = format!("http://{}", socket.local_addr().unwrap());
        let channel = Endpoint::from_shared(url).unwrap().connect_lazy();
        let answer = call::<(), ()>(channel, "Service", "Method", tonic::Request::new(())).await;
        assert!(was_never_sent(&answer.unwrap_err()));
        let of_server = tonic::Status::unavailable("external CA: Connection refused");
        assert!(!was_never_sent(&of_server));
    }
}
