//! HTTP ports for browsers and registry clients: TLS with configured files or the swarm's CA, or plain HTTP on request.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use rustls::server::WebPkiClientVerifier;
use skep_client::Io;
use skep_client::api_key::MANAGER_NAME;
use skep_image::SwarmIdentity;
use skep_node::SwarmNode;
use skep_rpc::{Credentials, optional_node_verifier};
use skep_tls::Acceptor;
use tokio::net::TcpListener;

use super::plain;
use super::tls::{self, TlsError};
use crate::settings::config::TlsConfig;

/// How long a TLS handshake may take.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The TLS of a port.
pub enum Security {
    /// Without a certificate of its own.
    None,
    Files(Acceptor),
    /// With a certificate by the swarm's root, for this host's name and addresses.
    Node {
        node: SwarmNode,
        /// What the port listens on, for the names in the certificate.
        address: SocketAddr,
        /// Whether other nodes are asked for their certificates. Browsers would ask users for one.
        knows_nodes: bool,
    },
}

/// The other end of a connection.
pub struct Client {
    pub address: IpAddr,
    /// The id of the node that it is, if it is one of this swarm.
    pub node: Option<String>,
}

impl Security {
    /// With a certificate and its key from files.
    pub fn of_files((cert, key): (PathBuf, PathBuf), others: &TlsConfig) -> Result<Self, TlsError> {
        let files = TlsConfig {
            enabled: Some(true),
            verify: false,
            cert,
            key,
            ..others.clone()
        };
        // Websockets are asked for in HTTP/1.1.
        Ok(Self::Files(tls::acceptor(&files, &[b"http/1.1"])?))
    }

    pub fn scheme(&self) -> &'static str {
        match self {
            Self::None => "http",
            Self::Files(_) | Self::Node { .. } => "https",
        }
    }

    /// Accepts connections for ever, and has `answer` serve each.
    pub async fn serve<F>(
        &self,
        listener: TcpListener,
        answer: impl Fn(Box<dyn Io>, Client) -> F + Clone + Send + 'static,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let mut of_node: Option<(Arc<Credentials>, Acceptor)> = None;
        loop {
            let (io, peer) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "accepting the connection of a client failed");
                    tokio::time::sleep(ACCEPT_RETRY_PAUSE).await;
                    continue;
                }
            };
            let _ = io.set_nodelay(true);
            let acceptor = match self {
                Self::None => None,
                Self::Files(acceptor) => Some(acceptor.clone()),
                Self::Node {
                    node,
                    address,
                    knows_nodes,
                } => match acceptor_of(node, *address, *knows_nodes, &mut of_node) {
                    Some(acceptor) => Some(acceptor),
                    // It has just left its swarm.
                    None => continue,
                },
            };
            let cluster = of_node.as_ref().map(|(credentials, _)| credentials.clone());
            let answer = answer.clone();
            skep_async::spawn(async move {
                let mut client = Client {
                    address: peer.ip().to_canonical(),
                    node: None,
                };
                let Some(acceptor) = acceptor else {
                    return answer(Box::new(io), client).await;
                };
                let accepted = async {
                    match plain::speaks_tls(&io).await? {
                        true => acceptor.accept(io).await.map(Some),
                        false => plain::lead_to_https(io).await.map(|()| None),
                    }
                };
                match tokio::time::timeout(HANDSHAKE_TIMEOUT, accepted).await {
                    Ok(Ok(Some(io))) => {
                        let shown = io.get_ref().1.peer_certificates();
                        let own = cluster.as_ref().map(|own| own.certificate().cluster_id());
                        client.node = own.and_then(|own| skep_rpc::node_of(shown, own));
                        answer(Box::new(io), client).await;
                    }
                    Ok(Ok(None)) => {}
                    Ok(Err(error)) => {
                        tracing::debug!(%peer, %error, "TLS handshake with a client failed")
                    }
                    Err(_) => tracing::debug!(%peer, "TLS handshake with a client timed out"),
                }
            });
        }
    }
}

pub async fn listen(address: SocketAddr) -> Result<TcpListener, io::Error> {
    skep_rpc::socket::listen(address).await
}

/// The names by which clients reach a port of this host.
pub fn names(node: &SwarmNode, address: SocketAddr) -> Vec<String> {
    let host = rustix::system::uname();
    let host = host.nodename().to_string_lossy().into_owned();
    let listened = Some(address.ip()).filter(|ip| !ip.is_unspecified());
    let own = node.address().filter(|own| Some(*own) != listened);
    let addresses = own.into_iter().chain(listened);
    let addresses = addresses.map(|address| address.to_string());
    addresses.chain([host]).collect()
}

/// What this node has of its swarm when it contacts registries; nothing outside one.
pub fn shown_to_registries(node: &SwarmNode) -> Option<SwarmIdentity> {
    let credentials = node.identity()?.current();
    Some(SwarmIdentity {
        roots: credentials.roots().pem().to_vec(),
        cluster_id: credentials.certificate().cluster_id().to_owned(),
        chain: credentials.certificate().chain().to_vec(),
        key: credentials.key().private_key_der(),
    })
}

/// TLS with a current certificate: it is renewed when the node's own is, also after a change of the root. Where an
/// external CA signs, it is the node's own.
fn acceptor_of(
    node: &SwarmNode,
    address: SocketAddr,
    knows_nodes: bool,
    known: &mut Option<(Arc<Credentials>, Acceptor)>,
) -> Option<Acceptor> {
    let credentials = node.identity()?.current();
    if let Some((of, acceptor)) = known
        && Arc::ptr_eq(of, &credentials)
    {
        return Some(acceptor.clone());
    }
    // Clients with an API key look for this name, and for the root in the chain.
    let names = [names(node, address), vec![MANAGER_NAME.to_owned()]].concat();
    let (mut chain, key) = match node.certify_server(&names) {
        Some(Ok(made)) => (made.chain, made.key.private_key_der()),
        other => {
            if let Some(Err(error)) = other {
                tracing::warn!(%error, "swarm CA did not sign a certificate for this host's address, clients \
                must skip verification");
            }
            let own = credentials.certificate().chain().to_vec();
            (own, credentials.key().private_key_der())
        }
    };
    chain.extend_from_slice(credentials.roots().certificates());
    let verifier = if knows_nodes {
        optional_node_verifier(&credentials)?
    } else {
        WebPkiClientVerifier::no_client_auth()
    };
    let acceptor = Acceptor::new(skep_tls::provider(), |provider| {
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(Arc::clone(&verifier))
            .with_single_cert(chain.clone(), key.clone_key())?;
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok::<_, rustls::Error>(config)
    })
    .ok()?;
    *known = Some((credentials, acceptor.clone()));
    Some(acceptor)
}
