//! Starts this manager's raft member, from its log on disk or without one, and makes sure that it
//! is in the quorum.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::Rng as _;
use skep_objects::swarmkit;
use skep_store::disk::DirDisk;
use skep_store::raft::{Membership, RaftConfig, RaftNode, Start, StartError};
use skep_store::seal::DekSet;
use skep_store::{Store, SystemClock};
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::join::{Admission, JoinError, QuorumStart};
use super::peers::PeerTransport;
use super::quorum::{Quorum, end, new_raft_id};
use super::{announce, settings};

/// How long a joining manager waits until it has caught up, before it serves. It continues to catch
/// up afterwards.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);

/// How a manager starts its raft member.
#[derive(Debug, Clone)]
pub struct QuorumConfig {
    /// The directory of the log and the snapshots: `raft` in the swarm's state directory.
    pub dir: PathBuf,
    /// `host:port` where the other managers reach this one.
    pub advertise_addr: String,
    /// The keys that encrypt the log: see [`super::keys::load_or_create`].
    pub keys: DekSet,
    /// What to do without a log. A manager with a log that names no members also asks the managers
    /// listed here: it was stopped while it joined.
    pub without_log: QuorumStart,
    /// The quorum has removed this manager, so its log is useless.
    pub lost_place: bool,
    /// Make this manager the only member.
    pub force_new_cluster: bool,
    /// From the cluster's spec, if it is known: the interval between snapshots, and the number of
    /// entries to keep behind them. Zero stands for the default.
    pub spec: swarmkit::RaftConfig,
    /// Cancels waiting for other managers.
    pub stop: CancellationToken,
}

/// Why the raft member cannot start.
#[derive(Debug, thiserror::Error)]
pub enum QuorumError {
    /// The directory is unusable.
    #[error("open {dir}: {source}")]
    Dir {
        dir: String,
        /// The cause.
        source: std::io::Error,
    },
    /// The log is unusable.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The manager cannot join the quorum.
    #[error(transparent)]
    Join(#[from] JoinError),
    #[error(
        "this host is a clone of another manager: run `docker swarm leave --force` here and join again"
    )]
    Cloned,
    /// The member has started already.
    #[error("this manager's raft has already started")]
    Begun,
    /// The manager was stopped while it started.
    #[error("this manager was stopped while it started")]
    Stopped,
}

impl Quorum {
    /// Starts the member: with the log on disk, by joining a quorum, or by creating one.
    pub async fn begin(&self, config: QuorumConfig) -> Result<(Store, RaftNode), QuorumError> {
        self.refuse_known_clone(&config)?;
        let raft_id = new_raft_id();
        let begun = match &config.without_log {
            QuorumStart::Bootstrap => Some(self.open(&config, Start::Bootstrap { raft_id }).await?),
            QuorumStart::Join(_) if exists(&config.dir)? => {
                // The log may lack the member's identity, if the manager was stopped right after
                // its start.
                let members = Vec::new();
                Some(self.open(&config, Start::Join { raft_id, members }).await?)
            }
            QuorumStart::Join(_) => None,
        };
        let (store, node, joins) = match begun {
            Some((store, node)) if is_in_quorum(&config, &node) => (store, node, false),
            begun => {
                let asked = Instant::now();
                let (store, node) = self.join_quorum(&config, begun).await?;
                debug!(duration = ?asked.elapsed(), "the quorum accepted this manager");
                (store, node, true)
            }
        };
        if self.is_clone(&config, &node).await {
            end(&node).await;
            return Err(QuorumError::Cloned);
        }
        self.set_begun(&store, &node)?;
        self.end_with_member(skep_async::spawn(announce::announce(
            self.clone(),
            config.advertise_addr,
        )));
        self.end_with_member(skep_async::spawn(settings::follow(
            store.clone(),
            node.clone(),
        )));
        if joins {
            // The user who promoted this manager relies on it from now on.
            let joined = Instant::now();
            let voting = tokio::time::timeout(CATCH_UP_TIMEOUT, has_vote(&node));
            let has_vote = config.stop.run_until_cancelled(voting).await;
            if has_vote.is_some_and(|in_time| in_time.is_ok()) {
                debug!(duration = ?joined.elapsed(), "this manager has caught up with the quorum");
            }
        }
        Ok((store, node))
    }

    /// Joins the quorum. The log on disk is kept if the quorum still has its member, and replaced
    /// otherwise.
    async fn join_quorum(
        &self,
        config: &QuorumConfig,
        begun: Option<(Store, RaftNode)>,
    ) -> Result<(Store, RaftNode), QuorumError> {
        let given = config
            .stop
            .run_until_cancelled(self.request_admission(config));
        let given = match given.await {
            Some(given) => given.map_err(QuorumError::from),
            None => Err(QuorumError::Stopped),
        };
        if let Some((_, node)) = begun {
            let own_id = node.status().borrow().raft_id;
            end(&node).await;
            // The old log is removed only after the quorum has accepted a new member.
            if given.as_ref().is_ok_and(|given| given.raft_id != own_id) {
                std::fs::remove_dir_all(&config.dir).map_err(in_dir(&config.dir))?;
            }
        }
        let Admission { raft_id, members } = given?;
        self.open(config, Start::Join { raft_id, members }).await
    }

    /// Opens the log, or creates one as `start` says.
    async fn open(
        &self,
        config: &QuorumConfig,
        start: Start,
    ) -> Result<(Store, RaftNode), QuorumError> {
        let disk = DirDisk::open(&config.dir).map_err(in_dir(&config.dir))?;
        match &start {
            Start::Bootstrap { raft_id } => self.peers().prepare(*raft_id, &[]),
            Start::Join { raft_id, members } => self.peers().prepare(*raft_id, members),
        }
        let node_id = self.identity().node_id().to_owned();
        let (addr, keys) = (config.advertise_addr.clone(), config.keys.clone());
        let mut raft = RaftConfig::new(start, node_id, addr, keys, rand::rng().next_u64());
        raft.force_new_cluster = config.force_new_cluster;
        if config.spec.snapshot_interval > 0 {
            raft.snapshot_interval = config.spec.snapshot_interval;
        }
        if config.spec.log_entries_for_slow_followers > 0 {
            raft.keep_entries = config.spec.log_entries_for_slow_followers;
        }
        let transport = Arc::new(PeerTransport(self.peers().clone()));
        let started = skep_async::spawn_blocking(move || {
            RaftNode::start(raft, transport, Arc::new(disk), Arc::new(SystemClock))
        });
        let (store, node) = started.await.map_err(|_| QuorumError::Begun)??;
        let own_id = node.status().borrow().raft_id;
        self.peers().set_own_id(own_id);
        Ok((store, node))
    }
}

/// Whether the directory has the log of a member.
fn exists(dir: &Path) -> Result<bool, QuorumError> {
    let disk = DirDisk::open(dir).map_err(in_dir(dir))?;
    RaftNode::exists(&disk).map_err(in_dir(dir))
}

fn in_dir(dir: &Path) -> impl FnOnce(std::io::Error) -> QuorumError {
    let dir = dir.display().to_string();
    move |source| QuorumError::Dir { dir, source }
}

/// Whether the log's member is in the quorum. It is not if the others removed it, or if it was
/// stopped before it heard of them and so does not know their addresses.
fn is_in_quorum(config: &QuorumConfig, node: &RaftNode) -> bool {
    !config.lost_place && !node.membership().borrow().is_empty()
}

/// Waits until the member has caught up and votes, or has ended.
async fn has_vote(node: &RaftNode) {
    let own_id = node.status().borrow().raft_id;
    let mut membership = node.membership();
    let votes = |members: &Membership| members.get(own_id).is_some() && !members.is_learner(own_id);
    // An error means that the member has ended. Others handle that.
    let _ = membership.wait_for(votes).await;
}
