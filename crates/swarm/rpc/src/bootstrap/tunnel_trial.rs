//! A node gets its first certificate in an encrypted swarm only after it has tried the tunnel.
//!
//! It learns the port from the CA's first refusal. So a node whose tunnel does not work never becomes a member.

use std::sync::Arc;

use skep_objects::encryption::JOIN_METADATA;
use skep_objects::skep_v1::{VisitRequest, VisitResponse};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Status};

use super::{BootstrapError, SAN_CA, with_deadline};
use crate::client::{self, DIAL_TIMEOUT};
use crate::identity::{RootBundle, tls};
use crate::skep_v1::tunnels_client::TunnelsClient;

/// Followers forward a refusal's text, so the port is in there.
const DEMAND: &str =
    "this swarm is encrypted, so the node must first try its tunnel beside the data path port ";

/// What a request for a certificate says about the node's tunnel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TunnelTrial {
    /// The caller is a member already, or makes no trial.
    Skipped,
    Pending,
    /// With this data path port.
    Passed(u16),
}

impl TunnelTrial {
    /// Reads it from a request's metadata.
    pub fn of(metadata: &MetadataMap) -> Self {
        let text = metadata
            .get(JOIN_METADATA)
            .and_then(|value| value.to_str().ok());
        match text.and_then(|text| text.parse().ok()) {
            None => Self::Skipped,
            Some(0) => Self::Pending,
            Some(port) => Self::Passed(port),
        }
    }

    pub(super) fn put_into(self, metadata: &mut MetadataMap) {
        let value = match self {
            Self::Skipped => MetadataValue::from_static("true"),
            Self::Pending => 0_u16.into(),
            Self::Passed(port) => port.into(),
        };
        metadata.insert(JOIN_METADATA, value);
    }

    /// Whether the node may join an encrypted swarm that has this data path port.
    pub fn suffices_for(self, data_path_port: u16) -> bool {
        self == Self::Skipped || self == Self::Passed(data_path_port)
    }

    /// The refusal that asks for a trial.
    pub fn demand(data_path_port: u16) -> Status {
        Status::failed_precondition(format!("{DEMAND}{data_path_port}"))
    }
}

impl BootstrapError {
    /// The data path port, if the CA asks for a trial of the tunnel.
    pub fn demanded_trial(&self) -> Option<u16> {
        match self {
            Self::Rpc(status) if status.code() == Code::FailedPrecondition => {
                status.message().split_once(DEMAND)?.1.parse().ok()
            }
            _ => None,
        }
    }
}

/// The connection on which a host without a certificate asks to be a guest of the managers' tunnels.
#[derive(Debug)]
pub struct Visits(TunnelsClient);

impl Visits {
    /// Connects to the manager at `addr`.
    pub async fn connect(addr: &str, roots: &RootBundle) -> Result<Self, BootstrapError> {
        let config = Arc::new(tls::anonymous_client_config(roots)?);
        let channel = client::connect_with(addr, SAN_CA, config, DIAL_TIMEOUT).await?;
        Ok(Self(TunnelsClient::new(channel)))
    }

    /// `None` if the managers take no guests, as during an upgrade from 0.3.0.
    pub async fn visit(
        &mut self,
        request: VisitRequest,
    ) -> Result<Option<VisitResponse>, BootstrapError> {
        match self.0.visit(with_deadline(request)).await {
            Ok(answer) => Ok(Some(answer.into_inner())),
            Err(status) if status.code() == Code::Unimplemented => Ok(None),
            Err(status) => Err(BootstrapError::Rpc(status)),
        }
    }
}
