//! The API's types for the replacement of lost nodes: what `GET /swarm/recovery` returns.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// What a recovery still has to do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Plan {
    /// Set if the plan is that of a swarm backup.
    pub backup: Option<SwarmBackup>,
    pub nodes: Vec<LostNode>,
    pub volumes: Vec<LostVolume>,
}

/// The swarm backup that a restore would take.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SwarmBackup {
    #[serde(rename = "ID")]
    pub id: String,
    #[serde(rename = "ClusterID")]
    pub cluster_id: String,
    pub time: String,
    pub services: usize,
    pub has_images: bool,
}

/// What the swarm remembers of a node that is being replaced, also after its removal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LostNode {
    #[serde(rename = "ID")]
    pub id: String,
    pub hostname: String,
    pub is_manager: bool,
    /// The name in its spec, which is usually empty.
    pub name: String,
    pub labels: BTreeMap<String, String>,
    /// The volumes and directories with data of services.
    pub data: BTreeSet<String>,
    /// Its other volumes that services mount with backup labels.
    pub backed_up: BTreeSet<String>,
    pub replicated: BTreeSet<String>,
    /// The slots that have already started elsewhere without their data, by that volume.
    pub started_without: BTreeMap<String, String>,
    /// It is known from a swarm backup, so its volumes may have moved since.
    pub is_from_backup: bool,
    pub state: ReplacementState,
}

/// Of several lost nodes with one host name, the one whose state comes first here is the latest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ReplacementState {
    /// A recovery has begun, and has not ended.
    #[default]
    Begun,
    /// The swarm was restored on fewer servers. A later one can still get this node's role and labels.
    Vacant,
    /// Its successor runs tasks. The record stays while some of its data is missing.
    Replaced,
}

/// The body of `POST /swarm/recovery/{node}/finish`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Finish {
    /// No server has taken the node's place.
    pub is_vacant: bool,
    /// The volumes that could not be restored, and that a repetition tries again.
    pub missing: BTreeSet<String>,
}

/// A volume or directory of a lost node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct LostVolume {
    pub name: String,
    /// The id of the lost node.
    pub node: String,
    /// The services that mount it.
    pub services: BTreeSet<String>,
    pub is_replicated: bool,
    pub source: DataSource,
}

/// Where the data of a lost volume comes from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "Kind", rename_all_fields = "PascalCase")]
pub enum DataSource {
    /// The node's successor has it already.
    Present,
    /// These hosts have a replica.
    Replicas { hosts: Vec<String> },
    Backup {
        #[serde(rename = "ID")]
        id: String,
        time: String,
        size: u64,
        repository: String,
        /// Without a secret of the swarm, the repository needs the client's credentials or the node's.
        has_secret: bool,
    },
    /// It cannot be restored.
    Missing {
        why: String,
        /// Its backups could not be looked up, so a repetition may find one.
        #[serde(default)]
        may_have_backup: bool,
    },
}
