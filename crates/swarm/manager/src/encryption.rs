//! The record of whether the swarm is encrypted, and who may be a member then. The feature `encryption` changes it.

use serde::{Deserialize, Serialize};
use skep_objects::encryption::MAX_TUNNEL_MTU;
use skep_objects::skep_v1::TunnelMode;
use skep_store::View;
use skep_store::records::{Json, NamedRecord, Record, UnreadableRecord};

const NAME: &str = "encryption";
const DEFAULT_DATA_PATH_PORT: u16 = 4789;

/// Why dockerd is refused.
pub(crate) const UNSUPPORTED_NODE: &str = "this swarm is encrypted, which needs skep on every node, not dockerd. \
     To admit dockerd, run `skep swarm update --encrypt=false` on a manager";

/// The stored state. A swarm without the record is not encrypted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Encryption {
    pub stage: EncryptionStage,
    /// Counts the changes of the stage.
    pub step: u64,
    /// The largest packet that fits all paths inside the tunnel.
    pub mtu: u32,
    /// The leader has begun this test by itself, so every path has to be direct.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_automatic: bool,
}

/// The stages in the order in which a swarm goes through them. All nodes apply one before the next begins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EncryptionStage {
    #[default]
    Off,
    /// The nodes open the tunnel and test its paths. If one fails, the swarm returns to `Off`.
    TestingTunnel,
    EnteringTunnel,
    On,
    /// The nodes test their paths outside the tunnel. If one fails, the swarm returns to `On`.
    TestingPlain,
    AcceptingPlain,
    LeavingTunnel,
}

impl Record for Encryption {
    const KIND: &str = "skep.encryption";
    type Encoding = Json;
}

impl NamedRecord for Encryption {
    fn name(&self) -> String {
        NAME.to_owned()
    }
}

impl Encryption {
    /// The record of a swarm that is encrypted from its start.
    pub(crate) fn of_new_swarm() -> Self {
        Self {
            stage: EncryptionStage::On,
            mtu: MAX_TUNNEL_MTU,
            ..Self::default()
        }
    }

    pub fn load(view: &View) -> Result<Self, UnreadableRecord> {
        Ok(Self::get(view, NAME)?.unwrap_or_default())
    }

    /// The nodes' mode. A record that cannot be read counts as encrypted.
    pub(crate) fn mode_in(view: &View) -> TunnelMode {
        Self::load(view).map_or(TunnelMode::Only, |record| record.stage.mode())
    }
}

impl EncryptionStage {
    /// What the nodes do in this stage.
    #[must_use]
    pub fn mode(self) -> TunnelMode {
        match self {
            Self::Off => TunnelMode::Off,
            Self::TestingTunnel | Self::LeavingTunnel => TunnelMode::Accepting,
            Self::EnteringTunnel | Self::AcceptingPlain => TunnelMode::Sending,
            Self::On | Self::TestingPlain => TunnelMode::Only,
        }
    }
}

/// The swarm's port for VXLAN, from which the tunnel's ports follow.
#[must_use]
pub fn data_path_port(view: &View) -> u16 {
    let port = view
        .the_cluster()
        .and_then(|cluster| u16::try_from(cluster.vxlanudp_port).ok());
    port.filter(|port| *port != 0)
        .unwrap_or(DEFAULT_DATA_PATH_PORT)
}
