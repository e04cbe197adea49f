//! Finds the leader and the connection to it, for requests that only the leader can answer.

use std::time::Duration;

use skep_rpc::{Leader, LeaderLink};
use skep_store::CommitError;
use skep_store::raft::{Health, RaftNode, RaftStatus};
use tonic::Status;
use tonic::transport::Channel;

use super::Quorum;
use super::unreachable_members::{KnownManager, diagnosis};

/// How long a request waits for a leader. An election takes less.
const LEADER_WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout after an earlier request has timed out. The quorum is lost, and users should get the error
/// quickly.
const REPEATED_WAIT_TIMEOUT: Duration = Duration::from_millis(200);
/// How long to wait for answers of a leader that was deposed.
const LAST_ANSWERS_TIMEOUT: Duration = Duration::from_secs(1);

#[skep_async_trait::async_trait]
impl LeaderLink for Quorum {
    async fn leader(&self, failed: bool) -> Result<Leader, Status> {
        if failed {
            self.forget_leader_channel();
        }
        let node = self
            .node()
            .ok_or_else(|| no_leader("this manager is still starting"))?;
        if node.is_leading() {
            self.set_leaderless(false);
            return Ok(Leader::Local);
        }
        let timeout = if self.leaderless_for().is_some() {
            REPEATED_WAIT_TIMEOUT
        } else {
            LEADER_WAIT_TIMEOUT
        };
        let found = tokio::time::timeout(timeout, self.find_leader(node)).await;
        self.set_leaderless(found.is_err());
        match found {
            Ok(Some(LeaderLocation::ThisManager)) => Ok(Leader::Local),
            Ok(Some(LeaderLocation::OtherManager(raft_id, addr))) => {
                let channel = self.leader_channel(raft_id, &addr)?;
                Ok(Leader::Remote { raft_id, channel })
            }
            Ok(Some(LeaderLocation::Unknown(why))) => Err(no_leader(&why)),
            Ok(None) => Err(no_leader("this manager is stopped")),
            Err(_) => Err(no_leader(&self.diagnosis(node))),
        }
    }

    async fn deposed(&self, raft_id: u64) {
        let Some(node) = self.node() else { return };
        let mut status = node.status();
        let changed = status.wait_for(|status| status.leader != Some(raft_id));
        // The leader also counts as deposed when this member ends.
        let _ = changed.await;
        tokio::time::sleep(LAST_ANSWERS_TIMEOUT).await;
    }
}

/// Where the leader is, as far as this manager knows.
enum LeaderLocation {
    ThisManager,
    OtherManager(u64, String),
    /// There is no known leader, for this reason.
    Unknown(String),
}

impl Quorum {
    /// Waits until the leader and its address are known. Returns none if the member has ended.
    async fn find_leader(&self, node: &RaftNode) -> Option<LeaderLocation> {
        let (mut status, mut membership) = (node.status(), node.membership());
        loop {
            let now = status.borrow_and_update().clone();
            membership.mark_unchanged();
            if now.is_leading {
                return Some(LeaderLocation::ThisManager);
            }
            if let Some((raft_id, addr)) = self.remote_leader(&now) {
                return Some(LeaderLocation::OtherManager(raft_id, addr));
            }
            if let Some(why) = disk_problem_of(&now.health) {
                return Some(LeaderLocation::Unknown(why));
            }
            tokio::select! {
                changed = status.changed() => changed.ok()?,
                changed = membership.changed() => changed.ok()?,
            }
        }
    }

    /// Why this manager cannot write although it can read. The cause is its disk.
    pub fn disk_problem(&self) -> Option<String> {
        disk_problem_of(&self.node()?.status().borrow().health)
    }

    /// The raft id and address of the leader, if it is another manager.
    pub(super) fn remote_leader(&self, status: &RaftStatus) -> Option<(u64, String)> {
        let leader = status.leader.filter(|leader| *leader != status.raft_id)?;
        let node = self.node()?;
        let addr = node.membership().borrow().get(leader)?.addr.clone();
        Some((leader, addr))
    }

    fn leader_channel(&self, raft_id: u64, addr: &str) -> Result<Channel, Status> {
        let mut kept = self.kept_channel();
        if let Some((id, at, channel)) = &*kept
            && *id == raft_id
            && at == addr
        {
            return Ok(channel.clone());
        }
        let channel = skep_rpc::connect_lazy(addr, self.identity())
            .map_err(|error| Status::unavailable(error.to_string()))?;
        *kept = Some((raft_id, addr.to_owned(), channel.clone()));
        Ok(channel)
    }
}

impl Quorum {
    /// Why this manager has no leader now. None if it has one.
    pub(crate) fn why_leaderless(&self) -> Option<String> {
        let node = self.node()?;
        let status = node.status().borrow().clone();
        if status.is_leading || self.remote_leader(&status).is_some() {
            return None;
        }
        Some(self.disk_problem().unwrap_or_else(|| self.diagnosis(node)))
    }

    /// The message for a user while there is no leader.
    fn diagnosis(&self, node: &RaftNode) -> String {
        let own = node.status().borrow().raft_id;
        let membership = node.membership().borrow().clone();
        let view = self.store().map(|store| store.view());
        let name = |node_id: &str| {
            let node = view.as_ref()?.node(node_id)?;
            let description = node.description.as_ref()?;
            Some(description.hostname.clone()).filter(|name| !name.is_empty())
        };
        let managers: Vec<KnownManager> = membership
            .members()
            .map(|member| KnownManager {
                name: name(&member.node_id).unwrap_or_else(|| member.node_id.clone()),
                addr: member.addr.clone(),
                missing_since: self.missing_since(member.raft_id),
            })
            .collect();
        let addr = membership.get(own).map(|member| member.addr.clone());
        diagnosis(&managers, &addr.unwrap_or_default())
    }
}

/// The effect of a disk that is full or hangs.
fn disk_problem_of(health: &Health) -> Option<String> {
    match health {
        Health::ReadOnly(why) => Some(CommitError::ReadOnly(why.clone()).to_string()),
        Health::Hanging => Some(CommitError::Hanging.to_string()),
        Health::Running | Health::Removed | Health::Failed(_) | Health::Stopped => None,
    }
}

fn no_leader(why: &str) -> Status {
    Status::unavailable(why)
}
