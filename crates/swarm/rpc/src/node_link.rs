//! TLS between any two nodes, for traffic other than gRPC: HTTP/1.1 to the port on which nodes share images,
//! and the replication and moves of volumes on the same port. Each end identifies the other by its certificate.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustls::{ClientConfig, ServerConfig};
use rustls_pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, server::TlsStream};

use crate::identity::NodeIdentity;
use crate::peer::PeerCertificate;
use crate::socket;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection that another node has opened.
pub type NodeStream = TlsStream<TcpStream>;

/// Selects the node service that gets a connection, by ALPN.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeProtocol {
    /// Images, by the distribution API.
    Http,
    /// Leases and blocks of replicated volumes.
    Replication,
    /// The files of a local volume.
    Move,
}

impl NodeProtocol {
    const ALL: [Self; 3] = [Self::Http, Self::Replication, Self::Move];

    fn alpn(self) -> &'static [u8] {
        match self {
            Self::Http => b"http/1.1",
            Self::Replication => b"skep-copies/1",
            Self::Move => b"skep-move/1",
        }
    }

    /// The one that the other node has chosen.
    #[must_use]
    pub fn of(stream: &NodeStream) -> Self {
        let chosen = stream.get_ref().1.alpn_protocol();
        let known = Self::ALL.into_iter().find(|it| Some(it.alpn()) == chosen);
        known.unwrap_or(Self::Http)
    }
}

/// Accepts a connection from another node of this swarm. Returns that node's id.
///
/// # Errors
/// The peer presents no certificate of this swarm, or closes the connection.
pub async fn accept_node(
    stream: TcpStream,
    identity: &NodeIdentity,
) -> io::Result<(NodeStream, String)> {
    socket::tune(&stream)?;
    let mut config = ServerConfig::clone(&identity.current().server_config());
    config.alpn_protocols = NodeProtocol::ALL.map(|it| it.alpn().to_vec()).into();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let accepted = tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await;
    let stream = accepted.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
    let refused = |why: &str| io::Error::new(io::ErrorKind::PermissionDenied, why.to_owned());
    let certificates = stream.get_ref().1.peer_certificates();
    let leaf = certificates.and_then(<[_]>::first);
    let leaf = leaf.ok_or_else(|| refused("the other end has no certificate"))?;
    let names = PeerCertificate::read(leaf).map_err(|error| refused(&error.to_string()))?;
    if names.cluster_id != identity.cluster_id() {
        return Err(refused("the other end belongs to another swarm"));
    }
    Ok((stream, names.node_id))
}

/// The settings for HTTP connections to other nodes. The server name to connect to is the node's id.
pub fn node_client_config(identity: &NodeIdentity) -> ClientConfig {
    let mut config = ClientConfig::clone(&identity.current().client_config());
    config.alpn_protocols = vec![NodeProtocol::Http.alpn().to_vec()];
    config
}

/// Connects to the node with this id.
pub(crate) async fn connect_node(
    addr: SocketAddr,
    node: &str,
    protocol: NodeProtocol,
    identity: &NodeIdentity,
) -> io::Result<tokio_rustls::TlsStream<TcpStream>> {
    let mut config = ClientConfig::clone(&identity.current().client_config());
    config.alpn_protocols = vec![protocol.alpn().to_vec()];
    let name = ServerName::try_from(node.to_owned()).map_err(io::Error::other)?;
    let connect = async {
        let stream = identity.dialer().connect(node, addr).await?;
        socket::tune(&stream)?;
        let connector = TlsConnector::from(Arc::new(config));
        connector.connect(name, stream).await
    };
    let connected = tokio::time::timeout(HANDSHAKE_TIMEOUT, connect).await;
    Ok(connected.map_err(|_| io::ErrorKind::TimedOut)??.into())
}
