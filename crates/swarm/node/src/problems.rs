//! The problems of the swarm, derived from this manager's store and the leader's view of the nodes.

use skep_objects::problems::Problem;
use skep_objects::skep_v1::NodeLoad;
use skep_objects::swarmkit::Node;
use skep_store::View;

use crate::error::SwarmError;
use crate::{SwarmNode, info};

impl SwarmNode {
    /// The swarm as this manager's store has it. A view costs nothing, and has a version.
    pub fn view(&self) -> Result<View, SwarmError> {
        let manager = self.membership().manager()?;
        manager.view().ok_or(SwarmError::ManagerNotReady)
    }

    /// Whether this node's manager is the leader.
    pub fn leads(&self) -> bool {
        let manager = self.membership().manager();
        manager.is_ok_and(|manager| manager.leads())
    }

    /// Everything that is wrong, the worst first. `loads` is what nodes say of their disks.
    pub async fn problems(&self, loads: &[NodeLoad]) -> Result<Vec<Problem>, SwarmError> {
        let manager = self.membership().manager()?;
        let view = manager.view().ok_or(SwarmError::ManagerNotReady)?;
        // Only the leader knows which managers are reachable. Without a leader, the store's data is used.
        let nodes = info::nodes(&*manager.control()).await;
        let nodes =
            nodes.unwrap_or_else(|_| view.all::<Node>().map(|node| Node::clone(node)).collect());
        Ok(self
            .inner
            .config
            .features
            .leader
            .problems(&view, &nodes, loads))
    }
}
