//! The cryptography that all TLS connections use.

use rustls::crypto::CryptoProvider;

/// The algorithms of `ring`. They include no post-quantum key exchange.
#[expect(
    deprecated,
    reason = "rustls recommends aws-lc, which would be a second cryptographic library in the program"
)]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
