//! Joins this manager to the quorum, and removes it when its node leaves the swarm.

use std::time::Duration;

use skep_objects::swarmkit::{JoinRequest, LeaveRequest, NodeRole, NodeSpec, RaftMember};
use skep_rpc::{
    ConnectError, Leader, LeaderLink, swarmkit::raft_membership_client::RaftMembershipClient,
};
use skep_store::raft::{Health, Member};
use tonic::{Code, Status};
use tracing::{debug, info};

use super::begin::QuorumConfig;
use super::quorum::{Quorum, RemoveError};

/// How long the leader may take to answer a joining manager. It commits the change before it does.
const JOIN_TIMEOUT: Duration = Duration::from_secs(25);
/// How long a leaving node tries to be removed from the quorum.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two tries. Meanwhile leadership may change hands.
const LEAVE_PAUSE: Duration = Duration::from_millis(100);

/// How a manager without a log starts.
#[derive(Debug, Clone)]
pub enum QuorumStart {
    Bootstrap,
    /// It asks these managers, one after the other, to join their quorum.
    Join(Vec<String>),
}

/// The leader's answer to a joining manager.
#[derive(Debug)]
pub(super) struct Admission {
    pub(super) raft_id: u64,
    pub(super) members: Vec<Member>,
}

#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The other manager is unreachable.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The other manager or the leader refuses.
    #[error("manager {addr} refused: {}", .status.message())]
    Refused {
        /// The manager that was asked.
        addr: String,
        status: Status,
    },
    /// No other manager is known.
    #[error("no other manager is known through which to join the quorum")]
    NoKnownManager,
    /// The other manager did not answer in time.
    #[error("manager {0} did not answer in time")]
    Deadline(String),
}

impl Quorum {
    /// Asks the leader to join the quorum. Any manager forwards the request.
    pub(super) async fn request_admission(
        &self,
        config: &QuorumConfig,
    ) -> Result<Admission, JoinError> {
        let QuorumStart::Join(addrs) = &config.without_log else {
            return Err(JoinError::NoKnownManager);
        };
        let mut failure = JoinError::NoKnownManager;
        for addr in addrs {
            match self.ask(addr, &config.advertise_addr).await {
                Ok(given) => return Ok(given),
                Err(error) => {
                    debug!(addr, %error, "manager did not accept the join request");
                    failure = error;
                }
            }
        }
        Err(failure)
    }

    async fn ask(&self, addr: &str, own_addr: &str) -> Result<Admission, JoinError> {
        let channel = skep_rpc::connect(addr, self.identity()).await?;
        let mut client = RaftMembershipClient::new(channel);
        let request = JoinRequest {
            addr: own_addr.to_owned(),
        };
        let answer = tokio::time::timeout(JOIN_TIMEOUT, client.join(request)).await;
        let answer = answer
            .map_err(|_| JoinError::Deadline(addr.to_owned()))?
            .map_err(|status| JoinError::Refused {
                addr: addr.to_owned(),
                status,
            })?
            .into_inner();
        let members = answer.members.into_iter().map(Member::from_message);
        Ok(Admission {
            raft_id: answer.raft_id,
            members: members.collect(),
        })
    }

    /// Refuses a node that was demoted. Its certificate may still have the manager role.
    pub(super) fn refuse_worker(&self, node_id: &str) -> Result<(), Status> {
        let view = self.store().map(|store| store.view());
        let node = view.as_ref().and_then(|view| view.node(node_id));
        let wanted = node.and_then(|node| node.spec.as_ref().map(NodeSpec::desired_role));
        if wanted == Some(NodeRole::Worker) {
            let text = format!("the desired role of node {node_id} is worker");
            return Err(Status::failed_precondition(text));
        }
        Ok(())
    }

    /// Asks the other managers to remove this one from the quorum. If they refuse or do not answer,
    /// this manager leaves all the same.
    pub async fn leave(&self) {
        let leaving = async {
            while let Some(raft_id) = self.own_raft_id() {
                match self.request_removal(raft_id).await {
                    LeaveOutcome::Done => return,
                    LeaveOutcome::Refused => {
                        info!(
                            "the quorum would lose its majority without this manager, which stays a member"
                        );
                        return;
                    }
                    LeaveOutcome::Pending => tokio::time::sleep(LEAVE_PAUSE).await,
                }
            }
        };
        // This fails if the quorum is lost.
        let _ = tokio::time::timeout(LEAVE_TIMEOUT, leaving).await;
    }

    /// This member's raft id, while it runs and there are other members.
    fn own_raft_id(&self) -> Option<u64> {
        let node = self.node()?;
        let status = node.status().borrow().clone();
        let has_others = node.membership().borrow().len() > 1;
        (status.health == Health::Running && has_others).then_some(status.raft_id)
    }

    /// Asks once to be removed.
    async fn request_removal(&self, raft_id: u64) -> LeaveOutcome {
        match self.leader(false).await {
            // The removal of a leader hands over leadership. The next leader then removes this
            // member.
            Ok(Leader::Local) => match self.remove(raft_id).await {
                Err(RemoveError::LosesQuorum) => LeaveOutcome::Refused,
                _ => LeaveOutcome::Pending,
            },
            Ok(Leader::Remote { channel, .. }) => {
                let node = Some(RaftMember {
                    raft_id,
                    ..RaftMember::default()
                });
                let mut client = RaftMembershipClient::new(channel);
                match client.leave(LeaveRequest { node }).await {
                    Ok(_) => LeaveOutcome::Done,
                    Err(status) if status.code() == Code::FailedPrecondition => {
                        LeaveOutcome::Refused
                    }
                    Err(_) => LeaveOutcome::Pending,
                }
            }
            Err(_) => LeaveOutcome::Refused,
        }
    }
}

/// The result of a request to be removed.
enum LeaveOutcome {
    Done,
    /// The quorum needs this member, or there is no leader.
    Refused,
    Pending,
}
