//! Configures TLS for the connection to a daemon, and reports unusable certificate files.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::net::TcpStream;

use crate::api_key::SwarmRoot;
use crate::connection_error::{NoConnection, cause};
use crate::error::{CliError, io_text};

/// Files of a TLS client.
#[derive(Debug, Clone, Default)]
pub struct TlsFiles {
    /// The CAs that may have signed the server's certificate; without it or `swarm`, the server is not checked.
    pub ca: Option<PathBuf>,
    /// The client's certificate, where the file exists.
    pub cert: PathBuf,
    /// The client's key.
    pub key: PathBuf,
    /// Without `ca`, the server must be a manager of this swarm.
    pub swarm: Option<SwarmRoot>,
}

/// Checks that a file is readable, with Docker's error message.
pub fn must_be_readable(path: &PathBuf) -> Result<(), CliError> {
    std::fs::read(path)
        .map(drop)
        .map_err(|error| CliError::new(format!("open {}: {}", path.display(), io_text(&error))))
}

impl TlsFiles {
    /// Validates the files that exist, with Docker's error messages.
    pub(super) fn check(&self) -> Result<(), CliError> {
        if let Some(ca) = self.ca.as_ref().filter(|ca| ca.exists()) {
            let certs =
                CertificateDer::pem_file_iter(ca).map(Iterator::collect::<Result<Vec<_>, _>>);
            if !matches!(certs, Ok(Ok(certs)) if !certs.is_empty()) {
                return Err(CliError::new(
                    "failed to retrieve context tls info: ca.pem seems invalid",
                ));
            }
        }
        if self.cert.exists() && self.key.exists() {
            self.check_pair()?;
        }
        Ok(())
    }

    /// Whether the client's key is valid, and matches its certificate.
    fn check_pair(&self) -> Result<(), CliError> {
        let Ok(key) = PrivateKeyDer::from_pem_file(&self.key) else {
            let text = std::fs::read_to_string(&self.key).unwrap_or_default();
            return Err(CliError::new(
                match text.contains("ENCRYPTED PRIVATE KEY") {
                    true => "failed to retrieve context tls info: tls: failed to parse private key",
                    false => "no valid private key found",
                },
            ));
        };
        let chain = CertificateDer::pem_file_iter(&self.cert)
            .and_then(Iterator::collect::<Result<Vec<_>, _>>)
            .unwrap_or_default();
        let provider = skep_tls::provider();
        let pair = rustls::sign::CertifiedKey::from_der(chain, key, &provider);
        if let Err(rustls::Error::InconsistentKeys(rustls::InconsistentKeys::KeyMismatch)) = pair {
            return Err(CliError::new(
                "failed to retrieve context tls info: tls: private key does not match public key",
            ));
        }
        Ok(())
    }

    /// The TLS configuration with the client certificate and CAs from these files.
    pub fn config(&self) -> Result<rustls::ClientConfig, CliError> {
        let provider = Arc::new(skep_tls::provider());
        let builder = rustls::ClientConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(|error| bad("tls", &error))?;
        let builder = match &self.ca {
            Some(path) => {
                let mut roots = rustls::RootCertStore::empty();
                let what = format!("could not read CA certificate {}", path.display());
                let certs = CertificateDer::pem_file_iter(path);
                for cert in certs.map_err(|error| bad(&what, &error))? {
                    let cert = cert.map_err(|error| bad("CA certificate", &error))?;
                    let added = roots.add(cert);
                    added.map_err(|error| bad("CA certificate", &error))?;
                }
                builder.with_root_certificates(roots)
            }
            None => builder
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(WithoutCaFile(
                    provider,
                    self.swarm.clone(),
                ))),
        };
        if !self.cert.exists() || !self.key.exists() {
            return Ok(builder.with_no_client_auth());
        }
        let pair = format!("could not load X509 key pair {}", self.cert.display());
        let chain = CertificateDer::pem_file_iter(&self.cert)
            .and_then(Iterator::collect::<Result<Vec<_>, _>>)
            .map_err(|error| bad(&pair, &error))?;
        let pair = format!("could not load X509 key pair {}", self.key.display());
        let key = PrivateKeyDer::from_pem_file(&self.key).map_err(|error| bad(&pair, &error))?;
        builder
            .with_client_auth_cert(chain, key)
            .map_err(|error| bad("client certificate", &error))
    }
}

/// TLS over a connection.
pub(super) async fn secure(
    stream: TcpStream,
    address: &str,
    files: &TlsFiles,
) -> Result<tokio_rustls::client::TlsStream<TcpStream>, NoConnection> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())
        .map_err(|error| bad("server name", &error))?;
    tokio_rustls::TlsConnector::from(Arc::new(files.config()?))
        .connect(name, stream)
        .await
        .map_err(|error| NoConnection::Lost(cause(&error)))
}

fn bad(what: &str, error: &dyn fmt::Display) -> CliError {
    CliError::new(format!("{what}: {error}"))
}

/// For `--tls` without `--tlsverify`: accepts any server, or only the managers of the swarm that an API key names.
#[derive(Debug)]
struct WithoutCaFile(Arc<rustls::crypto::CryptoProvider>, Option<SwarmRoot>);

impl rustls::client::danger::ServerCertVerifier for WithoutCaFile {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: rustls_pki_types::UnixTime,
    ) -> Result<rustls::client::danger::ServerCertVerified, rustls::Error> {
        if self
            .1
            .as_ref()
            .is_some_and(|it| !it.has_certified(server, chain, now, self.0.clone()))
        {
            return Err(rustls::Error::General(
                "the API key was not sent, because the server's certificate is not from the key's swarm. If the \
                 dashboard has a certificate of its own, use --tlsverify --tlscacert FILE. After `swarm ca --rotate`, \
                 create a new key"
                    .to_owned(),
            ));
        }
        Ok(rustls::client::danger::ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &rustls::DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls12_signature(
            message,
            cert,
            signature,
            &self.0.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signature: &rustls::DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
        rustls::crypto::verify_tls13_signature(
            message,
            cert,
            signature,
            &self.0.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
