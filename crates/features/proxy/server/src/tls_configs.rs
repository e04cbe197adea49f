//! The server's TLS configurations, one set for each policy.

use std::io;
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::version::{TLS12, TLS13};
use skep_middleware::client_certificate::AnyClient;
use skep_middleware::table::TlsPolicy;
use skep_tls::Acceptor;

use crate::certificates::{CHALLENGE_PROTOCOL, Certificates};

/// ALPN protocols, in order of preference.
const HTTP: [&[u8]; 4] = [b"h2", b"http/1.1", b"http/1.0", CHALLENGE_PROTOCOL];

#[derive(Debug)]
pub(crate) struct TlsConfigs {
    pub policy: TlsPolicy,
    pub http: Acceptor,
    /// Asks for a client certificate.
    pub mutual: Acceptor,
    /// For what is not HTTP.
    pub stream: Acceptor,
}

impl TlsConfigs {
    pub fn new(certificates: &Arc<Certificates>, policy: &TlsPolicy) -> io::Result<Arc<Self>> {
        let http = &HTTP[usize::from(policy.refuses_http2)..];
        Ok(Arc::new(Self {
            policy: policy.clone(),
            http: server(certificates, policy, http, false)?,
            mutual: server(certificates, policy, http, true)?,
            stream: server(certificates, policy, &[], false)?,
        }))
    }
}

/// The TLS configuration for these ALPN protocols, or for any if the list is empty.
fn server(
    certificates: &Arc<Certificates>,
    policy: &TlsPolicy,
    protocols: &[&[u8]],
    is_mutual: bool,
) -> io::Result<Acceptor> {
    let allows = |list: &[String], name: Option<&str>| {
        list.is_empty()
            || list
                .iter()
                .any(|it| name.is_some_and(|name| name.contains(it)))
    };
    let mut provider = skep_tls::provider();
    provider
        .cipher_suites
        .retain(|it| it.tls13().is_some() || allows(&policy.ciphers, it.suite().as_str()));
    provider
        .kx_groups
        .retain(|it| allows(&policy.groups, it.name().as_str()));
    let versions = [
        (!policy.refuses_tls13).then_some(&TLS13),
        (!policy.refuses_tls12).then_some(&TLS12),
    ];
    Acceptor::new(provider, |provider| {
        let any_client = AnyClient(provider.signature_verification_algorithms);
        let builder = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&Vec::from_iter(versions.into_iter().flatten()))
            .map_err(io::Error::other)?;
        let builder = match is_mutual {
            true => builder.with_client_cert_verifier(Arc::new(any_client)),
            false => builder.with_no_client_auth(),
        };
        let resolver = Arc::clone(certificates);
        let mut config = builder.with_cert_resolver(resolver);
        config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
        // Session resumption saves a returning client the full handshake.
        config.ticketer = rustls::crypto::ring::Ticketer::new().map_err(io::Error::other)?;
        config.send_tls13_tickets = 1;
        Ok(config)
    })
}
