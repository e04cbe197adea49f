//! Creates a swarm from a backup.
//!
//! The restoring node is the only member of the new quorum. The managers of the old swarm count as
//! removed nodes, since one that came back with its certificate would be a rival. They can join
//! again. Workers stay in the swarm.

use std::collections::BTreeSet;
use std::time::SystemTime;

use prost::Message;
use skep_objects::recovery::LostNode;
use skep_objects::swarmkit::{
    BlacklistedCertificate, Cluster, Node, NodeRole, StoreSnapshot, Task, TaskState,
};
use skep_objects::timestamp::timestamp;
use skep_objects::{ErrorKind, data_format};
use skep_store::records::NamedRecord as _;
use skep_store::records::formats::DataFormat;
use skep_store::{Store, StoreObject, Tx, TxError, UpdateError, View};

use crate::ca::expiry::certificate_expiry;
use crate::data_location::lost_node::Replacement;
use crate::volumes::{replicated, restored::RestoredNodes};

/// Changes in one entry of the log.
const MAX_CHANGES: usize = 200;
/// Bytes of objects in one entry of the log, unless a single one is larger.
const MAX_BYTES: usize = 768 << 10;

/// Why a swarm cannot be created from a backup.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The backup has no cluster object.
    #[error("backup holds no swarm")]
    NoCluster,
    /// The new manager cannot sign its own certificate.
    #[error(
        "backup does not hold the key of the swarm's CA, which an external CA keeps: a new \
         manager's certificate cannot be issued without it"
    )]
    NoSigningKey,
    /// This program would not read all of its records.
    #[error("backup has data format {0}, which needs a newer version of skep")]
    NewerFormat(u32),
    /// The store refuses the objects.
    #[error("write the backup's objects: {0}")]
    Write(String),
}

impl RestoreError {
    /// The sort of failure.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NoCluster | Self::NoSigningKey | Self::NewerFormat(_) => {
                ErrorKind::InvalidArgument
            }
            Self::Write(_) => ErrorKind::Internal,
        }
    }
}

/// The content of the new swarm.
#[derive(Clone, PartialEq)]
pub struct Restoration {
    snapshot: StoreSnapshot,
    lost: Vec<LostNode>,
}

/// The keys stay out of logs.
impl std::fmt::Debug for Restoration {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Restoration(..)")
    }
}

impl Restoration {
    /// The swarm as the backup has it, in a store of its own.
    pub async fn preview(snapshot: StoreSnapshot) -> Result<View, RestoreError> {
        let (store, lost) = (Store::in_memory(), Vec::new());
        Self { snapshot, lost }.write(&store).await?;
        Ok(store.view())
    }

    /// Removes the old managers from the snapshot, and the `lost` nodes, which are to be replaced.
    pub fn prepare(mut snapshot: StoreSnapshot, lost: Vec<LostNode>) -> Result<Self, RestoreError> {
        let format = DataFormat::among(&snapshot.resources);
        if format > data_format::NEWEST {
            return Err(RestoreError::NewerFormat(format));
        }
        let cluster = snapshot
            .clusters
            .first_mut()
            .ok_or(RestoreError::NoCluster)?;
        if root_key(cluster).is_empty() {
            return Err(RestoreError::NoSigningKey);
        }
        let mut gone = BTreeSet::new();
        let is_gone = |node: &&Node| was_manager(node) || lost.iter().any(|it| it.id == node.id);
        for node in snapshot.nodes.iter().filter(is_gone) {
            let certificate = node.certificate.as_ref();
            let expiry = certificate.and_then(|c| certificate_expiry(&c.certificate));
            let entry = BlacklistedCertificate {
                expiry: expiry.map(timestamp),
            };
            cluster
                .blacklisted_certificates
                .insert(node.id.clone(), entry);
            gone.insert(node.id.clone());
        }
        snapshot.nodes.retain(|node| !gone.contains(&node.id));
        for task in &mut snapshot.tasks {
            if gone.contains(task.node_id.as_str()) {
                orphan(task);
            }
        }
        crate::data_location::restore::adapt(&mut snapshot, timestamp(SystemTime::now()).seconds);
        Ok(Self { snapshot, lost })
    }

    fn cluster(&self) -> &Cluster {
        &self.snapshot.clusters[0]
    }

    /// The swarm's id, which is in every certificate.
    pub fn cluster_id(&self) -> &str {
        &self.cluster().id
    }

    /// The root's certificate, PEM.
    pub fn root_cert(&self) -> &[u8] {
        let root = self.cluster().root_ca.as_ref();
        root.map_or(&[], |root| &root.ca_cert)
    }

    /// The root's key, PEM.
    pub fn root_key(&self) -> &[u8] {
        root_key(self.cluster())
    }

    /// Writes all objects. The cluster object comes last: a swarm exists only with it.
    pub(crate) async fn write(&self, store: &Store) -> Result<(), RestoreError> {
        let all = &self.snapshot;
        put(store, &all.extensions).await?;
        put(store, &all.resources).await?;
        put(store, &all.networks).await?;
        put(store, &all.secrets).await?;
        put(store, &all.configs).await?;
        put(store, &all.volumes).await?;
        put(store, &all.nodes).await?;
        put(store, &all.services).await?;
        put(store, &all.tasks).await?;
        let able = all
            .nodes
            .iter()
            .filter(|it| replicated::blocker(it).is_none());
        let nodes = able.map(|it| it.id.clone()).collect();
        let stored = store
            .update(|tx| {
                RestoredNodes {
                    nodes,
                    ..RestoredNodes::default()
                }
                .store(tx)
            })
            .await;
        stored.map_err(|error| RestoreError::Write(error.to_string()))?;
        for node in &self.lost {
            let stored = store.update(|tx| Replacement(node.clone()).put(tx)).await;
            stored.map_err(|error| RestoreError::Write(error.to_string()))?;
        }
        put(store, &all.clusters).await
    }
}

fn root_key(cluster: &Cluster) -> &[u8] {
    cluster.root_ca.as_ref().map_or(&[], |root| &root.ca_key)
}

fn was_manager(node: &Node) -> bool {
    let wanted = node.spec.as_ref().map(|spec| spec.desired_role());
    node.role() == NodeRole::Manager || wanted == Some(NodeRole::Manager)
}

/// Marks a task whose node was removed.
fn orphan(task: &mut Task) {
    let status = task.status.get_or_insert_default();
    if status.state < TaskState::Complete as i32 {
        status.state = TaskState::Orphaned.into();
        status.message = "Task belonged to a manager of the swarm before it was restored".into();
    }
}

async fn put<T: StoreObject + Message>(store: &Store, objects: &[T]) -> Result<(), RestoreError> {
    let mut rest = objects;
    while !rest.is_empty() {
        let (mut count, mut bytes) = (0, 0);
        for object in rest.iter().take(MAX_CHANGES) {
            bytes += object.encoded_len();
            if count > 0 && bytes > MAX_BYTES {
                break;
            }
            count += 1;
        }
        let (now, later) = rest.split_at(count);
        rest = later;
        let write = |tx: &mut Tx| -> Result<(), TxError> {
            now.iter()
                .try_for_each(|object| tx.restore(object.clone()).map(|_| ()))
        };
        store.update(write).await.map_err(|error| {
            RestoreError::Write(match error {
                UpdateError::Refused(error) => error.to_string(),
                UpdateError::Commit(error) => error.to_string(),
            })
        })?;
    }
    Ok(())
}
