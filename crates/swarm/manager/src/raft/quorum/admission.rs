//! Adds managers to the quorum, on the leader.

use std::time::Duration;

use skep_objects::swarmkit::{HealthCheckRequest, health_check_response};
use skep_rpc::swarmkit::health_client::HealthClient;
use skep_store::raft::ConfError;
use skep_store::raft::Member as RaftMember;
use tonic::Status;
use tracing::info;

use super::{Quorum, new_raft_id};

/// How long a joining manager may take to answer the leader's health check.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(5);

impl Quorum {
    /// Adds a manager, on the leader. A known manager keeps its id, and gets this address.
    pub(crate) async fn admit(&self, node_id: &str, addr: &str) -> Result<RaftMember, Status> {
        let node = self
            .node()
            .ok_or_else(|| Status::unavailable("raft has not started"))?;
        if !node.status().borrow().is_leading {
            return Err(Status::failed_precondition(
                "this manager is not the leader of the swarm",
            ));
        }
        self.refuse_worker(node_id)?;
        self.check_health(addr).await?;
        let _one = self.inner.admission.lock().await;
        // The node may have been demoted meanwhile.
        self.refuse_worker(node_id)?;
        let known = node.membership().borrow().by_node(node_id).cloned();
        let refused =
            |error: ConfError| Status::new(skep_rpc::code_of(error.kind()), error.to_string());
        if let Some(known) = known {
            // A deposed leader does not know whether the member was removed meanwhile. A commit verifies that.
            // It is unnecessary if nothing can be committed without the member.
            if known.addr == addr && node.membership().borrow().is_needed(known.raft_id) {
                return Ok(known);
            }
            let moved = RaftMember {
                addr: addr.to_owned(),
                ..known
            };
            node.update_member(moved.clone()).await.map_err(refused)?;
            return Ok(moved);
        }
        let member = RaftMember {
            raft_id: new_raft_id(),
            node_id: node_id.to_owned(),
            addr: addr.to_owned(),
        };
        node.add_member(member.clone()).await.map_err(refused)?;
        info!(node.id = node_id, addr, "manager joined the quorum");
        Ok(member)
    }

    /// Checks that a joining manager serves at the address that it names.
    async fn check_health(&self, addr: &str) -> Result<(), Status> {
        let check = async {
            let channel = skep_rpc::connect(addr, &self.inner.identity)
                .await
                .map_err(|error| Status::unavailable(error.to_string()))?;
            let request = HealthCheckRequest {
                service: "Raft".to_owned(),
            };
            let answer = HealthClient::new(channel)
                .check(request)
                .await?
                .into_inner();
            if answer.status() == health_check_response::ServingStatus::Serving {
                Ok(())
            } else {
                Err(Status::unavailable("its raft service is not serving"))
            }
        };
        let checked = tokio::time::timeout(HEALTH_TIMEOUT, check).await;
        let checked = checked.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer")));
        checked.map_err(|status| {
            Status::unavailable(format!(
                "could not reach manager at {addr}: {}",
                status.message()
            ))
        })
    }
}
