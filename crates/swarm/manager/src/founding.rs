//! The certificate of a new swarm's first manager, which it signs itself.

use skep_objects::{ids::new_id, swarmkit::NodeRole};
use skep_rpc::{
    CertificateError, Credentials, KeyError, NodeCertificate, NodeCertificateRequest, NodeKey,
    RootBundle, RootError, SigningRoot, TlsError,
};
use time::{Duration, OffsetDateTime};

/// Why the first certificate cannot be created.
#[derive(Debug, thiserror::Error)]
pub enum FoundingError {
    /// The root CA is unusable or cannot sign.
    #[error(transparent)]
    Root(#[from] RootError),
    /// The key cannot be created.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The signed certificate cannot be read.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// The TLS library refuses the certificate.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Creates the certificate of the first manager. It gets a new node id in the cluster `cluster_id`.
pub fn certify_founder(
    root: &SigningRoot,
    cluster_id: &str,
    life: Duration,
    now: OffsetDateTime,
) -> Result<Credentials, FoundingError> {
    let key = NodeKey::generate()?;
    let csr = key.csr()?;
    let request = NodeCertificateRequest {
        csr: &csr,
        node_id: &new_id(),
        role: NodeRole::Manager,
        cluster_id,
        life,
    };
    let certificate = NodeCertificate::from_pem(&root.sign(&request, now)?)?;
    let roots = RootBundle::from_pem(root.cert_pem())?;
    Ok(Credentials::new(key, certificate, roots)?)
}
