//! The identity of a running node. It can change at any moment, by renewal, promotion or a root
//! rotation. So callers take [`NodeIdentity::current`] for each connection, and watch for changes.

use std::fmt;
use std::sync::Arc;

use rustls::{ClientConfig, ServerConfig};
use skep_objects::swarmkit::{NodeRole, NodeTlsInfo};
use time::OffsetDateTime;
use tokio::sync::watch;

use super::{NodeCertificate, NodeKey, RootBundle};
use crate::identity::tls::{self, TlsError};
use crate::node_dialer::NodeDialer;

/// A matching set of key, certificate and roots, with the TLS settings for them.
pub struct Credentials {
    key: NodeKey,
    certificate: NodeCertificate,
    roots: RootBundle,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

impl Credentials {
    /// Combines key, certificate and roots. Fails if the key does not match the certificate.
    pub fn new(
        key: NodeKey,
        certificate: NodeCertificate,
        roots: RootBundle,
    ) -> Result<Self, TlsError> {
        let server = tls::server_config(&key, &certificate, &roots)?;
        let client = tls::client_config(&key, &certificate, &roots)?;
        Ok(Self {
            key,
            certificate,
            roots,
            server: Arc::new(server),
            client: Arc::new(client),
        })
    }

    /// The private key.
    pub fn key(&self) -> &NodeKey {
        &self.key
    }

    /// The certificate chain.
    pub fn certificate(&self) -> &NodeCertificate {
        &self.certificate
    }

    /// The trusted roots.
    pub fn roots(&self) -> &RootBundle {
        &self.roots
    }

    /// The TLS settings for a listener.
    pub fn server_config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.server)
    }

    /// The TLS settings for connections to managers.
    pub fn client_config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.client)
    }

    /// The description of the certificate for the managers.
    pub fn tls_info(&self) -> NodeTlsInfo {
        let issuer = self.roots.issuer_of(&self.certificate).unwrap_or_default();
        NodeTlsInfo {
            trust_root: self.roots.pem().to_vec(),
            cert_issuer_subject: issuer.subject,
            cert_issuer_public_key: issuer.public_key,
        }
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("node.id", &self.certificate.node_id())
            .field("role", &self.certificate.role())
            .finish_non_exhaustive()
    }
}

/// A handle to the current credentials, and to the paths on which they are presented to other nodes. Clones share both.
#[derive(Clone, Debug)]
pub struct NodeIdentity {
    node_id: Arc<str>,
    cluster_id: Arc<str>,
    current: Arc<watch::Sender<Arc<Credentials>>>,
    dialer: NodeDialer,
}

impl NodeIdentity {
    /// Creates an identity with these credentials.
    pub fn new(credentials: Credentials) -> Self {
        Self {
            node_id: credentials.certificate.node_id().into(),
            cluster_id: credentials.certificate.cluster_id().into(),
            current: Arc::new(watch::Sender::new(Arc::new(credentials))),
            dialer: NodeDialer::default(),
        }
    }

    /// The node id. It never changes.
    pub fn node_id(&self) -> &str {
        &self.node_id
    }

    /// The cluster id. It never changes.
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// How this node reaches other nodes.
    pub fn dialer(&self) -> &NodeDialer {
        &self.dialer
    }

    /// The role in the current certificate.
    pub fn role(&self) -> NodeRole {
        self.current.borrow().certificate.role()
    }

    /// The current credentials, for a new connection.
    pub fn current(&self) -> Arc<Credentials> {
        Arc::clone(&self.current.borrow())
    }

    /// Signals changes of the certificate or the roots.
    pub fn watch(&self) -> watch::Receiver<Arc<Credentials>> {
        self.current.subscribe()
    }

    /// Replaces the credentials. New connections use them.
    pub fn replace(&self, credentials: Credentials) {
        self.current.send_replace(Arc::new(credentials));
    }

    /// Whether the certificate has expired.
    pub fn is_expired(&self, now: OffsetDateTime) -> bool {
        self.current.borrow().certificate.is_expired(now)
    }
}
