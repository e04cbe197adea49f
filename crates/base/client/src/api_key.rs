//! API keys that name their swarm, so that they are sent to no other server.
//!
//! Like a join token, such a key ends with the digest of the swarm's root certificate.

use std::sync::Arc;

use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::crypto::CryptoProvider;
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

/// Lets users and secret scanners recognise a key.
pub const PREFIX: &str = "skep_";
/// The swarm's CA puts this name only into the certificates of managers.
pub const MANAGER_NAME: &str = "swarm-manager";

/// The digest of a swarm's root certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SwarmRoot(String);

impl SwarmRoot {
    /// Of the first certificate in a PEM text.
    #[must_use]
    pub fn from_pem(pem: &str) -> Option<Self> {
        Some(Self::of(
            &CertificateDer::from_pem_slice(pem.as_bytes()).ok()?,
        ))
    }

    fn of(certificate: &CertificateDer<'_>) -> Self {
        Self(hex::encode(ring::digest::digest(
            &ring::digest::SHA256,
            certificate,
        )))
    }

    /// The key of this swarm with these random characters.
    #[must_use]
    pub fn key(&self, secret: &str) -> String {
        format!("{PREFIX}{secret}_{}", self.0)
    }

    /// The root that the key in these headers names.
    pub(crate) fn in_headers(headers: &[(String, String)]) -> Option<Self> {
        let (_, value) = headers
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case("authorization"))?;
        let (_, digest) = value.split_once(PREFIX)?.1.split_once('_')?;
        Some(Self(digest.trim().to_owned()))
    }

    /// Whether this is a certificate of one of the swarm's managers. They send the root with it.
    pub(crate) fn has_certified(
        &self,
        server: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
        provider: Arc<CryptoProvider>,
    ) -> bool {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(chain.iter().filter(|it| Self::of(it) == *self).cloned());
        let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), provider).build();
        let (Ok(verifier), Ok(name)) = (verifier, ServerName::try_from(MANAGER_NAME)) else {
            return false;
        };
        verifier
            .verify_server_cert(server, chain, &name, &[], now)
            .is_ok()
    }
}
