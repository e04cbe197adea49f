//! Root certificates: the bundle that a node trusts, and the root with its key that signs
//! certificates.

mod server_certificate;
mod signing_root;

use std::sync::Arc;
use std::time::Duration as StdDuration;

use rcgen::Certificate;
use rustls::RootCertStore;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, UnixTime};
use time::OffsetDateTime;
use x509_parser::prelude::{FromDer, X509Certificate};

pub use self::server_certificate::ServerCertificate;
pub use self::signing_root::{NODE_LIFE, NodeCertificateRequest, SigningRoot};
use super::certificate::{IssuerInfo, NodeCertificate};
use super::keys::KeyError;
use super::token::RootDigest;

/// Why a root is invalid, or a certificate cannot be signed or trusted.
#[derive(Debug, thiserror::Error)]
pub enum RootError {
    /// The PEM text has no certificate.
    #[error("no valid root CA certificates found")]
    Empty,
    /// A certificate's encoding is invalid.
    #[error("invalid certificate: {0}")]
    Parse(String),
    /// The key is invalid.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The key does not match the certificate.
    #[error("certificate key mismatch")]
    Mismatch,
    /// Signing failed.
    #[error("sign certificate: {0}")]
    Sign(#[source] rcgen::Error),
    /// The certificate does not lead to a root of the bundle, or is not valid now.
    #[error("x509: {0}")]
    Untrusted(webpki::Error),
    /// The root's subject cannot be copied exactly.
    #[error("unsupported subject in root certificate")]
    Subject,
}

/// The root certificates that a node trusts, as PEM. The bytes stay exactly as they were received.
#[derive(Clone, Debug)]
pub struct RootBundle {
    pem: Vec<u8>,
    certs: Vec<CertificateDer<'static>>,
    store: Arc<RootCertStore>,
}

impl PartialEq for RootBundle {
    fn eq(&self, other: &Self) -> bool {
        self.pem == other.pem
    }
}

impl RootBundle {
    /// Reads a bundle with one or more CA certificates.
    pub fn from_pem(pem: &[u8]) -> Result<Self, RootError> {
        let certs: Vec<CertificateDer<'static>> = CertificateDer::pem_slice_iter(pem)
            .collect::<Result<_, _>>()
            .map_err(|e| RootError::Parse(e.to_string()))?;
        if certs.is_empty() {
            return Err(RootError::Empty);
        }
        let mut store = RootCertStore::empty();
        for cert in &certs {
            store
                .add(cert.clone())
                .map_err(|e| RootError::Parse(e.to_string()))?;
        }
        Ok(Self {
            pem: pem.to_vec(),
            certs,
            store: Arc::new(store),
        })
    }

    /// The PEM text, byte for byte.
    pub fn pem(&self) -> &[u8] {
        &self.pem
    }

    /// The certificates in their order.
    pub fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certs
    }

    /// The certificates for rustls.
    pub fn store(&self) -> Arc<RootCertStore> {
        Arc::clone(&self.store)
    }

    /// The digest for join tokens.
    pub fn digest(&self) -> RootDigest {
        RootDigest::of(&self.pem)
    }

    /// Checks that the certificate leads to a root of this bundle and is valid now.
    pub fn validate(&self, cert: &NodeCertificate, now: OffsetDateTime) -> Result<(), RootError> {
        let (leaf, intermediates) = cert.chain().split_first().ok_or(RootError::Empty)?;
        let end_entity = webpki::EndEntityCert::try_from(leaf).map_err(RootError::Untrusted)?;
        let seconds = u64::try_from(now.unix_timestamp()).unwrap_or(0);
        let now = UnixTime::since_unix_epoch(StdDuration::from_secs(seconds));
        end_entity
            .verify_for_usage(
                webpki::ALL_VERIFICATION_ALGS,
                &self.store.roots,
                intermediates,
                now,
                webpki::KeyUsage::client_auth(),
                None,
                None,
            )
            .map_err(RootError::Untrusted)?;
        Ok(())
    }

    /// The issuer of the leaf: one of its intermediates, or a root of this bundle.
    pub fn issuer_of(&self, cert: &NodeCertificate) -> Option<IssuerInfo> {
        let (leaf, intermediates) = cert.chain().split_first()?;
        let (_, leaf) = X509Certificate::from_der(leaf).ok()?;
        intermediates
            .iter()
            .chain(&self.certs)
            .find_map(|candidate| {
                let (_, issuer) = X509Certificate::from_der(candidate).ok()?;
                let signed = issuer.subject().as_raw() == leaf.issuer().as_raw()
                    && leaf.verify_signature(Some(issuer.public_key())).is_ok();
                signed.then(|| issuer_info(&issuer))
            })
    }

    /// The subject and public key of the first certificate. Nodes report them as their issuer after
    /// a root rotation.
    pub fn first_as_issuer(&self) -> Option<IssuerInfo> {
        let (_, cert) = X509Certificate::from_der(self.certs.first()?).ok()?;
        Some(issuer_info(&cert))
    }

    /// The earliest expiry of the certificates.
    pub fn not_after(&self) -> Option<OffsetDateTime> {
        let ends = self.certs.iter().filter_map(|der| {
            let (_, cert) = X509Certificate::from_der(der).ok()?;
            Some(cert.validity().not_after.to_datetime())
        });
        ends.min()
    }
}

fn issuer_info(cert: &X509Certificate<'_>) -> IssuerInfo {
    IssuerInfo {
        subject: cert.subject().as_raw().to_vec(),
        public_key: cert.public_key().raw.to_vec(),
    }
}

fn pem_of(cert: &Certificate) -> Vec<u8> {
    cert.pem().replace("\r\n", "\n").into_bytes()
}

#[cfg(test)]
mod tests;
