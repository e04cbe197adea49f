//! After `--force-new-cluster`, this manager's state may be older than what the nodes have done.

use skep_objects::swarmkit::NodeRole;
use skep_objects::timestamp::timestamp;
use skep_store::{Store, TxError, UpdateError};

use crate::data_location::restore::adapt_stored;
use crate::volumes::replicated;
use crate::volumes::restored::RestoredNodes;

/// Of each kind, in one transaction.
const MAX_RECORDS: usize = 20;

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
    // The other managers are lost, or there would be no need to force anything.
    let members = able.filter(|node| node.id == own_id || node.role() != NodeRole::Manager);
    let nodes = members.map(|node| node.id.clone()).collect();
    store.update(|tx| RestoredNodes { nodes }.store(tx)).await
}
