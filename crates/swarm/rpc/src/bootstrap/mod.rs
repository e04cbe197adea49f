//! How a node gets its certificates. It checks the root bundle against the token's digest, and
//! requests the first certificate with the token. With that certificate it requests later ones.

mod outdated;
mod tunnel_trial;
mod unlock_key;

use std::sync::Arc;
use std::time::Duration;

use skep_async::Backoff;
use skep_objects::capabilities::OUTDATED;
use skep_objects::swarmkit::issuance_status::State as Issuance;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{
    GetRootCaCertificateRequest, IssueNodeCertificateRequest, NodeCertificateStatusRequest,
    NodeCertificateStatusResponse,
};
use skep_objects::{ErrorKind, data_format};
use time::OffsetDateTime;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};
use tracing::debug;

pub use self::tunnel_trial::{TunnelTrial, Visits};
pub use self::unlock_key::fetch_unlock_key;
use self::unlock_key::{unlock_key_from, with_unlock_key};
use crate::client::{self, CALL_TIMEOUT, ConnectError, DIAL_TIMEOUT};
use crate::identity::tls::{self, TlsError};
use crate::identity::{
    CertificateError, Credentials, Csr, JoinToken, Kek, KekError, KeyError, NodeCertificate,
    NodeKey, RootBundle, RootError, SAN_CA,
};
use crate::status::rpc_text;
use crate::swarmkit::ca_client::CaClient;
use crate::swarmkit::node_ca_client::NodeCaClient;

const MAX_TRIES: u32 = 5;
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Why a node gets no certificate.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// The manager's root bundle does not match the token.
    #[error("remote CA does not match fingerprint. Expected: {expected}")]
    Fingerprint {
        /// The hex digest in the token.
        expected: String,
    },
    /// The manager is unreachable.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The manager refuses.
    #[error("{}", rpc_text(.0))]
    Rpc(Status),
    /// The manager's program is too old.
    #[error("the manager at {0} cannot be joined, because {OUTDATED}")]
    Outdated(String),
    /// The CA did not issue the certificate.
    #[error("certificate was not issued: {0}")]
    Refused(String),
    /// The roots are invalid, or the new certificate does not lead to them.
    #[error(transparent)]
    Root(#[from] RootError),
    /// The response is not a node certificate.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// The response has an invalid unlock key.
    #[error(transparent)]
    Kek(#[from] KekError),
    /// The key or the signing request cannot be created.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// TLS refuses the roots, the key or the certificate.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

impl BootstrapError {
    /// Whether another try may succeed.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Connect(e) => !e.is_certificate(),
            Self::Rpc(status) => !matches!(
                status.code(),
                Code::InvalidArgument | Code::PermissionDenied | Code::NotFound
            ),
            _ => false,
        }
    }

    /// Whether the host refused the connection.
    pub fn is_refused(&self) -> bool {
        matches!(self, Self::Connect(error) if error.is_refused())
    }

    /// The kind of error, for gRPC status codes.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Connect(_) => ErrorKind::Unavailable,
            Self::Rpc(status) if status.code() == Code::InvalidArgument => {
                ErrorKind::InvalidArgument
            }
            Self::Outdated(_) => ErrorKind::InvalidArgument,
            _ => ErrorKind::Internal,
        }
    }
}

/// Downloads the root bundle from a manager that is not verified yet, and checks it against the
/// token.
pub async fn fetch_root(addr: &str, token: &JoinToken) -> Result<RootBundle, BootstrapError> {
    let mut tries = 0;
    loop {
        tries += 1;
        match download_root(addr).await {
            Ok(pem) if token.matches(&pem) => return Ok(RootBundle::from_pem(&pem)?),
            Ok(_) => {
                let expected = token.digest().to_hash_string().replace("sha256:", "");
                return Err(BootstrapError::Fingerprint { expected });
            }
            Err(error) if tries < MAX_TRIES && error.is_transient() && !error.is_refused() => {
                debug!(%error, addr, "downloading the root CA failed, retrying");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            Err(error) => return Err(error),
        }
    }
}

/// Downloads the root bundle for a node whose certificate no longer leads to its roots. Nothing
/// verifies the bundle, except that the node's certificate must lead to it.
pub async fn refresh_root(
    addr: &str,
    certificate: &NodeCertificate,
) -> Result<RootBundle, BootstrapError> {
    let bundle = RootBundle::from_pem(&download_root(addr).await?)?;
    bundle.validate(certificate, OffsetDateTime::now_utc())?;
    Ok(bundle)
}

async fn download_root(addr: &str) -> Result<Vec<u8>, BootstrapError> {
    let config = Arc::new(tls::unverified_client_config()?);
    let channel = client::connect_with(addr, SAN_CA, config, DIAL_TIMEOUT).await?;
    let answer = CaClient::new(channel)
        .get_root_ca_certificate(with_deadline(GetRootCaCertificateRequest {}))
        .await
        .map_err(BootstrapError::Rpc)?;
    Ok(answer.into_inner().certificate)
}

/// A new certificate.
#[derive(Debug)]
pub struct IssuedCertificate {
    /// The key, the chain and the roots.
    pub credentials: Credentials,
    /// The manager's KEK, with autolock.
    pub kek: Option<Kek>,
    /// The cluster version of the KEK. 0 for workers.
    pub kek_version: u64,
}

/// Requests the first certificate from the manager at `addr`.
pub async fn request_certificate(
    addr: &str,
    roots: &RootBundle,
    token: &JoinToken,
    availability: Availability,
) -> Result<IssuedCertificate, BootstrapError> {
    request_certificate_after(TunnelTrial::Skipped, addr, roots, token, availability).await
}

/// The same for a node that tries its tunnel if the swarm is encrypted.
pub async fn request_certificate_after(
    trial: TunnelTrial,
    addr: &str,
    roots: &RootBundle,
    token: &JoinToken,
    availability: Availability,
) -> Result<IssuedCertificate, BootstrapError> {
    let config = Arc::new(tls::anonymous_client_config(roots)?);
    let channel = client::connect_with(addr, SAN_CA, config, DIAL_TIMEOUT).await?;
    let is_outdated = outdated::is_outdated_manager(&channel).await;
    if is_outdated.map_err(BootstrapError::Rpc)? {
        return Err(BootstrapError::Outdated(addr.to_owned()));
    }
    let key = NodeKey::generate()?;
    let csr = key.csr()?;
    let request = IssueNodeCertificateRequest {
        csr: csr.pem().to_vec(),
        token: token.to_string(),
        availability: availability.into(),
        ..Default::default()
    };
    let chain = issue_certificate(channel, request, &csr, trial).await?;
    let credentials = accept(key, &chain, roots)?;
    with_unlock_key(credentials, addr).await
}

/// Requests a new certificate for a node that has one. `channel` uses the current certificate. A
/// manager requests its unlock key from `addr`.
pub async fn renew_certificate(
    channel: Channel,
    addr: Option<&str>,
    roots: &RootBundle,
) -> Result<IssuedCertificate, BootstrapError> {
    let key = NodeKey::generate()?;
    let csr = key.csr()?;
    let request = IssueNodeCertificateRequest {
        csr: csr.pem().to_vec(),
        ..Default::default()
    };
    let chain = issue_certificate(channel.clone(), request, &csr, TunnelTrial::Skipped).await?;
    let credentials = accept(key, &chain, roots)?;
    match addr {
        Some(addr) => with_unlock_key(credentials, addr).await,
        None => unlock_key_from(credentials, channel).await,
    }
}

async fn issue_certificate(
    channel: Channel,
    request: IssueNodeCertificateRequest,
    csr: &Csr,
    trial: TunnelTrial,
) -> Result<Vec<u8>, BootstrapError> {
    let mut client = NodeCaClient::new(channel);
    let mut request = with_deadline(request);
    let metadata = request.metadata_mut();
    trial.put_into(metadata);
    metadata.insert(data_format::JOIN_METADATA, data_format::NEWEST.into());
    let answer = client
        .issue_node_certificate(request)
        .await
        .map_err(BootstrapError::Rpc)?;
    let node_id = answer.into_inner().node_id;
    let mut backoff = Backoff::linear(
        Duration::from_secs(1),
        Duration::from_secs(1),
        Duration::from_secs(30),
    );
    loop {
        let request = NodeCertificateStatusRequest {
            node_id: node_id.clone(),
        };
        match client.node_certificate_status(with_deadline(request)).await {
            Ok(answer) => {
                if let Some(outcome) = final_answer(answer.into_inner(), csr) {
                    return outcome;
                }
            }
            Err(status) if status.code() == Code::NotFound => {
                return Err(BootstrapError::Rpc(status));
            }
            Err(error) => debug!(%error, "requesting a certificate failed, retrying"),
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}

/// Returns the final response to this request. `None` while there is none.
fn final_answer(
    answer: NodeCertificateStatusResponse,
    csr: &Csr,
) -> Option<Result<Vec<u8>, BootstrapError>> {
    let status = answer.status?;
    let certificate = answer.certificate?;
    if certificate.csr != csr.pem() {
        return None;
    }
    match status.state() {
        Issuance::Issued | Issuance::Rotate => Some(Ok(certificate.certificate)),
        Issuance::Failed => Some(Err(BootstrapError::Refused(status.err))),
        Issuance::Unknown | Issuance::Renew | Issuance::Pending => None,
    }
}

fn accept(key: NodeKey, chain: &[u8], roots: &RootBundle) -> Result<Credentials, BootstrapError> {
    let certificate = NodeCertificate::from_pem(chain)?;
    roots.validate(&certificate, OffsetDateTime::now_utc())?;
    Ok(Credentials::new(key, certificate, roots.clone())?)
}

fn with_deadline<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(CALL_TIMEOUT);
    request
}
