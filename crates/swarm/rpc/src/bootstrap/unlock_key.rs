//! Gets the key that unlocks this manager from another one.

use skep_objects::swarmkit::{GetUnlockKeyRequest, NodeRole};
use tonic::transport::Channel;

use super::{BootstrapError, IssuedCertificate, with_deadline};
use crate::client::{self, DIAL_TIMEOUT};
use crate::identity::{Credentials, Kek, SAN_CA};
use crate::swarmkit::ca_client::CaClient;

pub(super) async fn with_unlock_key(
    credentials: Credentials,
    addr: &str,
) -> Result<IssuedCertificate, BootstrapError> {
    if credentials.certificate().role() == NodeRole::Worker {
        return Ok(IssuedCertificate {
            credentials,
            kek: None,
            kek_version: 0,
        });
    }
    let config = credentials.client_config();
    let channel = client::connect_with(addr, SAN_CA, config, DIAL_TIMEOUT).await?;
    unlock_key_from(credentials, channel).await
}

pub(super) async fn unlock_key_from(
    credentials: Credentials,
    channel: Channel,
) -> Result<IssuedCertificate, BootstrapError> {
    if credentials.certificate().role() == NodeRole::Worker {
        return Ok(IssuedCertificate {
            credentials,
            kek: None,
            kek_version: 0,
        });
    }
    let (kek, kek_version) = fetch_unlock_key(channel).await?;
    Ok(IssuedCertificate {
        credentials,
        kek,
        kek_version,
    })
}

/// Requests the managers' KEK and the cluster version that it belongs to. `channel` must have a
/// manager's certificate.
pub async fn fetch_unlock_key(channel: Channel) -> Result<(Option<Kek>, u64), BootstrapError> {
    let answer = CaClient::new(channel)
        .get_unlock_key(with_deadline(GetUnlockKeyRequest {}))
        .await
        .map_err(BootstrapError::Rpc)?
        .into_inner();
    let key = answer.unlock_key;
    let kek = if key.is_empty() {
        None
    } else {
        Some(Kek::from_bytes(&key)?)
    };
    Ok((kek, answer.version.map_or(0, |v| v.index)))
}
