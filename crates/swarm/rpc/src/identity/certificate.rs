//! A node's certificate: the chain as PEM, and the names in its subject.

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use skep_objects::swarmkit::NodeRole;
use time::OffsetDateTime;
use x509_parser::prelude::{FromDer, X509Certificate};

/// The OU of a worker's certificate.
pub const OU_WORKER: &str = "swarm-worker";
/// The OU of a manager's certificate. Clients also expect this server name.
pub const OU_MANAGER: &str = "swarm-manager";
/// The server name for the first certificate. Only managers' certificates have it.
pub const SAN_CA: &str = "swarm-ca";

/// Why a certificate cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// The PEM text has no certificate.
    #[error("no certificate in PEM")]
    Empty,
    /// The certificate's encoding is invalid.
    #[error("invalid certificate: {0}")]
    Parse(String),
    /// The subject has no such part.
    #[error("certificate subject has no {0}")]
    Subject(&'static str),
    /// The OU is neither worker nor manager.
    #[error("certificate has unknown role {0:?}")]
    Role(String),
}

/// A certificate chain, leaf first, with the names in the leaf's subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCertificate {
    pem: Vec<u8>,
    chain: Vec<CertificateDer<'static>>,
    node_id: String,
    role: NodeRole,
    cluster_id: String,
    not_before: OffsetDateTime,
    not_after: OffsetDateTime,
}

/// The issuer as a node describes it (NodeTLSInfo).
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct IssuerInfo {
    /// The issuer's subject, in DER.
    pub subject: Vec<u8>,
    /// The issuer's SubjectPublicKeyInfo, in DER.
    pub public_key: Vec<u8>,
}

impl NodeCertificate {
    /// Reads a PEM chain, leaf first.
    pub fn from_pem(pem: &[u8]) -> Result<Self, CertificateError> {
        let chain: Vec<_> = CertificateDer::pem_slice_iter(pem)
            .collect::<Result<_, _>>()
            .map_err(|e| CertificateError::Parse(e.to_string()))?;
        let leaf = chain.first().ok_or(CertificateError::Empty)?.clone();
        let names = CertificateNames::read(&leaf)?;
        Ok(Self {
            pem: pem.to_vec(),
            chain,
            node_id: names.node_id,
            role: names.role,
            cluster_id: names.cluster_id,
            not_before: names.not_before,
            not_after: names.not_after,
        })
    }

    /// The PEM chain, byte for byte.
    pub fn pem(&self) -> &[u8] {
        &self.pem
    }

    /// The certificates, leaf first.
    pub fn chain(&self) -> &[CertificateDer<'static>] {
        &self.chain
    }

    /// The node id, from the CN.
    pub fn node_id(&self) -> &str {
        &self.node_id
    }

    /// The role, from the OU.
    pub fn role(&self) -> NodeRole {
        self.role
    }

    /// The cluster id, from the O.
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// The start of the validity period.
    pub fn not_before(&self) -> OffsetDateTime {
        self.not_before
    }

    /// The end of the validity period.
    pub fn not_after(&self) -> OffsetDateTime {
        self.not_after
    }

    /// Whether the certificate has expired.
    pub fn is_expired(&self, now: OffsetDateTime) -> bool {
        now > self.not_after
    }

    /// When to renew the certificate. `fraction` (0 to 1) selects a time between half and four
    /// fifths of its lifetime.
    pub fn renewal_time(&self, fraction: f64) -> OffsetDateTime {
        let life = self.not_after - self.not_before;
        self.not_before + life * (0.5 + 0.3 * fraction.clamp(0.0, 1.0))
    }
}

/// The names and the validity of a leaf. Also used for the certificates of TLS peers.
pub(crate) struct CertificateNames {
    pub(crate) node_id: String,
    pub(crate) role: NodeRole,
    pub(crate) cluster_id: String,
    pub(crate) not_before: OffsetDateTime,
    pub(crate) not_after: OffsetDateTime,
}

impl CertificateNames {
    pub(crate) fn read(leaf: &[u8]) -> Result<Self, CertificateError> {
        let (_, cert) =
            X509Certificate::from_der(leaf).map_err(|e| CertificateError::Parse(e.to_string()))?;
        let subject = cert.subject();
        let text = |attribute: Option<&x509_parser::x509::AttributeTypeAndValue<'_>>, what| {
            let value = attribute.and_then(|a| a.as_str().ok()).map(str::to_owned);
            value.ok_or(CertificateError::Subject(what))
        };
        let node_id = text(subject.iter_common_name().next(), "CN")?;
        let ou = text(subject.iter_organizational_unit().next(), "OU")?;
        let cluster_id = text(subject.iter_organization().next(), "O")?;
        let validity = cert.validity();
        Ok(Self {
            node_id,
            role: role_of_ou(&ou).ok_or(CertificateError::Role(ou))?,
            cluster_id,
            not_before: validity.not_before.to_datetime(),
            not_after: validity.not_after.to_datetime(),
        })
    }
}

pub(crate) fn role_of_ou(ou: &str) -> Option<NodeRole> {
    match ou {
        OU_WORKER => Some(NodeRole::Worker),
        OU_MANAGER => Some(NodeRole::Manager),
        _ => None,
    }
}

pub(crate) fn ou_of_role(role: NodeRole) -> &'static str {
    match role {
        NodeRole::Worker => OU_WORKER,
        NodeRole::Manager => OU_MANAGER,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_of_dockerd_is_read() {
        let pem = include_bytes!("../../tests/golden/swarm-node.crt");
        let cert = NodeCertificate::from_pem(pem).unwrap();
        assert_eq!(cert.node_id(), "njm4rxktzlj3lr7se4b4frtql");
        assert_eq!(cert.cluster_id(), "vmpma92ygl188n9qjivw63gsb");
        assert_eq!(cert.role(), NodeRole::Manager);
        let life = cert.not_after() - cert.not_before();
        assert_eq!(life.whole_hours(), 2161);
        assert_eq!(
            (cert.renewal_time(0.0) - cert.not_before()).whole_minutes(),
            2161 * 30
        );
    }
}
