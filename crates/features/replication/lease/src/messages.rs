//! What managers and nodes tell each other of volumes with copies.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::{Lease, ReplicaSet, Request};

/// How a node begins to watch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    pub session_id: String,
    /// The port that other nodes send copies to.
    pub addr: SocketAddr,
}

/// All that a node has to know.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignments {
    /// The volumes that lie on it.
    pub volumes: Vec<VolumeAssignment>,
    /// The names of all, so that it makes no volume of its own that passes for one of them.
    pub names: BTreeSet<String>,
    /// Ids of volumes whose state the leader cannot decode. A node keeps what it has of them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unreadable: BTreeSet<String>,
}

/// A volume as its nodes know it, and save it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VolumeAssignment {
    pub id: String,
    pub name: String,
    pub labels: BTreeMap<String, String>,
    pub options: BTreeMap<String, String>,
    /// Somebody has removed it: all nodes delete what they have.
    pub is_removed: bool,
    #[serde(rename = "ledger")]
    pub replica_set: ReplicaSet,
    /// On the leader: the stored state cannot be decoded, and `replica_set` is empty.
    #[serde(skip)]
    pub is_unreadable: bool,
}

/// What a node says of the volume with this id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeMessage {
    Change {
        volume: String,
        request: Request,
        /// That of the node's copy, if it has a whole one.
        #[serde(rename = "moment")]
        snapshot_time: Option<u64>,
    },
    Report {
        volume: String,
        report: Box<Report>,
    },
}

/// How a volume is on a node. The leader keeps it in memory. Moments are in milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The newest that it knows: managers that were restored from a backup know older ones.
    #[serde(rename = "terms")]
    pub lease: Option<Lease>,
    pub has_image: bool,
    /// That of the node's copy, if it has a whole one.
    #[serde(rename = "moment")]
    pub snapshot_time: Option<u64>,
    /// Why it cannot have the volume.
    pub problem: Option<String>,
    /// It has deleted what it had, as it was told to.
    pub is_gone: bool,
    /// Volumes in which it keeps changes that no other node got.
    pub set_aside: Vec<String>,
    /// What the holder knows of the copies, by node.
    #[serde(rename = "copies")]
    pub replicas: BTreeMap<String, ReplicaReport>,
}

/// A copy as the holder sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicaReport {
    #[serde(rename = "moment")]
    pub snapshot_time: Option<u64>,
    /// It is no older than promised.
    pub is_fresh: bool,
    /// Why the last try to bring it up to date failed.
    pub failure: Option<String>,
    /// What was sent since this node began to write.
    pub sent_bytes: u64,
    /// How long writers waited for the last copy.
    pub pause_millis: u64,
}

/// The reports of a volume, by node.
pub type Reports = BTreeMap<String, Report>;
