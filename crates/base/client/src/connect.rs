//! Parses a daemon's address and connects to it.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream};
use tokio::net::{TcpStream, UnixStream};

use crate::api_key::SwarmRoot;
use crate::connection_error::NoConnection;
use crate::error::CliError;
use crate::servers::Servers;
use crate::ssh::SshAddress;
use crate::tls::{TlsFiles, secure};
use crate::url::escape;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
const KEEPALIVE_PERIOD: Duration = Duration::from_secs(10);

static START_HINT: OnceLock<&str> = OnceLock::new();

/// The extra hint for users where no daemon listens on this host. Set once, by the program that is running.
pub fn set_start_hint(hint: &'static str) {
    // The first one stays.
    let _ = START_HINT.set(hint);
}

/// A daemon's address.
#[derive(Debug, Clone)]
pub enum Endpoint {
    Unix(PathBuf),
    /// Host and port, with TLS or without.
    Tcp {
        /// `host:port`.
        address: String,
        /// The path prefix. Empty, except behind some proxies.
        base: String,
        /// The TLS files; none for plain HTTP.
        tls: Option<TlsFiles>,
    },
    /// Another host's `system dial-stdio`, through the program `ssh`.
    Ssh(String),
    /// Hosts with skep, through the program `ssh`.
    Servers(Servers),
    /// The daemon in this process.
    Inside(Dialer),
}

/// Opens connections to a server in the same process.
#[derive(Clone)]
pub struct Dialer(Arc<dyn Fn() -> DuplexStream + Send + Sync>);

impl Dialer {
    /// A dialer that connects by calling `dial`.
    pub fn new(dial: impl Fn() -> DuplexStream + Send + Sync + 'static) -> Self {
        Self(Arc::new(dial))
    }

    /// A new connection.
    #[must_use]
    pub fn dial(&self) -> DuplexStream {
        (self.0)()
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Dialer")
    }
}

/// A connection over any transport.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

impl Endpoint {
    /// Reads `unix://path`, `tcp://host:port` or `http(s)://host:port`.
    pub fn parse(host: &str, tls: Option<TlsFiles>) -> Result<Self, CliError> {
        if let Some(path) = host.strip_prefix("unix://") {
            return Ok(Self::Unix(PathBuf::from(path)));
        }
        let address = ["tcp://", "http://", "https://"]
            .iter()
            .find_map(|scheme| host.strip_prefix(scheme));
        match address {
            Some(rest) => {
                let (address, base) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
                if let Some(port) = bad_port(address) {
                    return Err(CliError::new(format!(
                        "parse {host:?}: invalid port \":{port}\" after host"
                    )));
                }
                let port = if tls.is_some() { 2376 } else { 2375 };
                let mut address = match has_port(address) {
                    true => address.to_owned(),
                    false => format!("{address}:{port}"),
                };
                if address.starts_with(':') {
                    address.insert_str(0, "localhost");
                }
                let base = base.trim_end_matches('/').to_owned();
                Ok(Self::Tcp { address, base, tls })
            }
            None if host.starts_with("ssh://") => Ok(Self::Ssh(host.to_owned())),
            None if host.contains("://") => Err(CliError::new(format!(
                "invalid bind address format: {host}"
            ))),
            None => Err(CliError::new(format!(
                "unable to parse docker host `{host}`"
            ))),
        }
    }

    /// Validates the TLS files or the ssh address before a request is sent.
    pub fn checked(self) -> Result<Self, CliError> {
        match &self {
            Self::Tcp {
                tls: Some(files), ..
            } => files.check()?,
            Self::Ssh(url) => drop(SshAddress::parse(url)?),
            _ => {}
        }
        Ok(self)
    }

    /// With an API key that names its swarm, a connection to another host has TLS and is verified.
    pub(super) fn for_headers(mut self, headers: &[(String, String)]) -> Self {
        if let (Self::Tcp { address, tls, .. }, Some(root)) =
            (&mut self, SwarmRoot::in_headers(headers))
        {
            let is_loopback = address.starts_with("localhost:")
                || address
                    .parse()
                    .is_ok_and(|it: SocketAddr| it.ip().is_loopback());
            if tls.is_some() || !is_loopback {
                tls.get_or_insert_default().swarm = Some(root);
            }
        }
        self
    }

    /// The value of the `Host` header.
    pub(super) fn host_header(&self) -> &str {
        match self {
            Self::Unix(_) | Self::Inside(_) => "api.moby.localhost",
            Self::Ssh(_) | Self::Servers(_) => "docker.example.com",
            Self::Tcp { address, .. } => address,
        }
    }

    /// A hint on how to start the daemon, if the endpoint is local.
    fn start_hint(&self) -> &'static str {
        match self {
            Self::Unix(_) => START_HINT.get().copied().unwrap_or_default(),
            _ => "",
        }
    }

    /// A request path with the endpoint's prefix.
    pub(super) fn path(&self, path: &str) -> String {
        match self {
            Self::Tcp { base, .. } => format!("{base}{path}"),
            _ => path.to_owned(),
        }
    }

    /// The full URL, as in Docker's error messages.
    pub(super) fn url(&self, path: &str) -> String {
        match self {
            Self::Unix(socket) => format!("http://{}{path}", escape(&socket.to_string_lossy())),
            Self::Servers(_) => path.to_owned(),
            Self::Ssh(_) | Self::Inside(_) => format!("http://{}{path}", self.host_header()),
            Self::Tcp { address, tls, .. } => {
                let scheme = if tls.is_some() { "https" } else { "http" };
                format!("{scheme}://{address}{path}")
            }
        }
    }

    pub async fn connect(&self) -> Result<TokioIo<Box<dyn Io>>, NoConnection> {
        let refused = |error: std::io::Error| match error.kind() {
            std::io::ErrorKind::PermissionDenied => CliError::new(format!(
                "permission denied while trying to connect to the Docker daemon socket at {self}: {error}"
            )),
            _ => CliError::new(format!(
                "Cannot connect to the Docker daemon at {self}. Is the docker daemon running?{}",
                self.start_hint()
            )),
        };
        let io: Box<dyn Io> = match self {
            Self::Inside(Dialer(dial)) => Box::new(dial()),
            Self::Servers(servers) => Box::new(servers.connect().await?),
            Self::Ssh(host) => Box::new(crate::ssh_login::to_daemon(host).await?),
            Self::Unix(path) => Box::new(UnixStream::connect(path).await.map_err(refused)?),
            Self::Tcp { address, tls, .. } => {
                let late = || std::io::Error::from(std::io::ErrorKind::TimedOut);
                let stream = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address))
                    .await
                    .map_err(|_| late())
                    .and_then(|result| with_keepalive(result?))
                    .map_err(refused)?;
                match tls {
                    None => Box::new(stream),
                    Some(files) => Box::new(secure(stream, address, files).await?),
                }
            }
        };
        Ok(TokioIo::new(io))
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(path) => write!(f, "unix://{}", path.display()),
            Self::Servers(servers) => f.write_str(servers.first()),
            Self::Ssh(host) => f.write_str(host),
            Self::Inside(_) => f.write_str("this daemon"),
            Self::Tcp { address, base, .. } => write!(f, "tcp://{address}{base}"),
        }
    }
}

/// Without it, a client that only reads would wait for ever on a link that has failed.
fn with_keepalive(stream: TcpStream) -> std::io::Result<TcpStream> {
    sockopt::set_socket_keepalive(&stream, true)?;
    sockopt::set_tcp_keepidle(&stream, KEEPALIVE_PERIOD)?;
    sockopt::set_tcp_keepintvl(&stream, KEEPALIVE_PERIOD)?;
    Ok(stream)
}

/// The text in the port's position, if it is not a valid port.
fn bad_port(address: &str) -> Option<&str> {
    let (host, port) = address.rsplit_once(':')?;
    let is_port = port.is_empty() || port.parse::<u16>().is_ok();
    // Without brackets it may be an IPv6 address.
    (!is_port && !host.contains(':') && !port.contains(']')).then_some(port)
}

fn has_port(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(host, port)| {
        port.parse::<u16>().is_ok() && (!host.contains(':') || host.ends_with(']'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_completed_as_docker_completes_them() {
        for (given, expected) in [
            ("tcp://h:1", "tcp://h:1"),
            ("tcp://h", "tcp://h:2375"),
            ("tcp://:1", "tcp://localhost:1"),
            ("tcp://[::1]", "tcp://[::1]:2375"),
            ("tcp://h:1/base/", "tcp://h:1/base"),
            ("unix:///x.sock", "unix:///x.sock"),
        ] {
            let endpoint = Endpoint::parse(given, None).unwrap();
            assert_eq!(endpoint.to_string(), expected);
        }
        let error = Endpoint::parse("tcp://h:x", None).unwrap_err();
        let expected = "parse \"tcp://h:x\": invalid port \":x\" after host";
        assert_eq!(error.message, expected);
        let proxied = Endpoint::parse("tcp://h:1/base", None).unwrap();
        assert_eq!(proxied.path("/info"), "/base/info");
    }
}
