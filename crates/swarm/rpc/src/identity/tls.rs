//! TLS between nodes. Servers request a client certificate and verify it if there is one. A new
//! node has none yet. [`crate::authorize`] decides who may call what.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::server::{VerifierBuilderError, WebPkiClientVerifier};
use rustls::{ClientConfig, DigitallySignedStruct, ServerConfig, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tracing::trace;

use crate::identity::{NodeCertificate, NodeKey, RootBundle};

/// Why the TLS settings are invalid.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The key does not match the certificate, or rustls refuses one of them.
    #[error("use node certificate: {0}")]
    Certificate(#[source] rustls::Error),
    /// The roots cannot be used to verify clients.
    #[error("use root CA bundle: {0}")]
    Roots(#[source] VerifierBuilderError),
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(skep_tls::provider())
}

const HTTP2_ALPN: &[u8] = b"h2";

/// The settings for a manager's listener.
pub fn server_config(
    key: &NodeKey,
    certificate: &NodeCertificate,
    roots: &RootBundle,
) -> Result<ServerConfig, TlsError> {
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.store(), provider())
        .allow_unauthenticated()
        .build()
        .map_err(TlsError::Roots)?;
    // Its clients are nodes, which all prefer X25519 or P-256.
    let algorithms = skep_tls::without_p384(skep_tls::provider());
    let mut config = ServerConfig::builder_with_provider(Arc::new(algorithms))
        .with_safe_default_protocol_versions()
        .map_err(TlsError::Certificate)?
        .with_client_cert_verifier(verifier)
        .with_single_cert(certificate.chain().to_vec(), key.private_key_der())
        .map_err(TlsError::Certificate)?;
    config.alpn_protocols = vec![HTTP2_ALPN.to_vec()];
    Ok(config)
}

/// The settings for connections to managers, with a certificate.
pub fn client_config(
    key: &NodeKey,
    certificate: &NodeCertificate,
    roots: &RootBundle,
) -> Result<ClientConfig, TlsError> {
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(TlsError::Certificate)?
        .with_root_certificates(roots.store())
        .with_client_auth_cert(certificate.chain().to_vec(), key.private_key_der())
        .map_err(TlsError::Certificate)?;
    config.alpn_protocols = vec![HTTP2_ALPN.to_vec()];
    Ok(config)
}

/// The settings for a node that has the roots but no certificate yet.
pub fn anonymous_client_config(roots: &RootBundle) -> Result<ClientConfig, TlsError> {
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(TlsError::Certificate)?
        .with_root_certificates(roots.store())
        .with_no_client_auth();
    config.alpn_protocols = vec![HTTP2_ALPN.to_vec()];
    Ok(config)
}

/// The settings for the download of the root bundle. They do not verify the server, because the
/// bundle itself is checked by its digest.
pub(crate) fn unverified_client_config() -> Result<ClientConfig, TlsError> {
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(TlsError::Certificate)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(NoVerification(provider())))
        .with_no_client_auth();
    config.alpn_protocols = vec![HTTP2_ALPN.to_vec()];
    Ok(config)
}

/// Accepts any certificate. The peer must still prove that it has the key.
#[derive(Debug)]
struct NoVerification(Arc<CryptoProvider>);

impl ServerCertVerifier for NoVerification {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        trace!(?server_name, "server certificate is not verified");
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(
            message,
            cert,
            dss,
            &self.0.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(
            message,
            cert,
            dss,
            &self.0.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
