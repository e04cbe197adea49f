//! The handle to this manager's member in the quorum.

mod admission;
mod clones;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rand::Rng;
use skep_rpc::skep_v1::quorum_server::QuorumServer;
use skep_rpc::swarmkit::health_server::HealthServer;
use skep_rpc::swarmkit::raft_membership_server::RaftMembershipServer;
use skep_rpc::swarmkit::raft_server::RaftServer;
use skep_rpc::{Caller, NodeIdentity};
use skep_store::Store;
use skep_store::raft::{ConfError, RaftNode};
use tokio::task::{AbortHandle, JoinHandle};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::transport::Channel;
use tracing::warn;

use super::begin::QuorumError;
use super::health::Health;
use super::membership::MembershipService;
use super::peers::Peers;
use super::service::RaftService;
use crate::control::members::Members as _;

/// How long the handover of leadership may take before a stop.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the member may take to end. A disk that hangs could block it for ever.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a member cannot be removed.
#[derive(Debug, thiserror::Error)]
pub enum RemoveError {
    /// Too few responding members would be left.
    #[error("can't remove member from the raft: this would result in a loss of quorum")]
    LosesQuorum,
    /// Raft refuses the change.
    #[error(transparent)]
    Conf(#[from] ConfError),
    /// The raft member has not started.
    #[error("this manager's raft has not started")]
    NotBegun,
}

impl From<RemoveError> for Status {
    fn from(error: RemoveError) -> Self {
        let text = error.to_string();
        match error {
            RemoveError::LosesQuorum => Status::failed_precondition(text),
            RemoveError::Conf(error) => Status::new(skep_rpc::code_of(error.kind()), text),
            RemoveError::NotBegun => Status::unavailable(text),
        }
    }
}

/// The handle to this manager's member. Clones share it.
#[derive(Debug, Clone)]
pub struct Quorum {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    identity: NodeIdentity,
    peers: Arc<Peers>,
    health: Health,
    begun: OnceLock<(Store, RaftNode)>,
    /// Held while a manager joins, so that two requests of one node do not create two members.
    admission: tokio::sync::Mutex<()>,
    leader_channel: Mutex<Option<(u64, String, Channel)>>,
    /// Since when the requests that needed a leader have found none.
    leaderless_since: Mutex<Option<tokio::time::Instant>>,
    /// Tasks that end with the member.
    tasks: Mutex<Vec<AbortHandle>>,
    /// Ends the streams of messages from the other members.
    stopping: CancellationToken,
}

impl Quorum {
    /// Creates the handle. Its services work at once, and must be served before [`Quorum::begin`]
    /// joins a quorum. Its tasks run on the current tokio runtime.
    pub fn new(identity: NodeIdentity, health: Health) -> Self {
        health.set_serving("Raft", true);
        let inner = Inner {
            peers: Peers::new(identity.clone()),
            identity,
            health,
            begun: OnceLock::new(),
            admission: tokio::sync::Mutex::new(()),
            leader_channel: Mutex::new(None),
            leaderless_since: Mutex::default(),
            tasks: Mutex::default(),
            stopping: CancellationToken::new(),
        };
        Quorum {
            inner: Arc::new(inner),
        }
    }

    /// The service for raft's messages.
    pub fn raft_service(&self) -> RaftServer<impl skep_rpc::swarmkit::raft_server::Raft + use<>> {
        // Messages with a piece of a snapshot exceed tonic's default limit.
        RaftServer::new(RaftService(self.clone())).max_decoding_message_size(8 << 20)
    }

    /// The service for streams of raft's messages from other skep managers.
    pub fn stream_service(
        &self,
    ) -> QuorumServer<impl skep_rpc::skep_v1::quorum_server::Quorum + use<>> {
        QuorumServer::new(RaftService(self.clone())).max_decoding_message_size(8 << 20)
    }

    /// The service for requests to join and leave.
    pub fn membership_service(
        &self,
    ) -> RaftMembershipServer<impl skep_rpc::swarmkit::raft_membership_server::RaftMembership + use<>>
    {
        RaftMembershipServer::new(MembershipService(self.clone()))
    }

    pub fn health_service(&self) -> HealthServer<Health> {
        HealthServer::new(self.inner.health.clone())
    }

    /// The raft member, once it has started.
    pub fn node(&self) -> Option<&RaftNode> {
        self.inner.begun.get().map(|(_, node)| node)
    }

    /// The store, once the member has started.
    pub fn store(&self) -> Option<&Store> {
        self.inner.begun.get().map(|(store, _)| store)
    }

    /// Removes a member, unless the quorum would be lost. A leader that removes itself hands over
    /// leadership, and the next leader then removes it.
    pub async fn remove(&self, raft_id: u64) -> Result<(), RemoveError> {
        let node = self.node().ok_or(RemoveError::NotBegun)?;
        if !self.can_remove(raft_id) {
            return Err(RemoveError::LosesQuorum);
        }
        if node.status().borrow().raft_id == raft_id {
            node.transfer_leadership(None).await?;
            return Err(ConfError::NotLeader.into());
        }
        Ok(node.remove_member(raft_id).await?)
    }

    /// Stops the member. If it leads, it hands over leadership first.
    pub async fn stop(&self) {
        self.inner.health.set_serving("Raft", false);
        if let Some(node) = self.node() {
            let status = node.status().borrow().clone();
            if status.is_leading && node.membership().borrow().len() > 1 {
                let handover = node.transfer_leadership(None);
                // If there is no successor, the others elect one when they miss this member.
                let _ = tokio::time::timeout(HANDOVER_TIMEOUT, handover).await;
            }
            end(node).await;
        }
        let tasks = &self.inner.tasks;
        for task in tasks.lock().drain(..) {
            task.abort();
        }
        self.inner.stopping.cancel();
        self.inner.peers.stop();
    }

    /// Sets the running member and its store.
    pub(super) fn set_begun(&self, store: &Store, node: &RaftNode) -> Result<(), QuorumError> {
        self.inner.peers.attach(node.clone());
        let begun = self.inner.begun.set((store.clone(), node.clone()));
        begun.map_err(|_| QuorumError::Begun)
    }

    /// Ends this task when the member ends.
    pub(super) fn end_with_member(&self, task: JoinHandle<()>) {
        let tasks = &self.inner.tasks;
        tasks.lock().push(task.abort_handle());
    }

    pub(super) fn peers(&self) -> &Arc<Peers> {
        &self.inner.peers
    }

    pub(super) fn stopping(&self) -> CancellationToken {
        self.inner.stopping.clone()
    }

    pub(super) fn identity(&self) -> &NodeIdentity {
        &self.inner.identity
    }

    pub(super) fn kept_channel(&self) -> MutexGuard<'_, Option<(u64, String, Channel)>> {
        self.inner.leader_channel.lock()
    }

    pub(crate) fn leaderless_for(&self) -> Option<Duration> {
        self.inner.leaderless_since.lock().map(|it| it.elapsed())
    }

    pub(super) fn set_leaderless(&self, is: bool) {
        let mut since = self.inner.leaderless_since.lock();
        *since = is.then(|| since.unwrap_or_else(tokio::time::Instant::now));
    }

    /// Records the address that a member sends from. If the member does not accept messages at its
    /// known address, and sends from another, messages go there.
    pub(super) fn note_sender(&self, raft_id: u64, caller: &Caller) {
        let Some(node) = self
            .node()
            .filter(|_| self.missing_since(raft_id).is_some())
        else {
            return;
        };
        let membership = node.membership();
        let membership = membership.borrow();
        let Some(member) = membership.get(raft_id) else {
            return;
        };
        let seen = caller
            .remote_addr
            .as_deref()
            .and_then(|a| a.rsplit_once(':'));
        let (Some((seen, _)), Some((known, port))) = (seen, member.addr.rsplit_once(':')) else {
            return;
        };
        if member.node_id == caller.node_id && seen != known {
            self.inner
                .peers
                .redirect(raft_id, &format!("{seen}:{port}"));
        }
    }

    /// Since when a member has accepted no message of this one. None if it accepted the last.
    pub(crate) fn missing_since(&self, raft_id: u64) -> Option<std::time::SystemTime> {
        self.inner.peers.unreachable_members.since(raft_id)
    }

    pub(super) fn forget_leader_channel(&self) {
        *self.kept_channel() = None;
    }
}

/// Stops a member. Does not wait longer than the limit for its disk.
pub(super) async fn end(node: &RaftNode) {
    if tokio::time::timeout(STOP_TIMEOUT, node.stop())
        .await
        .is_err()
    {
        warn!("stopping raft timed out: the disk is not responding");
    }
}

/// A random number from 1 to 2^63.
pub(super) fn new_raft_id() -> u64 {
    (rand::rng().next_u64() >> 1) + 1
}
