//! The cryptography that all TLS connections use.

mod acceptor;

use rustls::NamedGroup;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};

pub use self::acceptor::Acceptor;

/// The algorithms of `ring`. They include no post-quantum key exchange.
///
/// A server takes them through [`Acceptor`] or [`without_p384`].
#[expect(
    deprecated,
    reason = "rustls recommends aws-lc, which would be a second cryptographic library in the program"
)]
pub fn provider() -> CryptoProvider {
    CryptoProvider {
        // A client offers a key for the first group. rustls begins with P-384, which is several times slower.
        kx_groups: vec![X25519, SECP256R1, SECP384R1],
        ..rustls::crypto::ring::default_provider()
    }
}

/// Removes the key exchange with P-384.
///
/// A rustls server that has P-384 chooses it whenever the client supports it, whatever the order of either side. Most clients
/// support it but offer a key for X25519, so their handshake would need a second round trip and several times the CPU time.
pub fn without_p384(mut provider: CryptoProvider) -> CryptoProvider {
    provider
        .kx_groups
        .retain(|group| group.name() != NamedGroup::secp384r1);
    provider
}
