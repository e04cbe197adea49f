//! Keeps a clone of a running manager, such as a copied virtual machine, out of the quorum. It would take the
//! original's address, and acknowledge entries that the original never gets.

use std::time::Duration;

use skep_objects::swarmkit::{HealthCheckRequest, health_check_response::ServingStatus};
use skep_rpc::swarmkit::health_client::HealthClient;
use skep_store::raft::RaftNode;
use tonic::Code;

use super::Quorum;
use crate::raft::begin::{QuorumConfig, QuorumError};

/// The start of a manager that has only moved takes up to this much longer.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// Beside the raft directory. It has the node's id, so that the clone stays out while the original restarts.
const MARK_FILE: &str = "cloned";

impl Quorum {
    /// Refuses a manager that an earlier start found to be a clone.
    pub(in crate::raft) fn refuse_known_clone(
        &self,
        config: &QuorumConfig,
    ) -> Result<(), QuorumError> {
        let mark = config.dir.with_file_name(MARK_FILE);
        if config.force_new_cluster {
            // The copy may be all that is left of the swarm.
            let _ = std::fs::remove_file(&mark);
        }
        let marked = std::fs::read_to_string(mark);
        match marked.is_ok_and(|id| id == self.identity().node_id()) {
            true => Err(QuorumError::Cloned),
            false => Ok(()),
        }
    }

    /// Whether another process with this identity serves at the address that the log has for this manager.
    pub(in crate::raft) async fn is_clone(&self, config: &QuorumConfig, node: &RaftNode) -> bool {
        let node_id = self.identity().node_id().to_owned();
        // A host may have both addresses, so this process gets a name of its own.
        let process = skep_objects::ids::new_id();
        for part in [&process, &node_id] {
            self.inner.health.set_serving(part, true);
        }
        let members = node.membership().borrow().clone();
        let own = members
            .by_node(&node_id)
            .filter(|_| members.len() > 1 && !config.force_new_cluster);
        let Some(own) = own.filter(|it| it.addr != config.advertise_addr) else {
            return false;
        };
        let check = async {
            let mut client =
                HealthClient::new(skep_rpc::connect(&own.addr, self.identity()).await.ok()?);
            for service in [node_id.clone(), "Raft".to_owned()] {
                let answer = client.check(HealthCheckRequest { service }).await.ok()?;
                (answer.get_ref().status() == ServingStatus::Serving).then_some(())?;
            }
            let refused = client
                .check(HealthCheckRequest { service: process })
                .await
                .err()?;
            Some(refused.code())
        };
        let is_clone = tokio::time::timeout(CHECK_TIMEOUT, check).await == Ok(Some(Code::NotFound));
        if is_clone
            && let Err(error) = std::fs::write(config.dir.with_file_name(MARK_FILE), node_id)
        {
            tracing::warn!(%error, "recording that this manager is a clone failed");
        }
        is_clone
    }
}
