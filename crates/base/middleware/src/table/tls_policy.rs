//! [`TlsPolicy`]: which TLS handshakes a domain accepts.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// An empty list allows everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct TlsPolicy {
    pub refuses_tls12: bool,
    pub refuses_tls13: bool,
    /// For TLS 1.2, whatever the certificate's key: `AES_128_GCM`, `AES_256_GCM`, `CHACHA20_POLY1305`.
    pub ciphers: Vec<String>,
    /// Key exchange groups by their IANA names: `X25519`, `secp256r1`, `secp384r1`.
    pub groups: Vec<String>,
    pub refuses_http2: bool,
    /// The client must name a domain that has a certificate.
    pub needs_sni: bool,
}

/// By domain: `a.example`, `*.example`, or empty for all others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsPolicies(pub BTreeMap<String, TlsPolicy>);

impl TlsPolicies {
    /// None if the domain has no restrictions.
    #[must_use]
    pub fn of(&self, domain: &str) -> Option<&TlsPolicy> {
        if self.0.is_empty() {
            return None;
        }
        let wildcard = || self.0.get(&format!("*.{}", domain.split_once('.')?.1));
        let found = self
            .0
            .get(domain)
            .or_else(wildcard)
            .or_else(|| self.0.get(""));
        found.filter(|it| !super::is_default(*it))
    }
}
