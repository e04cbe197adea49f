//! Tells the other managers when this manager's address has changed.
//!
//! The others send to the old address, so this manager may not know the leader. It asks any member
//! that it reaches, and that one forwards the request. The leader connects to the new address
//! before it accepts the change.

use std::time::Duration;

use skep_objects::swarmkit::JoinRequest;
use skep_rpc::Backoff;
use skep_rpc::swarmkit::raft_membership_client::RaftMembershipClient;
use skep_store::raft::{Member, Membership, RaftNode};
use tracing::{debug, info};

use super::Quorum;

/// The pause after the first round. It grows by the same time with each round.
const ROUND_PAUSE: Duration = Duration::from_millis(500);
const MAX_ROUND_PAUSE: Duration = Duration::from_secs(10);
/// How long one manager may take to answer. The leader commits the change before it does.
const JOIN_CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Repeats the announcement until the membership has this manager's address, or the member has
/// ended.
pub(super) async fn announce(quorum: Quorum, own_addr: String) {
    let Some(node) = quorum.node().cloned() else {
        return;
    };
    let own_id = node.status().borrow().raft_id;
    let mut backoff = Backoff::linear(ROUND_PAUSE, ROUND_PAUSE, MAX_ROUND_PAUSE);
    let mut membership = node.membership();
    let is_known = |members: &Membership| {
        let own = members.get(own_id);
        own.is_some_and(|member| member.addr == own_addr)
    };
    loop {
        // The log of a joining member does not name it at first. The leader has its address from
        // the request to join.
        let named = membership.wait_for(|members| members.get(own_id).is_some());
        let members = match named.await {
            Ok(members) => members.clone(),
            Err(_) => return,
        };
        if is_known(&members) {
            return;
        }
        info!(
            addr = own_addr,
            "address of this manager changed, notifying the other managers"
        );
        tell(&quorum, &node, &members, &own_addr).await;
        let known = membership.wait_for(|members| is_known(members));
        if tokio::time::timeout(backoff.next_delay(), known)
            .await
            .is_ok()
        {
            return;
        }
    }
}

/// Runs one round. A leader changes its own address; any other manager asks the members one after
/// the other.
async fn tell(quorum: &Quorum, node: &RaftNode, members: &Membership, own_addr: &str) {
    let own_id = node.status().borrow().raft_id;
    let Some(own) = members.get(own_id) else {
        return;
    };
    if node.status().borrow().is_leading {
        let moved = Member {
            addr: own_addr.to_owned(),
            ..own.clone()
        };
        if let Err(error) = node.update_member(moved).await {
            debug!(%error, "storing this manager's new address failed");
        }
        return;
    }
    for other in members.members().filter(|member| member.raft_id != own_id) {
        let call = async {
            let channel = skep_rpc::connect(&other.addr, quorum.identity())
                .await
                .map_err(|error| error.to_string())?;
            let request = JoinRequest {
                addr: own_addr.to_owned(),
            };
            let joined = RaftMembershipClient::new(channel).join(request).await;
            joined.map_err(|status| status.message().to_owned())
        };
        match tokio::time::timeout(JOIN_CALL_TIMEOUT, call).await {
            Ok(Ok(_)) => return,
            Ok(Err(error)) => debug!(
                addr = other.addr,
                error, "manager did not accept this manager's new address"
            ),
            Err(_) => debug!(
                addr = other.addr,
                "manager did not answer about this manager's new address"
            ),
        }
    }
}
