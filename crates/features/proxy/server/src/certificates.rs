//! Selects the certificate for a TLS connection by SNI.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::crypto::CryptoProvider;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use skep_middleware::table::Certificate;

/// The ALPN protocol of the ACME TLS-ALPN-01 challenge (RFC 8737).
pub(crate) const CHALLENGE_PROTOCOL: &[u8] = b"acme-tls/1";

#[derive(Debug)]
pub(crate) struct Certificates {
    known: ArcSwap<ByName>,
    /// A self-signed fallback for domains without a certificate, so that they get a response. Browsers warn about it.
    fallback: Option<Arc<CertifiedKey>>,
}

#[derive(Debug, Default)]
struct ByName {
    names: HashMap<String, Arc<CertifiedKey>>,
    challenges: HashMap<String, Arc<CertifiedKey>>,
    /// The names that are IP addresses, in order.
    addresses: Vec<IpAddr>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum CertificateError {
    #[error("invalid PEM")]
    Pem(#[from] rustls_pki_types::pem::Error),
    #[error("the private key is invalid or does not match the certificate")]
    Key(#[from] rustls::Error),
}

impl Certificates {
    pub fn new(provider: &CryptoProvider) -> Self {
        let fallback = fallback(provider);
        if fallback.is_none() {
            tracing::warn!("failed to generate the fallback certificate");
        }
        Self {
            known: ArcSwap::default(),
            fallback,
        }
    }

    /// Replaces all certificates. An invalid one is skipped.
    pub fn set(&self, certificates: &[Certificate], provider: &CryptoProvider) {
        let mut known = ByName::default();
        for certificate in certificates {
            let key = match read(certificate, provider) {
                Ok(key) => Arc::new(key),
                Err(error) => {
                    let error = &error as &dyn std::error::Error;
                    tracing::warn!(names = ?certificate.names, error, "failed to load a certificate");
                    continue;
                }
            };
            let map = match certificate.is_challenge {
                true => &mut known.challenges,
                false => &mut known.names,
            };
            for name in &certificate.names {
                map.insert(name.to_ascii_lowercase(), Arc::clone(&key));
            }
        }
        known.addresses = known
            .names
            .keys()
            .filter_map(|it| it.parse().ok())
            .collect();
        known.addresses.sort_unstable();
        self.known.store(Arc::new(known));
    }

    /// The name for a client that sends no SNI, as all do for an IP address. Behind NAT it is not the local address.
    pub fn address_for(&self, local: IpAddr) -> Option<String> {
        let addresses = &self.known.load().addresses;
        addresses
            .iter()
            .find(|it| **it == local)
            .or(addresses.first())
            .map(IpAddr::to_string)
    }

    pub fn find(&self, name: &str) -> Option<Arc<CertifiedKey>> {
        self.covering(name).or_else(|| self.fallback.clone())
    }

    pub fn covering(&self, name: &str) -> Option<Arc<CertifiedKey>> {
        let known = self.known.load();
        let own = known.names.get(name);
        let wildcard = || {
            let (_, parent) = name.split_once('.')?;
            known.names.get(&format!("*.{parent}"))
        };
        own.or_else(wildcard).cloned()
    }
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let name = hello.server_name().unwrap_or_default().to_ascii_lowercase();
        let mut protocols = hello.alpn().into_iter().flatten();
        if protocols.any(|protocol| protocol == CHALLENGE_PROTOCOL) {
            return self.known.load().challenges.get(&name).cloned();
        }
        self.find(&name)
    }
}

fn read(
    certificate: &Certificate,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, CertificateError> {
    let chain = CertificateDer::pem_slice_iter(certificate.chain.as_bytes());
    let chain = chain.collect::<Result<Vec<_>, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(certificate.key.as_bytes())?;
    if certificate.is_challenge {
        // Its critical ACME extension is only for the CA, and would fail the check here.
        let key = provider.key_provider.load_private_key(key)?;
        return Ok(CertifiedKey::new(chain, key));
    }
    Ok(CertifiedKey::from_der(chain, key, provider)?)
}

fn fallback(provider: &CryptoProvider) -> Option<Arc<CertifiedKey>> {
    // rcgen's default is P-384, which makes handshakes slow.
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).ok()?;
    let params = rcgen::CertificateParams::new(["skep.invalid".to_owned()]).ok()?;
    let chain = vec![params.self_signed(&pair).ok()?.der().clone()];
    let key = PrivateKeyDer::try_from(pair.serialize_der()).ok()?;
    CertifiedKey::from_der(chain, key, provider)
        .ok()
        .map(Arc::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn made(names: &[&str]) -> Certificate {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let made = rcgen::generate_simple_self_signed(names.clone()).unwrap();
        Certificate {
            names,
            chain: made.cert.pem(),
            key: made.signing_key.serialize_pem(),
            is_challenge: false,
        }
    }

    #[test]
    fn a_challenge_certificate_is_kept_apart_from_the_others() {
        let provider = skep_tls::provider();
        let certificates = Certificates::new(&provider);
        let mut params = rcgen::CertificateParams::new(vec!["a.example".to_owned()]).unwrap();
        params.custom_extensions = vec![rcgen::CustomExtension::new_acme_identifier(&[7; 32])];
        let key = rcgen::KeyPair::generate().unwrap();
        let challenge = Certificate {
            names: vec!["a.example".to_owned()],
            chain: params.self_signed(&key).unwrap().pem(),
            key: key.serialize_pem(),
            is_challenge: true,
        };
        certificates.set(&[challenge], &provider);
        assert!(
            certificates
                .known
                .load()
                .challenges
                .contains_key("a.example")
        );
        assert!(certificates.known.load().names.is_empty());
    }

    #[test]
    fn an_exact_certificate_wins_over_a_wildcard() {
        let provider = skep_tls::provider();
        let certificates = Certificates::new(&provider);
        let (own, all) = (made(&["a.example"]), made(&["*.example"]));
        let mut damaged = made(&["b.example"]);
        damaged.key = made(&["x"]).key;
        certificates.set(&[own.clone(), all.clone(), damaged], &provider);
        let shown = |name: &str| certificates.find(name).unwrap().cert[0].clone();
        let der =
            |made: &Certificate| CertificateDer::from_pem_slice(made.chain.as_bytes()).unwrap();
        assert_eq!(shown("a.example"), der(&own));
        assert_eq!(shown("b.example"), der(&all));
        let fallback = shown("c.b.example");
        assert!(fallback != der(&own) && fallback != der(&all));
    }
}
