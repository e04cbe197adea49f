//! Makes a leader step down that commits nothing because one transaction does not end.

use std::time::Duration;

use skep_store::{Store, raft::RaftNode};
use tracing::{error, warn};

/// How long one transaction may keep other writers waiting. The largest ones take about a second, but many times that on an
/// overloaded host, where the next leader would only begin them again.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs for the life of the manager: a stalled manager that is elected again steps down again.
pub(super) async fn watch(store: &Store, node: &RaftNode) {
    loop {
        store.detect_stall(STALL_TIMEOUT).await;
        error!("a transaction is stuck and blocks all writes of this manager, restart its daemon");
        let has_others = node.membership().borrow().len() > 1;
        if has_others
            && node.is_leading()
            && let Err(error) = node.transfer_leadership(None).await
        {
            warn!(%error, "stalled leader cannot transfer leadership");
        }
    }
}
