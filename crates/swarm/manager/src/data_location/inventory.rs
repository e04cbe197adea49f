//! The records of what nodes have: all their named volumes, and the paths that they were asked for.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use skep_objects::ids::new_id;
use skep_objects::local_data::storage::Storage;
use skep_objects::swarmkit::Node;
use skep_objects::volume_moves::Content;
use skep_store::records::{Json, NamedRecord, Record};
use skep_store::{Tx, TxError, View};

use super::names::{Read, prefix};

/// A named volume as its node last reported it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeVolume {
    pub volume: String,
    pub node: String,
    pub content: Content,
    /// A claim waits for it, because an earlier volume of this name has vanished from the node.
    #[serde(default)]
    pub is_awaited: bool,
}

/// The names of a node's volumes, once it has reported them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    pub node: String,
    /// The source of a move connects to this.
    pub addr: SocketAddr,
    pub volumes: BTreeSet<String>,
    /// The node has been down since, or the managers have returned to an earlier state.
    pub is_outdated: bool,
    /// By volume, the secret that its label `skep.backup.secret` names. `None` if the node has not told.
    #[serde(default)]
    pub backup_secrets: Option<BTreeMap<String, String>>,
}

/// A question to nodes whether they have a path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathSearch {
    pub id: String,
    pub path: String,
    /// In seconds since 1970.
    pub begun: i64,
    /// The nodes that have not answered.
    pub pending: BTreeSet<String>,
    pub answers: BTreeMap<String, Option<Content>>,
}

/// A node has once found this host path on a file system that other nodes can have too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedPath {
    /// A path, or the name of a volume whose files are at one.
    pub source: String,
}

impl Record for SharedPath {
    const KIND: &str = "skep.shared-path";
    type Encoding = Json;
}

impl NamedRecord for SharedPath {
    fn name(&self) -> String {
        prefix("shared-path", &self.source)
    }
}

impl SharedPath {
    pub(super) fn is_known(view: &View, source: &str) -> bool {
        Self::exists(view, &prefix("shared-path", source))
    }
}

impl Record for NodeVolume {
    const KIND: &str = "skep.node-volume";
    type Encoding = Json;
}

impl NamedRecord for NodeVolume {
    fn name(&self) -> String {
        Self::prefix(&self.volume, self.content.storage()) + &self.node
    }
}

impl NodeVolume {
    /// What a node can report. The names of the records say which, so that no record has to be decoded for it.
    const STORAGES: [Storage; 3] = [Storage::Other, Storage::HostPath, Storage::Volume];

    fn prefix(volume: &str, storage: Storage) -> String {
        match storage {
            Storage::Volume => prefix("local-volume", volume),
            Storage::HostPath => prefix("host-volume", volume),
            Storage::Replicated | Storage::Other => prefix("remote-volume", volume),
        }
    }

    /// The volumes of this name that are in the nodes' own directories, or at paths of their hosts.
    pub fn local(view: &View, volume: &str) -> Read<Vec<Self>> {
        let mut all = Self::with_id_prefix(view, &Self::prefix(volume, Storage::Volume))?;
        all.extend(Self::with_id_prefix(
            view,
            &Self::prefix(volume, Storage::HostPath),
        )?);
        Ok(all)
    }

    pub(super) fn has_at_least(view: &View, volume: &str, copies: u64) -> bool {
        let copies = usize::try_from(copies).unwrap_or(usize::MAX);
        let mut storages = [Storage::Volume, Storage::HostPath].into_iter();
        storages.any(|storage| Self::has_id_prefix(view, &Self::prefix(volume, storage), copies))
    }

    /// Whether the node has the volume in its own directory, or at a path of its host.
    #[must_use]
    pub fn is_on(view: &View, volume: &str, node: &str) -> bool {
        Self::storage_on(view, volume, node).is_some_and(|storage| storage != Storage::Other)
    }

    pub(super) fn is_at_one_host_path(view: &View, volume: &str) -> bool {
        !Self::has_id_prefix(view, &Self::prefix(volume, Storage::HostPath), 2)
    }

    /// None if the node lacks the volume.
    #[must_use]
    pub fn storage_on(view: &View, volume: &str, node: &str) -> Option<Storage> {
        let mut storages = Self::STORAGES.into_iter();
        storages.find(|storage| Self::exists(view, &(Self::prefix(volume, *storage) + node)))
    }

    /// That of an ordinary volume, unless any node has something else under this name.
    pub(super) fn storage_anywhere(view: &View, volume: &str) -> Storage {
        let mut storages = Self::STORAGES.into_iter();
        let found =
            storages.find(|storage| Self::has_id_prefix(view, &Self::prefix(volume, *storage), 1));
        found.unwrap_or(Storage::Volume)
    }

    pub fn of(view: &View, volume: &str, node: &str) -> Read<Option<Self>> {
        let Some(storage) = Self::storage_on(view, volume, node) else {
            return Ok(None);
        };
        Self::get(view, &(Self::prefix(volume, storage) + node))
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

    /// Makes tasks with data wait for the node's next report.
    pub fn outdate(tx: &mut Tx, node: &str) -> Result<(), TxError> {
        let Some(mut inventory) = Self::of(tx, node)? else {
            return Ok(());
        };
        inventory.is_outdated = true;
        inventory.put(tx)
    }

    /// Whether the node is still to report its volumes.
    pub fn is_due(view: &View, node: &Node) -> Read<bool> {
        Ok(node.runs_skep() && Self::of(view, &node.id)?.is_none_or(|it| it.is_outdated))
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

    /// Asks all nodes.
    #[must_use]
    pub fn new(view: &View, path: &str, now: i64) -> Self {
        let nodes = view.nodes();
        let able = nodes.filter(|node| node.runs_skep());
        Self {
            id: new_id(),
            path: path.to_owned(),
            begun: now,
            pending: able.map(|node| node.id.clone()).collect(),
            answers: BTreeMap::new(),
        }
    }

    pub fn of(view: &View, path: &str) -> Read<Option<Self>> {
        Self::get(view, &prefix("path-search", path))
    }
}
