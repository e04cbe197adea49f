//! After `--force-new-cluster`, this manager's state may be older than what the nodes have done.

use std::io;
use std::path::{Path, PathBuf};

use skep_files::Durability;
use skep_objects::swarmkit::NodeRole;
use skep_objects::timestamp::timestamp;
use skep_store::{Store, TxError, UpdateError};

use crate::data_location::restore::adapt_stored;
use crate::volumes::replicated;
use crate::volumes::restored::RestoredNodes;

/// Of each kind, in one transaction.
const MAX_RECORDS: usize = 20;

/// A file that exists from `--force-new-cluster` until the store says that the nodes have to be asked. So a crash between the
/// two does not skip that.
#[derive(Debug)]
pub struct ForcedMarker(PathBuf);

impl ForcedMarker {
    pub fn of(state_dir: &Path) -> Self {
        Self(state_dir.join("forced-new-cluster"))
    }

    pub fn set(&self) -> io::Result<()> {
        skep_files::replace(&self.0, b"", 0o600, Durability::Full)
    }

    pub fn is_set(&self) -> bool {
        self.0.exists()
    }

    /// If it stays, the nodes are only asked once more.
    pub fn clear(&self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Makes the managers ask the nodes before they place a task with data or promote a replica, as after a restore.
/// `own_id` is this manager's node.
pub async fn distrust_state(store: &Store, own_id: &str) -> Result<(), UpdateError<TxError>> {
    let since = timestamp(store.now()).seconds;
    while !store
        .update(|tx| adapt_stored(tx, since, MAX_RECORDS))
        .await?
    {}
    let view = store.view();
    let able = view
        .nodes()
        .filter(|node| replicated::blocker(node).is_none());
    let mut restored = RestoredNodes::default();
    for node in able {
        restored.nodes.insert(node.id.clone());
        if node.id != own_id && node.role() == NodeRole::Manager {
            restored.former_managers.insert(node.id.clone());
        }
    }
    store.update(|tx| restored.store(tx)).await
}
