//! TLS client certificates. The handshake only proves that the client has the key. Each request's route verifies the
//! chain, so that neither another SNI name nor a connection from before a change of the CA gets past it.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, HeaderValue, StatusCode};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, UnixTime};

/// What a client has presented. Empty if it was asked, and has no certificate.
pub type Chain = Arc<[CertificateDer<'static>]>;

/// The CAs whose clients may use a route.
#[derive(Debug)]
pub struct ClientCa(Arc<dyn ClientCertVerifier>);

/// Asks for a certificate in the handshake, and accepts any or none.
#[derive(Debug)]
pub struct AnyClient(pub WebPkiSupportedAlgorithms);

impl ClientCa {
    pub fn new(pem: &str) -> Option<Self> {
        let mut roots = RootCertStore::empty();
        for root in CertificateDer::pem_slice_iter(pem.as_bytes()) {
            roots.add(root.ok()?).ok()?;
        }
        let provider = Arc::new(skep_tls::provider());
        WebPkiClientVerifier::builder_with_provider(roots.into(), provider)
            .build()
            .ok()
            .map(Self)
    }

    /// Verifies the chain, and passes the certificate to the service in the header that Traefik uses.
    pub fn check(&self, chain: Option<&Chain>, headers: &mut HeaderMap) -> Result<(), StatusCode> {
        // A browser then opens a connection for this domain.
        let chain = chain.ok_or(StatusCode::MISDIRECTED_REQUEST)?;
        let (leaf, intermediates) = chain.split_first().ok_or(StatusCode::FORBIDDEN)?;
        self.0
            .verify_client_cert(leaf, intermediates, UnixTime::now())
            .map_err(|_| StatusCode::FORBIDDEN)?;
        let encoded =
            HeaderValue::try_from(STANDARD.encode(leaf)).map_err(|_| StatusCode::FORBIDDEN)?;
        headers.insert("x-forwarded-tls-client-cert", encoded);
        Ok(())
    }
}

impl ClientCertVerifier for AnyClient {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, leaf, signed, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, leaf, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
