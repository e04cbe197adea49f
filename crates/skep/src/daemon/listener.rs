//! The sockets that the API is served on: unix, tcp with or without TLS, and those that systemd opened.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use skep_tls::Acceptor;
use tokio::net::{TcpListener, UnixListener};

use super::activation;
use super::tls::{self, TlsError};
use crate::settings::config::{Config, TlsConfig};

/// Where skep listens besides its own socket, unless another engine does.
const DOCKER_SOCKET: &str = "/var/run/docker.sock";
/// Our own default socket.
const SKEP_SOCKET: &str = "/run/skep/skep.sock";
/// Owner group of unix sockets when none is asked for and it exists.
const DEFAULT_GROUP: &str = "docker";

/// Why a socket cannot be served.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    /// Not an address that we know.
    #[error("invalid bind address ({0}): want unix://path, tcp://host:port or fd://")]
    Address(String),
    #[error("can't create unix socket {}: is in use by another process", .0.display())]
    InUse(PathBuf),
    #[error("listen on {address}: {source}")]
    Io {
        address: String,
        source: std::io::Error,
    },
    /// Anyone who can reach it would be root here.
    #[error(
        "refusing to serve {0} without TLS: any client that reaches it has root access to this machine; use \
         --tlsverify, or --tls=false to allow it"
    )]
    Clear(String),
    /// The group asked for does not exist.
    #[error("group {0} not found")]
    Group(String),
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// No sockets were passed.
    #[error(
        "no sockets found via socket activation: fd:// works only under a socket unit of systemd"
    )]
    NotActivated,
}

/// A socket that is being listened on.
#[derive(Debug)]
pub enum Listener {
    /// A unix socket; its file goes away with it when we made it.
    Unix(UnixListener, Option<PathBuf>),
    /// A tcp socket, with TLS or in the clear.
    Tcp(TcpListener, Option<Tls>),
}

/// A TLS server's settings.
#[derive(Clone)]
pub struct Tls(pub Acceptor);

impl std::fmt::Debug for Tls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Tls")
    }
}

pub(super) fn io(address: impl Into<String>) -> impl FnOnce(std::io::Error) -> ListenError {
    let address = address.into();
    move |source| ListenError::Io { address, source }
}

impl Listener {
    /// The file of a unix socket.
    pub fn path(&self) -> Option<PathBuf> {
        match self {
            Self::Unix(_, Some(path)) => Some(path.clone()),
            Self::Unix(socket, None) => Some(socket.local_addr().ok()?.as_pathname()?.to_owned()),
            Self::Tcp(..) => None,
        }
    }

    /// Whether it is served at a path.
    fn is_at(&self, path: &Path) -> bool {
        // /var/run is a link.
        let real = |path: &Path| std::fs::canonicalize(path).ok();
        self.path()
            .is_some_and(|own| own == path || real(&own).is_some_and(|own| Some(own) == real(path)))
    }
}

/// Opens the daemon's own sockets, and then those of a migrated dockerd that are free.
pub async fn bind_all(config: &Config) -> Result<Vec<Listener>, ListenError> {
    let mut listeners = bind_own(config).await?;
    for host in &config.inherited_hosts {
        let path = host.strip_prefix("unix://").map(Path::new);
        if config.hosts.contains(host)
            || path.is_some_and(|path| listeners.iter().any(|it| it.is_at(path)))
        {
            continue;
        }
        match bind(host, config).await {
            Ok(more) => listeners.extend(more),
            Err(error) => {
                tracing::error!(addr = %host, %error, "API is not served at an address of the migrated dockerd")
            }
        }
    }
    Ok(listeners)
}

/// Opens every socket that the configuration names, or the default ones. Those that systemd opened are
/// served in any case, since clients wait there.
async fn bind_own(config: &Config) -> Result<Vec<Listener>, ListenError> {
    let group = config.group.as_deref();
    let mut listeners = match config.hosts.iter().any(|host| host.starts_with("fd://")) {
        true => Vec::new(),
        false => activation::activated_listeners(&config.tls)?,
    };
    // The socket unit of `skep-docker` opens it for the group `docker`; the daemon's setting overrides that.
    if group.is_some() && listeners.iter().any(|it| it.is_at(DOCKER_SOCKET.as_ref())) {
        let changed = std::os::unix::fs::chown(DOCKER_SOCKET, None, gid_of(group)?);
        changed.map_err(io(format!("unix://{DOCKER_SOCKET}")))?;
    }
    if config.hosts.is_empty() {
        bind_defaults(group, &mut listeners).await?;
        return Ok(listeners);
    }
    let given = listeners.len();
    for host in &config.hosts {
        let path = host.strip_prefix("unix://").map(Path::new);
        if path.is_some_and(|path| listeners[..given].iter().any(|it| it.is_at(path))) {
            continue;
        }
        match bind(host, config).await {
            Ok(more) => listeners.extend(more),
            // What dockerd serves, or served in the clear, need not be served here: the rest is.
            Err(error) if config.is_dockers_file => {
                tracing::error!(addr = %host, %error, "API is not served at an address from Docker's daemon.json");
            }
            Err(error) => return Err(error),
        }
    }
    if listeners.is_empty() {
        bind_defaults(group, &mut listeners).await?;
    }
    Ok(listeners)
}

async fn bind(host: &str, config: &Config) -> Result<Vec<Listener>, ListenError> {
    let (scheme, rest) = host.split_once("://").unwrap_or(("tcp", host));
    match scheme {
        "unix" => {
            let path = if rest.is_empty() { DOCKER_SOCKET } else { rest };
            let listener = bind_unix(Path::new(path), config.group.as_deref()).await?;
            Ok(vec![listener])
        }
        "tcp" => Ok(vec![bind_tcp(rest, &config.tls).await?]),
        "fd" => activation::named(rest, &config.tls),
        _ => Err(ListenError::Address(host.to_owned())),
    }
}

/// Our own socket, and Docker's unless another engine answers there.
async fn bind_defaults(
    group: Option<&str>,
    listeners: &mut Vec<Listener>,
) -> Result<(), ListenError> {
    let [own, dockers] = [SKEP_SOCKET, DOCKER_SOCKET].map(Path::new);
    if !listeners.iter().any(|it| it.is_at(own)) {
        listeners.push(bind_unix(own, group).await?);
    }
    if listeners.iter().any(|it| it.is_at(dockers)) {
        return Ok(());
    }
    match bind_unix(dockers, group).await {
        Ok(listener) => listeners.push(listener),
        Err(error) => {
            tracing::info!(%error, "API is not served at /var/run/docker.sock; use DOCKER_HOST=unix:///run/skep/skep.sock");
        }
    }
    Ok(())
}

/// Whether a process listens at a path. It first checks without connecting, because a connection would make systemd
/// start the socket's service.
async fn is_served(path: &Path) -> bool {
    let real = std::fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let sockets = std::fs::read_to_string("/proc/net/unix").unwrap_or_default();
    activation::listens(&sockets, &real) || tokio::net::UnixStream::connect(path).await.is_ok()
}

async fn bind_unix(path: &Path, group: Option<&str>) -> Result<Listener, ListenError> {
    let address = || format!("unix://{}", path.display());
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent).map_err(io(address()))?;
    }
    if path.exists() {
        if is_served(path).await {
            return Err(ListenError::InUse(path.to_owned()));
        }
        // Left by a daemon that was killed.
        std::fs::remove_file(path).map_err(io(address()))?;
    }
    // The socket is created under a temporary name, so that no client connects before owner and mode
    // are set.
    let unborn = path.with_extension(format!("new-{}", std::process::id()));
    let _ = std::fs::remove_file(&unborn);
    let listener = UnixListener::bind(&unborn).map_err(io(address()))?;
    let gid = gid_of(group)?;
    let owner = rustix::fs::chown(&unborn, None, gid.map(rustix::fs::Gid::from_raw));
    owner.map_err(|errno| io(address())(errno.into()))?;
    std::fs::set_permissions(&unborn, std::fs::Permissions::from_mode(0o660))
        .map_err(io(address()))?;
    std::fs::rename(&unborn, path).map_err(io(address()))?;
    Ok(Listener::Unix(listener, Some(path.to_owned())))
}

/// The group's number; none when the default group does not exist.
fn gid_of(group: Option<&str>) -> Result<Option<u32>, ListenError> {
    let name = group.unwrap_or(DEFAULT_GROUP);
    if let Ok(number) = name.parse() {
        return Ok(Some(number));
    }
    // The file is parsed here, because the C library's lookup loads plugins, which a static program
    // must not do.
    let groups = std::fs::read_to_string("/etc/group").unwrap_or_default();
    let entry = groups
        .lines()
        .map(|line| line.split(':'))
        .find_map(|mut fields| {
            (fields.next() == Some(name)).then(|| fields.nth(1)?.parse().ok())?
        });
    match entry {
        None if group.is_some() => Err(ListenError::Group(name.to_owned())),
        found => Ok(found),
    }
}

async fn bind_tcp(rest: &str, config: &TlsConfig) -> Result<Listener, ListenError> {
    let tls = acceptor(rest, config)?;
    let (host, port) = match rest.rsplit_once(':') {
        Some((host, port)) if !port.contains(']') => (host, port),
        _ => (rest, ""),
    };
    let host = if host.is_empty() { "127.0.0.1" } else { host };
    let port = match (port, tls.is_some()) {
        ("", true) => "2376",
        ("", false) => "2375",
        (port, _) => port,
    };
    let address = format!("{host}:{port}");
    let listener = TcpListener::bind(&address)
        .await
        .map_err(io(format!("tcp://{address}")))?;
    Ok(Listener::Tcp(listener, tls))
}

pub(super) fn acceptor(address: &str, config: &TlsConfig) -> Result<Option<Tls>, ListenError> {
    match config.enabled {
        Some(true) => {
            let acceptor = tls::acceptor(config, &[b"h2", b"http/1.1"])?;
            Ok(Some(Tls(acceptor)))
        }
        Some(false) => {
            tracing::warn!(
                addr = address,
                "API is served without TLS: any client that reaches this address has root access to this host"
            );
            Ok(None)
        }
        None => Err(ListenError::Clear(format!("tcp://{address}"))),
    }
}
