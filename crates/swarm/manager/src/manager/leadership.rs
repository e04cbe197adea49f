//! Follows leadership: starts the leader's parts when this manager is elected, and stops them when
//! it is deposed.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use skep_objects::swarmkit::{Peer, WeightedPeer, node_spec::Availability};
use skep_plugin::Plugins;
use skep_rpc::NodeIdentity;
use skep_store::{
    Store,
    raft::{Health, Membership, RaftNode},
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, info};

use crate::{
    control::ControlServer,
    data_location::takeover,
    dispatcher::known_hosts::KnownHosts,
    leader::{
        Leader, LeaderParts, MembershipControl,
        forced::{ForcedMarker, distrust_state},
        seed::{Founder, NewCluster, seed},
    },
    raft::Quorum,
};

/// The weight of every manager in the list for agents.
const MANAGER_WEIGHT: i64 = 10;
/// Pause before the first objects are written again after a failure.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

#[skep_async_trait::async_trait]
impl MembershipControl for Quorum {
    async fn remove(&self, raft_id: u64) -> Result<(), String> {
        Quorum::remove(self, raft_id)
            .await
            .map_err(|error| error.to_string())
    }

    fn changes(&self) -> watch::Receiver<Membership> {
        let none = || watch::Sender::default().subscribe();
        self.node().map_or_else(none, RaftNode::membership)
    }
}

/// What a manager needs to lead.
pub struct Leadership {
    pub store: Store,
    pub node: RaftNode,
    pub quorum: Quorum,
    pub identity: NodeIdentity,
    pub availability: Availability,
    pub new_cluster: Option<NewCluster>,
    pub forced: ForcedMarker,
    pub parts: LeaderParts,
    pub control: ControlServer,
    pub plugins: Plugins,
    pub known_hosts: Arc<KnownHosts>,
    pub leads: watch::Sender<bool>,
}

impl Leadership {
    /// Runs until `stop` is cancelled.
    pub async fn run(self, stop: CancellationToken) {
        let probes = stop.run_until_cancelled(self.known_hosts.follow(
            &self.store,
            self.identity.node_id(),
            self.identity.dialer(),
        ));
        tokio::select! {
            _ = futures::future::join(self.follow_elections(stop.clone()), probes) => {}
            () = super::stall::watch(&self.store, &self.node) => {}
        }
    }

    async fn follow_elections(&self, stop: CancellationToken) {
        let mut status = self.node.status();
        loop {
            let mut followed = false;
            let elected = status.wait_for(|status| {
                followed |= status.leader.is_some_and(|leader| leader != status.raft_id);
                status.is_leading
            });
            let term = tokio::select! {
                () = stop.cancelled() => return,
                elected = elected => match elected {
                    Ok(status) => status.term,
                    Err(_) => return,
                },
            };
            info!(term, "this manager is the leader");
            let deposed = stop.child_token();
            let watcher = until_deposed(self.node.status(), term, deposed.clone());
            let lead = self.lead(&deposed, followed);
            let (reason, ()) = tokio::join!(watcher, lead);
            info!(term, reason, "this manager is no longer the leader");
        }
    }

    /// Leads until deposed. `followed` says whether another manager led before.
    async fn lead(&self, deposed: &CancellationToken, followed: bool) {
        let elected = Instant::now();
        if !self.seed(deposed).await {
            return;
        }
        let managers = watch::Sender::new(peers(&self.node.membership().borrow()));
        let leader = Leader::start(
            &self.store,
            &self.identity,
            Arc::new(self.quorum.clone()),
            managers.subscribe(),
            followed.then(|| self.known_hosts.clone()),
            self.parts.clone(),
            self.plugins.clone(),
        );
        leader.spawn_services(&self.store, Arc::new(self.control.clone()));
        self.leads.send_replace(true);
        debug!(duration = ?elected.elapsed(), "leader components started");
        let mut membership = self.node.membership();
        loop {
            tokio::select! {
                () = deposed.cancelled() => break,
                changed = membership.changed() => {
                    if changed.is_err() {
                        break;
                    }
                    let peers = peers(&membership.borrow_and_update());
                    managers.send_if_modified(|known| {
                        let differs = *known != peers;
                        *known = peers;
                        differs
                    });
                }
            }
        }
        self.leads.send_replace(false);
        leader.stop().await;
    }

    /// Writes the objects that must exist. Returns false if leadership was lost before.
    async fn seed(&self, deposed: &CancellationToken) -> bool {
        let credentials = self.identity.current();
        let founder = Founder {
            node_id: self.identity.node_id(),
            cluster_id: self.identity.cluster_id(),
            certificate: credentials.certificate().pem(),
            availability: self.availability,
        };
        let restoration = self
            .new_cluster
            .as_ref()
            .and_then(|new| new.restore.as_ref());
        if let Some(restoration) = restoration.filter(|_| self.store.view().the_cluster().is_none())
        {
            let written = tokio::select! {
                () = deposed.cancelled() => return false,
                written = restoration.write(&self.store) => written,
            };
            // What was written lacks the cluster object, so it is never mistaken for a complete swarm.
            if let Err(error) = written {
                error!(%error, "restoring the swarm from the backup failed");
                return false;
            }
        }
        loop {
            let seeded = async {
                if self.forced.is_set() {
                    distrust_state(&self.store, self.identity.node_id()).await?;
                    self.forced.clear();
                }
                self.store
                    .update(|tx| seed(tx, &founder, self.new_cluster.as_ref()))
                    .await?;
                let status = self.node.status().borrow().clone();
                takeover::begin_term(&self.store, status.term, status.previous_term).await
            };
            let error = tokio::select! {
                () = deposed.cancelled() => return false,
                seeded = seeded => match seeded {
                    Ok(()) => return true,
                    Err(error) => error,
                },
            };
            error!(%error, "storing the new swarm failed, trying again");
            tokio::select! {
                () = deposed.cancelled() => return false,
                () = tokio::time::sleep(RETRY_PAUSE) => {}
            }
        }
    }
}

/// Cancels `deposed` when the member no longer leads this term. Returns the reason, for the log.
async fn until_deposed(
    mut status: watch::Receiver<skep_store::raft::RaftStatus>,
    term: u64,
    deposed: CancellationToken,
) -> &'static str {
    let over = status.wait_for(|status| !status.is_leading || status.term != term);
    let reason = match deposed.run_until_cancelled(over).await {
        None | Some(Err(_)) => "it is stopping",
        Some(Ok(status)) => match status.health {
            Health::Running if status.term == term => {
                "no majority of the managers has answered in time"
            }
            Health::Running => "an election or a handover has begun",
            Health::Stopped => "it is stopping",
            Health::Removed => "it was removed from the quorum",
            Health::ReadOnly(_) | Health::Hanging | Health::Failed(_) => {
                "its disk is full, hangs or has failed"
            }
        },
    };
    deposed.cancel();
    reason
}

fn peers(membership: &Membership) -> Vec<WeightedPeer> {
    let peer = |member: &skep_store::raft::Member| WeightedPeer {
        peer: Some(Peer {
            node_id: member.node_id.clone(),
            addr: member.addr.clone(),
        }),
        weight: MANAGER_WEIGHT,
    };
    membership.members().map(peer).collect()
}
