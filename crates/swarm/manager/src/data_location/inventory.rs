//! The records of what nodes have: all their named volumes, and the paths that they were asked for.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use skep_objects::capabilities::Capability;
use skep_objects::swarmkit::Node;
use skep_objects::volume_moves::Content;
use skep_store::View;
use skep_store::records::{Json, NamedRecord, Record};

use super::names::{Read, prefix};

/// A named volume as its node last reported it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeVolume {
    pub volume: String,
    pub node: String,
    pub content: Content,
}

/// The names of a node's volumes, once it has reported them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    pub node: String,
    /// The source of a move connects to this.
    pub addr: SocketAddr,
    pub volumes: BTreeSet<String>,
    /// It is from a backup of the swarm.
    pub is_outdated: bool,
}

/// A question to all nodes whether they have a path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathSearch {
    pub id: String,
    pub path: String,
    /// In seconds since 1970.
    pub begun: i64,
    /// The nodes that have not answered.
    pub pending: BTreeSet<String>,
    pub answers: BTreeMap<String, Option<Content>>,
}

impl Record for NodeVolume {
    const KIND: &str = "skep.node-volume";
    type Encoding = Json;
}

impl NamedRecord for NodeVolume {
    fn name(&self) -> String {
        Self::prefix(&self.volume, self.content.is_remote) + &self.node
    }
}

impl NodeVolume {
    fn prefix(volume: &str, is_remote: bool) -> String {
        match is_remote {
            true => prefix("remote-volume", volume),
            false => prefix("local-volume", volume),
        }
    }

    /// The volumes of this name on the nodes' own disks.
    pub fn local(view: &View, volume: &str) -> Read<Vec<Self>> {
        Self::with_id_prefix(view, &Self::prefix(volume, false))
    }

    pub(super) fn has_at_least(view: &View, volume: &str, copies: u64) -> bool {
        let copies = usize::try_from(copies).unwrap_or(usize::MAX);
        Self::has_id_prefix(view, &Self::prefix(volume, false), copies)
    }

    /// Whether the node has the volume on its own disk.
    #[must_use]
    pub fn is_on(view: &View, volume: &str, node: &str) -> bool {
        Self::exists(view, &(Self::prefix(volume, false) + node))
    }

    /// Whether any node has it from a plugin or a file server.
    pub(super) fn is_remote(view: &View, volume: &str) -> bool {
        Self::has_id_prefix(view, &Self::prefix(volume, true), 1)
    }

    pub fn of(view: &View, volume: &str, node: &str) -> Read<Option<Self>> {
        let get = |is_remote| Self::get(view, &(Self::prefix(volume, is_remote) + node));
        Ok(get(false)?.or(get(true)?))
    }
}

impl Record for Inventory {
    const KIND: &str = "skep.volume-inventory";
    type Encoding = Json;
}

impl NamedRecord for Inventory {
    fn name(&self) -> String {
        format!("volume-inventory/{}", self.node)
    }
}

impl Inventory {
    pub fn of(view: &View, node: &str) -> Read<Option<Self>> {
        Self::get(view, &format!("volume-inventory/{node}"))
    }

    /// Whether the node is still to report its volumes.
    pub(super) fn is_due(view: &View, node: &Node) -> Read<bool> {
        Ok(node.supports(Capability::LocalData)
            && Self::of(view, &node.id)?.is_none_or(|it| it.is_outdated))
    }
}

impl Record for PathSearch {
    const KIND: &str = "skep.path-search";
    type Encoding = Json;
}

impl NamedRecord for PathSearch {
    fn name(&self) -> String {
        prefix("path-search", &self.path)
    }
}

impl PathSearch {
    /// How long its answers are valid for new tasks.
    pub const VALID_SECONDS: i64 = 60;

    pub fn of(view: &View, path: &str) -> Read<Option<Self>> {
        Self::get(view, &prefix("path-search", path))
    }
}
