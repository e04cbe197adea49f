//! The other end of a connection, before authorization.

use std::net::SocketAddr;

use rustls_pki_types::CertificateDer;
use skep_objects::swarmkit::NodeRole;

use crate::identity::CertificateError;
use crate::identity::certificate::CertificateNames;

/// The server adds this to the extensions of every request.
#[derive(Clone, Debug, Default)]
pub struct Peer {
    /// The peer's address. None for a connection inside this process.
    pub remote_addr: Option<SocketAddr>,
    /// The peer's verified certificate. None for a node that is still joining.
    pub certificate: Option<PeerCertificate>,
    /// Whether the connection is inside this process. It then has this node's identity.
    pub is_local: bool,
}

/// The names in a verified certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerCertificate {
    /// The node id, from the CN.
    pub node_id: String,
    /// The role, from the OU.
    pub role: NodeRole,
    /// The cluster id, from the O.
    pub cluster_id: String,
}

impl Peer {
    /// The peer that sent a request. Without one the request has no rights.
    pub(crate) fn of<B>(request: &http::Request<B>) -> Self {
        request
            .extensions()
            .get::<Self>()
            .cloned()
            .unwrap_or_default()
    }
}

impl PeerCertificate {
    /// Reads the names in a certificate that TLS has verified.
    pub(crate) fn read(leaf: &CertificateDer<'_>) -> Result<Self, CertificateError> {
        let names = CertificateNames::read(leaf)?;
        Ok(Self {
            node_id: names.node_id,
            role: names.role,
            cluster_id: names.cluster_id,
        })
    }
}
