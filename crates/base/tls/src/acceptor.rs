//! Accepts TLS connections with the key exchange that the client prefers.

use std::io;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::server::ClientHello;
use rustls::{NamedGroup, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

use crate::without_p384;

/// A server's configuration, with and [without P-384](without_p384). Only clients that prefer P-384 get the one that has it.
#[derive(Debug, Clone)]
pub struct Acceptor {
    complete: Arc<ServerConfig>,
    without_p384: Arc<ServerConfig>,
}

impl Acceptor {
    /// `build` makes the server's configuration from the algorithms that it is given.
    pub fn new<E>(
        provider: CryptoProvider,
        build: impl Fn(Arc<CryptoProvider>) -> Result<ServerConfig, E>,
    ) -> Result<Self, E> {
        let reduced = without_p384(provider.clone());
        let complete = Arc::new(build(Arc::new(provider))?);
        let without_p384 = if reduced.kx_groups.is_empty() {
            // The server allows only P-384.
            Arc::clone(&complete)
        } else {
            Arc::new(build(Arc::new(reduced))?)
        };
        Ok(Self {
            complete,
            without_p384,
        })
    }

    /// The configuration that chooses the first of the client's groups that the server allows.
    pub fn config_for(&self, hello: &ClientHello<'_>) -> Arc<ServerConfig> {
        let allowed = &self.complete.crypto_provider().kx_groups;
        let offered = hello.named_groups().unwrap_or_default();
        let preferred = offered
            .iter()
            .find(|name| allowed.iter().any(|group| group.name() == **name));
        if preferred == Some(&NamedGroup::secp384r1) {
            Arc::clone(&self.complete)
        } else {
            Arc::clone(&self.without_p384)
        }
    }

    /// Performs the handshake. The caller sets the deadline.
    pub async fn accept<Io: AsyncRead + AsyncWrite + Unpin>(
        &self,
        io: Io,
    ) -> io::Result<TlsStream<Io>> {
        let start = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), io).await?;
        let config = self.config_for(&start.client_hello());
        start.into_stream(config).await
    }
}

#[cfg(test)]
mod tests {
    use rustls::crypto::SupportedKxGroup;
    use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
    use rustls::pki_types::PrivateKeyDer;
    use rustls::{ClientConfig, HandshakeKind, RootCertStore};
    use tokio_rustls::TlsConnector;

    use super::*;
    use crate::provider;

    fn with_groups(groups: &[&'static dyn SupportedKxGroup]) -> CryptoProvider {
        CryptoProvider {
            kx_groups: groups.to_vec(),
            ..provider()
        }
    }

    /// The group that the two agree on, and whether the server had to ask for another key.
    async fn handshake(
        client: CryptoProvider,
        server: CryptoProvider,
    ) -> (NamedGroup, HandshakeKind) {
        let identity = rcgen::generate_simple_self_signed(["server.test".to_owned()]).unwrap();
        let certificate = identity.cert.der();
        let acceptor = Acceptor::new(server, |provider| {
            let key = PrivateKeyDer::Pkcs8(identity.signing_key.serialize_der().into());
            ServerConfig::builder_with_provider(provider)
                .with_safe_default_protocol_versions()?
                .with_no_client_auth()
                .with_single_cert(vec![certificate.clone()], key)
        })
        .unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(certificate.clone()).unwrap();
        let config = ClientConfig::builder_with_provider(Arc::new(client))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();

        let (client_end, server_end) = tokio::io::duplex(64 * 1024);
        let connecting = TlsConnector::from(Arc::new(config))
            .connect("server.test".try_into().unwrap(), client_end);
        let (_client, server) = tokio::try_join!(connecting, acceptor.accept(server_end)).unwrap();
        let (_, session) = server.get_ref();
        let group = session.negotiated_key_exchange_group().unwrap();
        (group.name(), session.handshake_kind().unwrap())
    }

    #[tokio::test]
    async fn the_defaults_agree_on_x25519_in_one_round_trip() {
        let agreed = handshake(provider(), provider()).await;
        assert_eq!(agreed, (NamedGroup::X25519, HandshakeKind::Full));
    }

    #[tokio::test]
    async fn the_first_group_of_the_client_is_chosen_in_one_round_trip() {
        for groups in [
            &[SECP256R1, SECP384R1, X25519][..],
            &[X25519, SECP384R1],
            &[SECP384R1, X25519],
            &[SECP384R1],
        ] {
            let agreed = handshake(with_groups(groups), provider()).await;
            assert_eq!(agreed, (groups[0].name(), HandshakeKind::Full));
        }
    }

    #[tokio::test]
    async fn groups_that_the_server_does_not_allow_are_passed_over() {
        for (allowed, expected) in [
            (&[SECP384R1][..], NamedGroup::secp384r1),
            (&[SECP384R1, SECP256R1], NamedGroup::secp256r1),
        ] {
            let agreed = handshake(provider(), with_groups(allowed)).await;
            assert_eq!(agreed, (expected, HandshakeKind::FullWithHelloRetryRequest));
        }
    }
}
