//! The swarm credentials that this host uses for another node's registry: the root CA that verifies that node, and
//! this host's client certificate.

use std::fmt;
use std::sync::Arc;

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

/// A node's place in its swarm.
pub struct SwarmIdentity {
    /// Certificates of the root, as PEM.
    pub roots: Vec<u8>,
    pub cluster_id: String,
    pub chain: Vec<CertificateDer<'static>>,
    pub key: PrivateKeyDer<'static>,
}

impl fmt::Debug for SwarmIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SwarmIdentity")
            .field("cluster_id", &self.cluster_id)
            .finish_non_exhaustive()
    }
}

type Source = dyn Fn() -> Option<SwarmIdentity> + Send + Sync;

/// Tells the identity when a registry is contacted; there is none outside a swarm.
#[derive(Clone, Default)]
pub struct SwarmMember(Option<Arc<Source>>);

impl SwarmMember {
    pub fn new(source: impl Fn() -> Option<SwarmIdentity> + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(source)))
    }

    /// The identity for a registry at `host[:port]`. Public domain names never belong to the swarm.
    pub(super) fn identity_for(&self, host: &str) -> Option<SwarmIdentity> {
        let source = self.0.as_ref().filter(|_| is_near(host))?;
        source()
    }

    pub(super) fn or(self, other: &Self) -> Self {
        match self.0 {
            Some(_) => self,
            None => other.clone(),
        }
    }
}

/// Whether it is an address, or a name of one word.
fn is_near(host: &str) -> bool {
    let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
    let name = match host.rsplit_once(':') {
        Some((name, port)) if is_port(port) && !name.ends_with(':') => name,
        _ => host,
    };
    let bare = name.trim_start_matches('[').trim_end_matches(']');
    bare.parse::<std::net::IpAddr>().is_ok() || !bare.contains('.')
}

impl fmt::Debug for SwarmMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SwarmMember")
    }
}

/// Equal if they are the same one.
impl PartialEq for SwarmMember {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Some(one), Some(other)) => Arc::ptr_eq(one, other),
            (None, None) => true,
            _ => false,
        }
    }
}

impl Eq for SwarmMember {}

/// As whom a registry of the swarm is contacted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Caller {
    /// As this node, which may read without a password.
    Node,
    /// As the user whose credentials are sent, or anonymously without them.
    User,
}

/// Shows a node's certificate to servers that ask for one of its swarm, and to no others.
#[derive(Debug)]
pub(super) struct NodeCertificate {
    cluster_id: String,
    certified: Arc<CertifiedKey>,
}

impl NodeCertificate {
    /// None for a key that TLS has no use for.
    pub fn of(identity: SwarmIdentity) -> Option<Self> {
        let key = any_supported_type(&identity.key).ok()?;
        Some(Self {
            cluster_id: identity.cluster_id,
            certified: Arc::new(CertifiedKey::new(identity.chain, key)),
        })
    }
}

impl ResolvesClientCert for NodeCertificate {
    fn resolve(
        &self,
        root_hint_subjects: &[&[u8]],
        _: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        let id = self.cluster_id.as_bytes();
        let names_swarm = |name: &&[u8]| name.windows(id.len().max(1)).any(|part| part == id);
        let is_asked = root_hint_subjects.iter().any(names_swarm);
        is_asked.then(|| self.certified.clone())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_the_internet_are_none_of_the_swarms() {
        for near in [
            "192.0.2.1:5000",
            "host1",
            "host1:5000",
            "[2001:db8::1]:5000",
        ] {
            assert!(is_near(near), "{near}");
        }
        for far in ["registry-1.docker.io", "ghcr.io:443"] {
            assert!(!is_near(far), "{far}");
        }
    }
}
