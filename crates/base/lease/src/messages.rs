//! Messages between managers and nodes about replicated volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::{ConversionProgress, Lease, ReplicaSet, Request};

/// The gRPC metadata of the answer to [`NodeMessage::Change`] that has the committed lease. Earlier releases send none.
pub const LEASE_HEADER: &str = "skep-lease-bin";

/// In a replica's directory: the blocks that scrubs have overwritten, as `TIME/OFFSET`.
pub const OVERWRITTEN_DIR: &str = "overwritten";

/// A node's request to start watching.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    pub session_id: String,
    /// The port that other nodes send replicas to.
    pub addr: SocketAddr,
    /// Always set. Without it, a leader of 0.3.0 would not wait for the answer to [`Assignments::is_restored`].
    #[serde(default)]
    pub sends_inventory: bool,
}

/// A node's complete volume assignments.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignments {
    /// The volumes that are stored on it.
    pub volumes: Vec<VolumeAssignment>,
    /// The names of all replicated volumes, so that it creates no local volume with one of them.
    pub names: BTreeSet<String>,
    /// Ids of volumes whose state the leader cannot decode. A node keeps what it has of them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unreadable: BTreeSet<String>,
    /// The managers were restored from a backup. The node applies nothing of this, and sends its inventory.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restored: bool,
}

/// A volume as its nodes know it, and save it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VolumeAssignment {
    pub id: String,
    pub name: String,
    pub labels: BTreeMap<String, String>,
    /// With `sync=true` if the managers have chosen that.
    pub options: BTreeMap<String, String>,
    /// The volume was removed: all nodes delete their data.
    pub is_removed: bool,
    #[serde(rename = "ledger")]
    pub replica_set: ReplicaSet,
    /// On the leader: the stored state cannot be decoded, and `replica_set` is empty.
    #[serde(skip)]
    pub is_unreadable: bool,
}

impl VolumeAssignment {
    /// The options as the user has given them.
    #[must_use]
    pub fn given_options(&self) -> BTreeMap<String, String> {
        let mut options = self.options.clone();
        if self.replica_set.is_sync_by_default {
            options.remove("sync");
        }
        options
    }
}

/// A node's report on the volume with this id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeMessage {
    Change {
        volume: String,
        request: Request,
        /// The snapshot time of the node's replica, if it is complete.
        #[serde(rename = "moment")]
        snapshot_time: Option<u64>,
    },
    Report {
        volume: String,
        report: Box<Report>,
    },
    /// A volume that the node has, for managers that were restored from a backup. None ends the inventory.
    Inventory(Option<Box<VolumeAssignment>>),
    /// The node's volumes that were set aside after a failover. It may have no replica any more. Earlier releases
    /// refuse this message.
    LostWrites(Vec<String>),
}

/// A volume's state on a node. The leader keeps it in memory. Snapshot times are in milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The newest lease that it knows: managers that were restored from a backup know an older one.
    #[serde(rename = "terms")]
    pub lease: Option<Lease>,
    pub has_image: bool,
    /// The length of the image, on the primary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_bytes: Option<u64>,
    /// How much of its space or inodes is used, whichever is more. Only while it is mounted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used_percent: Option<u64>,
    /// The snapshot time of the node's replica, if it is complete.
    #[serde(rename = "moment")]
    pub snapshot_time: Option<u64>,
    /// Equal for the replicas of a consistency group that are from one point in time. Earlier releases send none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_id: Option<u64>,
    /// Why the node cannot store the volume.
    pub problem: Option<String>,
    /// An asynchronous volume could be synchronous here: the disk takes direct I/O, and not all replicas are behind a relay.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub can_be_synchronous: bool,
    /// The node has deleted its data, as assigned.
    pub is_gone: bool,
    /// Local volumes that hold its unreplicated writes.
    pub set_aside: Vec<String>,
    /// What the primary knows of the replicas, by node.
    #[serde(rename = "copies")]
    pub replicas: BTreeMap<String, ReplicaReport>,
    /// The id of the conversion that it works on, and how far it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversion: Option<(String, ConversionProgress)>,
}

/// A replica as the primary sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicaReport {
    #[serde(rename = "moment")]
    pub snapshot_time: Option<u64>,
    /// The replica is within the maximum lag.
    pub is_fresh: bool,
    /// The volume is synchronous, and the primary reaches this node only through a relay. It cannot be the standby then,
    /// because each flush would cross the relay twice, and wait whenever the relay changes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_relayed: bool,
    /// Why the last try to bring it up to date failed.
    pub failure: Option<String>,
    /// What was sent since this node began to write.
    pub sent_bytes: u64,
    /// How long writers waited for the last snapshot.
    pub pause_millis: u64,
    pub scrub: Scrub,
}

/// What scrubbing has found in one replica. Findings stay until a later scrub has finished without them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Scrub {
    /// When the last one finished, or when the primary first sent to this replica.
    pub since: u64,
    pub has_finished: bool,
    pub repaired_bytes: u64,
    /// On the primary.
    pub unreadable_bytes: u64,
}

/// The reports of a volume, by node.
pub type Reports = BTreeMap<String, Report>;
