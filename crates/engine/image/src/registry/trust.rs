//! Certificates that are trusted for TLS: the system's authorities, and the files in `certs.d` for one
//! registry.
//!
//! ```text
//! /etc/docker/certs.d/registry.example:5000/ca.crt       an authority; any name that ends in .crt
//! /etc/docker/certs.d/registry.example:5000/client.cert  who we are; any name that ends in .cert,
//! /etc/docker/certs.d/registry.example:5000/client.key   with its key beside it
//! ```

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};
use x509_parser::prelude::{ASN1Time, FromDer, X509Certificate};

use super::authorities;
use super::swarm_member::{Caller, NodeCertificate, SwarmIdentity};
use crate::ImageError;

#[derive(Debug, Default)]
pub(super) struct Trust {
    authorities: Vec<CertificateDer<'static>>,
    identity: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
    /// Shown where there is no other identity.
    node: Option<NodeCertificate>,
    pub unchecked: bool,
}

impl Trust {
    /// Reads `dir`; one that is not there holds nothing.
    pub fn read(dir: &Path) -> Result<Self, ImageError> {
        let mut trust = Self::default();
        for path in files(dir)? {
            match path.extension().and_then(|end| end.to_str()) {
                Some("crt") => trust.authorities.extend(certificates(&path)?),
                Some("cert") => {
                    let key = path.with_extension("key");
                    if !key.exists() {
                        return Err(ImageError::Invalid {
                            what: "certificates of a registry",
                            why: format!(
                                "missing key {} for client certificate {}. CA certificates must use the extension .crt",
                                name(&key),
                                name(&path)
                            ),
                        });
                    }
                    let private = PrivateKeyDer::from_pem_file(&key)
                        .map_err(|error| unreadable(&key, error))?;
                    // Of several, the first in the order of their names.
                    trust
                        .identity
                        .get_or_insert((certificates(&path)?, private));
                }
                Some("key") if !path.with_extension("cert").exists() => {
                    return Err(ImageError::Invalid {
                        what: "certificates of a registry",
                        why: format!(
                            "missing client certificate {} for key {}",
                            name(&path.with_extension("cert")),
                            name(&path)
                        ),
                    });
                }
                _ => {}
            }
        }
        Ok(trust)
    }

    /// Trusts the root of the swarm that this host is in. A registry of the swarm may ask for its certificate.
    pub fn add_swarm(&mut self, swarm: SwarmIdentity, caller: Caller) {
        let found = CertificateDer::pem_slice_iter(&swarm.roots);
        self.authorities.extend(found.filter_map(Result::ok));
        if caller == Caller::Node {
            self.node = NodeCertificate::of(swarm);
        }
    }

    /// The settings for connections.
    pub fn client_config(self) -> Result<ClientConfig, ImageError> {
        let algorithms = skep_tls::provider().signature_verification_algorithms;
        let chain = match self.unchecked {
            true => None,
            // Without any CA no server is trusted; servers without TLS still work.
            false => WebPkiServerVerifier::builder_with_provider(self.roots(), provider())
                .build()
                .ok(),
        };
        let verifier = Verifier {
            chain,
            own: self.authorities,
            unchecked: self.unchecked,
            algorithms,
        };
        let config = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .map_err(|error| ImageError::Registry(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        match self.identity {
            None => Ok(match self.node {
                Some(node) => config.with_client_cert_resolver(Arc::new(node)),
                None => config.with_no_client_auth(),
            }),
            Some((chain, key)) => config
                .with_client_auth_cert(chain, key)
                .map_err(|error| ImageError::invalid("client certificate", error)),
        }
    }

    fn roots(&self) -> Arc<RootCertStore> {
        let mut roots = authorities::of_system();
        if !self.authorities.is_empty() {
            Arc::make_mut(&mut roots).add_parsable_certificates(self.authorities.iter().cloned());
        }
        roots
    }
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(skep_tls::provider())
}

/// The files of a folder in the order of their names.
fn files(dir: &Path) -> Result<Vec<PathBuf>, ImageError> {
    let listed = match std::fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        listed => listed.and_then(|entries| entries.collect::<io::Result<Vec<_>>>()),
    };
    let mut files: Vec<_> = listed
        .map_err(ImageError::io("list", dir))?
        .iter()
        .map(std::fs::DirEntry::path)
        .collect();
    files.sort();
    Ok(files)
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, ImageError> {
    CertificateDer::pem_file_iter(path)
        .and_then(Iterator::collect)
        .map_err(|error| unreadable(path, error))
}

fn unreadable(path: &Path, error: rustls::pki_types::pem::Error) -> ImageError {
    ImageError::invalid(
        "certificates of a registry",
        format!("{}: {error}", path.display()),
    )
}

fn name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Checks servers as Go's programs do: a certificate that is itself among those trusted needs no issuer.
/// `openssl req -x509` makes such ones, and they are what most private registries have.
#[derive(Debug)]
struct Verifier {
    chain: Option<Arc<WebPkiServerVerifier>>,
    own: Vec<CertificateDer<'static>>,
    unchecked: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if self.unchecked {
            return Ok(ServerCertVerified::assertion());
        }
        if self.own.contains(end_entity) {
            rustls::client::verify_server_name(&ParsedCertificate::try_from(end_entity)?, server)?;
            return check_validity(end_entity, now).map(|()| ServerCertVerified::assertion());
        }
        match &self.chain {
            Some(chain) => chain.verify_server_cert(end_entity, intermediates, server, ocsp, now),
            None => Err(CertificateError::UnknownIssuer.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        if self.unchecked {
            return Ok(HandshakeSignatureValid::assertion());
        }
        rustls::crypto::verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        if self.unchecked {
            return Ok(HandshakeSignatureValid::assertion());
        }
        rustls::crypto::verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn check_validity(certificate: &CertificateDer<'_>, now: UnixTime) -> Result<(), rustls::Error> {
    let (_, parsed) =
        X509Certificate::from_der(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let now = i64::try_from(now.as_secs()).ok();
    let now = now.and_then(|now| ASN1Time::from_timestamp(now).ok());
    match now.is_some_and(|now| parsed.validity().is_valid_at(now)) {
        true => Ok(()),
        false => Err(CertificateError::Expired.into()),
    }
}
