//! Asks the other members for the address of a member that this one does not know.
//!
//! This happens to a manager that was away while another one joined and became the leader. It
//! receives the leader's messages but cannot answer. Without an answer the leader does not send the
//! log entries that have its address.

use std::sync::Weak;
use std::time::Duration;

use skep_objects::swarmkit::ResolveAddressRequest;
use skep_rpc::swarmkit::raft_client::RaftClient;
use tracing::{debug, info};

use super::peers::Peers;

/// How long each member may take to answer.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Pause after no member knew the address.
const ROUND_PAUSE: Duration = Duration::from_secs(1);

/// Asks the members one after the other.
pub(super) async fn resolve(peers: Weak<Peers>, raft_id: u64, others: Vec<RaftClient>) {
    let mut found = None;
    for mut other in others {
        let call = other.resolve_address(ResolveAddressRequest { raft_id });
        match tokio::time::timeout(RESOLVE_TIMEOUT, call).await {
            Ok(Ok(answer)) => {
                found = Some(answer.into_inner().addr);
                break;
            }
            Ok(Err(status)) => {
                debug!(raft.id = raft_id, %status, "manager does not know this member's address")
            }
            Err(_) => debug!(
                raft.id = raft_id,
                "manager did not answer about this member's address"
            ),
        }
    }
    match &found {
        Some(addr) => info!(
            raft.id = raft_id,
            addr, "address of a manager learned from another one"
        ),
        None => tokio::time::sleep(ROUND_PAUSE).await,
    }
    if let Some(peers) = peers.upgrade() {
        peers.finish_resolving(raft_id, found);
    }
}
