//! The problems of the swarm, derived from this manager's store and the leader's view of the nodes.

use std::time::Duration;

use skep_objects::problems::Problem;
use skep_objects::skep_v1::{LoadsRequest, LoadsResponse};
use skep_objects::swarmkit::Node;
use skep_rpc::skep_v1::engines_client::EnginesClient;
use skep_store::View;
use tokio::time::timeout;
use tonic::Status;

use crate::error::SwarmError;
use crate::{SwarmNode, info};

/// Longer than an election takes, and shorter than Prometheus waits for metrics.
const LEADER_TIMEOUT: Duration = Duration::from_secs(4);

impl SwarmNode {
    /// The swarm as this manager's store has it. A view costs nothing, and has a version.
    pub fn view(&self) -> Result<View, SwarmError> {
        let manager = self.membership().manager()?;
        manager.view().ok_or(SwarmError::ManagerNotReady)
    }

    /// The changes of this manager's store from now on. `None` on other nodes.
    pub fn watch_store(&self) -> Option<skep_store::Watch> {
        self.membership().manager().ok()?.watch()
    }

    /// Whether this node's manager is the leader.
    pub fn leads(&self) -> bool {
        let manager = self.membership().manager();
        manager.is_ok_and(|manager| manager.leads())
    }

    /// Everything that is wrong, the worst first. The doctor, the dashboard and the metrics show this list.
    pub async fn problems(&self) -> Result<Vec<Problem>, SwarmError> {
        let manager = self.membership().manager()?;
        let control = manager.control();
        let (nodes, report) = tokio::join!(
            timeout(LEADER_TIMEOUT, info::nodes(&*control)),
            self.leader_report()
        );
        let view = manager.view().ok_or(SwarmError::ManagerNotReady)?;
        // A leader that runs dockerd or an earlier release reports nothing.
        let report = report.unwrap_or_default();
        let mut of_leader: Vec<Problem> =
            serde_json::from_str(&report.problems).unwrap_or_default();
        // Only the leader knows which managers are reachable.
        let nodes = nodes.ok().and_then(Result::ok).unwrap_or_else(|| {
            of_leader.push(no_leader());
            view.all::<Node>().map(|node| Node::clone(node)).collect()
        });
        let features = &self.inner.config.features.leader;
        Ok(features.problems(&view, &nodes, &report.nodes, of_leader))
    }

    /// The load of the nodes, and the problems that only the leader knows of. `None` if it does not answer.
    pub async fn leader_report(&self) -> Option<LoadsResponse> {
        let channel = skep_rpc::connect_local(&self.local_dialer().ok()?).ok()?;
        let mut client = EnginesClient::new(channel).max_decoding_message_size(usize::MAX);
        let answer = timeout(LEADER_TIMEOUT, client.loads(LoadsRequest {}))
            .await
            .ok()?;
        let logged = |error: &Status| tracing::debug!(%error, "the leader's report cannot be read");
        Some(answer.inspect_err(logged).ok()?.into_inner())
    }
}

fn no_leader() -> Problem {
    Problem {
        check: "quorum".to_owned(),
        text: "This manager reaches no leader".to_owned(),
        why: "nothing can be changed, and other problems may be missing from this list".to_owned(),
        advice: "run `skep swarm doctor` here".to_owned(),
        ..Problem::default()
    }
}
