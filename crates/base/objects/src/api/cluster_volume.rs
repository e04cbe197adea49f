//! Cluster volumes in the Engine API: volumes of a storage driver (CSI), which tasks have on whatever node they run.

use serde::{Deserialize, Serialize};

use super::container::StringMap;
use super::node::Topology;
use super::omit::empty;
use super::service::Version;

/// What a volume has beside the fields of a local one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ClusterVolume {
    #[serde(rename = "ID")]
    pub id: String,
    pub version: Version,
    pub created_at: String,
    pub updated_at: String,
    pub spec: ClusterVolumeSpec,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub publish_status: Vec<PublishStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub info: Option<VolumeInfo>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ClusterVolumeSpec {
    /// Mounts of `group:NAME` get any volume of the group.
    #[serde(skip_serializing_if = "empty")]
    pub group: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access_mode: Option<AccessMode>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accessibility_requirements: Option<TopologyRequirement>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub capacity_range: Option<CapacityRange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secrets: Option<Vec<VolumeSecret>>,
    /// `active`, `pause` or `drain`.
    #[serde(skip_serializing_if = "empty")]
    pub availability: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct AccessMode {
    /// `single` or `multi`.
    #[serde(skip_serializing_if = "empty")]
    pub scope: String,
    /// `none`, `readonly`, `onewriter` or `all`.
    #[serde(skip_serializing_if = "empty")]
    pub sharing: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mount_volume: Option<MountVolume>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub block_volume: Option<BlockVolume>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct MountVolume {
    #[serde(skip_serializing_if = "empty")]
    pub fs_type: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mount_flags: Option<Vec<String>>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockVolume {}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TopologyRequirement {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requisite: Option<Vec<Topology>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preferred: Option<Vec<Topology>>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CapacityRange {
    pub required_bytes: i64,
    pub limit_bytes: i64,
}

/// A secret of the swarm that the driver gets under another name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeSecret {
    pub key: String,
    /// Name or id.
    pub secret: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PublishStatus {
    #[serde(rename = "NodeID", skip_serializing_if = "empty")]
    pub node_id: String,
    /// `pending-publish`, `published`, `pending-node-unpublish` or `pending-controller-unpublish`.
    #[serde(skip_serializing_if = "empty")]
    pub state: String,
    #[serde(skip_serializing_if = "StringMap::is_empty")]
    pub publish_context: StringMap,
}

/// What the driver says of the volume.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeInfo {
    #[serde(skip_serializing_if = "empty")]
    pub capacity_bytes: i64,
    #[serde(skip_serializing_if = "StringMap::is_empty")]
    pub volume_context: StringMap,
    #[serde(rename = "VolumeID", skip_serializing_if = "empty")]
    pub volume_id: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accessible_topology: Vec<Topology>,
}

/// The body of `PUT /volumes/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeUpdate {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<ClusterVolumeSpec>,
    /// Takes the place of all labels. Docker's clients do not send it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<StringMap>,
}
