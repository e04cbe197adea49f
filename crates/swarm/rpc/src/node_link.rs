//! TLS between any two nodes, for traffic other than gRPC: HTTP/1.1 to the port on which nodes share images,
//! and volume replication on the same port. Each end identifies the other by its certificate.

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

const HTTP_ALPN: &[u8] = b"http/1.1";
const COPIES_ALPN: &[u8] = b"skep-copies/1";
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection that another node has opened.
pub type NodeStream = TlsStream<TcpStream>;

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
    config.alpn_protocols = vec![HTTP_ALPN.to_vec(), COPIES_ALPN.to_vec()];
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
    config.alpn_protocols = vec![HTTP_ALPN.to_vec()];
    config
}

/// A connection between two nodes for volume replication.
pub type ReplicationStream = tokio_rustls::TlsStream<TcpStream>;

/// Whether the node connected for volume replication.
#[must_use]
pub fn is_for_replication(stream: &NodeStream) -> bool {
    stream.get_ref().1.alpn_protocol() == Some(COPIES_ALPN)
}

/// Connects to a node for volume replication.
///
/// # Errors
/// It does not answer in time, or is another one.
pub async fn connect_for_replication(
    addr: SocketAddr,
    node: &str,
    identity: &NodeIdentity,
) -> io::Result<ReplicationStream> {
    let mut config = ClientConfig::clone(&identity.current().client_config());
    config.alpn_protocols = vec![COPIES_ALPN.to_vec()];
    let name = ServerName::try_from(node.to_owned()).map_err(io::Error::other)?;
    let connect = async {
        let stream = TcpStream::connect(addr).await?;
        socket::tune(&stream)?;
        let connector = TlsConnector::from(Arc::new(config));
        connector.connect(name, stream).await
    };
    let connected = tokio::time::timeout(HANDSHAKE_TIMEOUT, connect).await;
    Ok(connected.map_err(|_| io::ErrorKind::TimedOut)??.into())
}

/// Lets the peer stop reading for this long: a busy disk must not look like a broken link.
///
/// # Errors
/// The connection has ended.
pub fn allow_stalls(stream: &ReplicationStream, longest: Duration) -> io::Result<()> {
    socket2::SockRef::from(stream.get_ref().0).set_tcp_user_timeout(Some(longest))
}
