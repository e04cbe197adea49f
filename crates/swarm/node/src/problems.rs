//! The problems of the swarm, derived from this manager's store and the leader's view of the nodes.

use std::time::Duration;

use skep_objects::problems::Problem;
use skep_objects::skep_v1::{LoadsRequest, LoadsResponse};
use skep_objects::swarmkit::Node;
use skep_rpc::skep_v1::engines_client::EnginesClient;
use skep_store::View;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};

use crate::error::SwarmError;
use crate::{SwarmNode, info};

/// Longer than an election takes, and shorter than Prometheus waits for metrics.
const LEADER_TIMEOUT: Duration = Duration::from_secs(4);
/// A leader that was just elected may not have started its services.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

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
            self.fetch_report()
        );
        let view = manager.view().ok_or(SwarmError::ManagerNotReady)?;
        let mut of_leader = problems_in(&report);
        // Only the leader knows which managers are reachable.
        let nodes = nodes.ok().and_then(Result::ok).unwrap_or_else(|| {
            of_leader.get_or_insert_default().push(no_leader());
            view.all::<Node>().map(|node| Node::clone(node)).collect()
        });
        let of_leader = of_leader.unwrap_or_else(|| vec![no_report()]);
        let report = report.unwrap_or_default();
        let features = &self.inner.config.features.leader;
        Ok(features.problems(&view, &nodes, &report.nodes, of_leader))
    }

    /// The load of the nodes, and the problems that only the leader knows of. `None` if it does not answer.
    pub async fn leader_report(&self) -> Option<LoadsResponse> {
        self.fetch_report().await.ok()
    }

    async fn fetch_report(&self) -> Result<LoadsResponse, Code> {
        let dialer = self.local_dialer().map_err(|_| Code::Unavailable)?;
        let channel = skep_rpc::connect_local(&dialer).map_err(|_| Code::Unavailable)?;
        let mut client = EnginesClient::new(channel).max_decoding_message_size(usize::MAX);
        let attempts = async {
            match client.loads(LoadsRequest {}).await {
                Err(status) if status.code() == Code::Unavailable => {}
                answer => return answer,
            }
            sleep(RETRY_PAUSE).await;
            client.loads(LoadsRequest {}).await
        };
        let answer = timeout(LEADER_TIMEOUT, attempts).await;
        let answer = answer.map_err(|_| Code::DeadlineExceeded)?;
        let logged = |error: &Status| tracing::debug!(%error, "the leader's report cannot be read");
        let answer = answer.inspect_err(logged).map_err(|it| it.code())?;
        Ok(answer.into_inner())
    }
}

/// `None` if they are unknown. A leader that runs dockerd or an earlier release has none to report.
fn problems_in(report: &Result<LoadsResponse, Code>) -> Option<Vec<Problem>> {
    match report {
        Ok(report) if !report.problems.is_empty() => serde_json::from_str(&report.problems).ok(),
        Ok(_) | Err(Code::Unimplemented) => Some(Vec::new()),
        Err(_) => None,
    }
}

fn no_report() -> Problem {
    Problem {
        check: "reports".to_owned(),
        text: "The leader's report cannot be read".to_owned(),
        why: "problems of volumes, disks and background services may be missing".to_owned(),
        advice: "run `skep swarm doctor` on the leader".to_owned(),
        ..Problem::default()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unreadable_report_does_not_count_as_empty() {
        let of = |text: &str| {
            problems_in(&Ok(LoadsResponse {
                problems: text.to_owned(),
                ..LoadsResponse::default()
            }))
        };
        assert_eq!(of("[{}]"), Some(vec![Problem::default()]));
        assert_eq!(of("[{"), None);
        assert_eq!(problems_in(&Err(Code::DeadlineExceeded)), None);
        assert_eq!(of(""), Some(Vec::new()));
        assert_eq!(problems_in(&Err(Code::Unimplemented)), Some(Vec::new()));
    }
}
