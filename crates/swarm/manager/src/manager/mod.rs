//! A manager: its member in the quorum, its servers, and the leader's parts while it leads.
//!
//! ```text
//!  bind port -> serve -> join the quorum -> follow leadership
//!                        the leader checks that a joining manager serves
//! ```
//!
//! Followers forward requests to the leader ([`skep_rpc::ForwardLayer`]). Only raft, health and the
//! watch of the store are answered by every manager.

mod config;
mod control;
mod leadership;
mod own_writes;
mod server;
mod stall;
mod trust;

use std::fmt;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use skep_async::boxed;
use skep_rpc::swarmkit::control_server::Control;
use skep_rpc::{Kek, Listener, LocalDialer, NodeFiles};
use skep_store::{
    Store,
    raft::{Health as RaftHealth, RaftNode},
    seal::DekSet,
};
use tokio::sync::watch;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

pub use self::config::{ManagerConfig, ManagerError, ManagerExit};
use crate::control::ControlServer;
use crate::leader::LeaderParts;
use crate::leader::forced::ForcedMarker;
pub use crate::leader::seed::NewCluster;
use crate::leader_part::LateStore;
use crate::metrics::{self, Counters, MetricFamily};
use crate::raft::{Health, Quorum, QuorumConfig, QuorumStart, keys};
use crate::service::{LeaderServices, LocalManager};
use control::ForwardingControl;
use leadership::Leadership;

/// The folder of raft's files in the state directory.
const RAFT_DIR: &str = "raft";

/// A running manager.
pub struct Manager {
    quorum: Quorum,
    store: Store,
    node: RaftNode,
    node_id: String,
    control: Arc<ForwardingControl>,
    dialer: LocalDialer,
    listen_addr: SocketAddr,
    files: NodeFiles,
    leads: watch::Receiver<bool>,
    counters: Arc<Counters>,
    services: LeaderServices,
    /// Stops following leadership.
    stop_leading: CancellationToken,
    /// Stops the servers.
    stop_serving: CancellationToken,
    tasks: TaskTracker,
}

impl fmt::Debug for Manager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Manager")
            .field("quorum", &self.quorum)
            .finish_non_exhaustive()
    }
}

impl Manager {
    /// Starts a manager. It serves when this returns, and may be elected soon after.
    pub async fn start(config: ManagerConfig) -> Result<Self, ManagerError> {
        let listener = Listener::bind(config.listen_addr).await.map_err(|source| {
            let addr = config.listen_addr;
            ManagerError::Listen { addr, source }
        })?;
        let listen_addr = listener.local_addr().unwrap_or(config.listen_addr);
        let files = NodeFiles::new(&config.state_dir);
        let keys = keys::load_or_create(&files, config.kek.as_ref())?;
        let forced = ForcedMarker::of(&config.state_dir);
        if config.force_new_cluster {
            forced.set().map_err(ManagerError::Forced)?;
        }
        let dialer = listener.local_dialer();
        let quorum = Quorum::new(config.identity.clone(), Health::default());
        let (late, parts) = (
            LateStore::default(),
            LeaderParts::new(config.services.clone()),
        );
        let control = ControlServer::new(late.clone(), Arc::new(quorum.clone()))
            .with_identity(config.identity.clone())
            .with_services(config.services.clone())
            .with_engines(parts.engines.clone())
            .with_logs(parts.logs.clone());
        let (stop_serving, tasks) = (CancellationToken::new(), TaskTracker::new());
        let services = server::Services {
            identity: config.identity.clone(),
            advertise_addr: config.advertise_addr.clone(),
            quorum: quorum.clone(),
            control: control.clone(),
            store: late.clone(),
            parts: parts.clone(),
        };
        tasks.spawn(boxed(server::serve(
            listener,
            services,
            stop_serving.clone(),
        )));
        let begun = quorum.begin(quorum_config(&config, keys)).await;
        let (store, node) = match begun {
            Ok(begun) => begun,
            Err(error) => {
                stop_serving.cancel();
                tasks.close();
                tasks.wait().await;
                return Err(error.into());
            }
        };
        late.set(store.clone());
        let stop_leading = CancellationToken::new();
        let node_id = config.identity.node_id().to_owned();
        let (leads_sender, leads) = watch::channel(false);
        let leadership = Leadership {
            store: store.clone(),
            node: node.clone(),
            quorum: quorum.clone(),
            identity: config.identity,
            availability: config.availability,
            new_cluster: config.new_cluster,
            forced,
            parts,
            control: control.clone(),
            plugins: config.plugins,
            known_hosts: Arc::default(),
            leads: leads_sender,
        };
        tasks.spawn(boxed(leadership.run(stop_leading.clone())));
        let counters = Arc::new(Counters::default());
        tasks.spawn(boxed(
            counters.clone().follow(store.clone(), stop_serving.clone()),
        ));
        let forwarding = ForwardingControl::new(control, quorum.clone(), counters.clone());
        let manager = Self {
            control: Arc::new(forwarding),
            counters,
            services: config.services,
            quorum,
            store,
            node,
            node_id,
            dialer,
            listen_addr,
            files,
            leads,
            stop_leading,
            stop_serving,
            tasks,
        };
        manager.spawn_services();
        Ok(manager)
    }

    fn spawn_services(&self) {
        for service in self.services.iter() {
            let (service, quorum) = (service.clone(), self.quorum.clone());
            let local = LocalManager {
                store: self.store.clone(),
                node_id: self.node_id.clone(),
                why_leaderless: Box::new(move || quorum.why_leaderless()),
            };
            let work = async move { service.run_on_manager(&local).await };
            let stop = self.stop_leading.clone();
            self.tasks
                .spawn(boxed(stop.run_until_cancelled_owned(work)));
        }
    }

    /// The control API. It forwards requests to the leader.
    pub fn control(&self) -> Arc<dyn Control> {
        self.control.clone()
    }

    /// Connects this process to all services, with this node's identity.
    pub fn local_dialer(&self) -> LocalDialer {
        self.dialer.clone()
    }

    /// The store, to read and watch.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The metrics for Prometheus.
    pub fn families(&self) -> Vec<MetricFamily> {
        let status = self.node.status().borrow().clone();
        let members = self.node.membership().borrow().clone();
        let missing = |member: &&skep_store::raft::Member| {
            self.quorum.missing_since(member.raft_id).is_some()
        };
        let raft = metrics::Raft {
            leads: status.is_leading,
            has_leader: status.leader.is_some(),
            unreachable: members.members().filter(missing).count(),
            read_only: matches!(status.health, RaftHealth::ReadOnly(_)),
            member: self.node.metrics(),
            store: self.store.metrics(),
        };
        let mut all = metrics::families(&self.store.view(), &raft, &self.counters);
        all.extend(self.services.iter().flat_map(|it| it.metrics()));
        all
    }

    pub fn node_id(&self) -> &str {
        &self.node_id
    }

    /// This manager's member in the quorum.
    pub fn quorum(&self) -> &Quorum {
        &self.quorum
    }

    /// The address in use. It has the real port if port 0 was requested.
    pub fn listen_addr(&self) -> SocketAddr {
        self.listen_addr
    }

    /// Whether the manager leads and all parts of a leader run.
    pub fn leads(&self) -> watch::Receiver<bool> {
        self.leads.clone()
    }

    /// Returns when the manager has ended by itself, with the reason: the quorum removed it, or its
    /// disk failed.
    pub async fn ended(&self) -> ManagerExit {
        let mut status = self.node.status();
        let stopped = || ManagerExit::Failed("this manager was stopped".to_owned());
        let over = |health: &RaftHealth| match health {
            RaftHealth::Running | RaftHealth::ReadOnly(_) | RaftHealth::Hanging => None,
            RaftHealth::Removed => Some(ManagerExit::Removed),
            RaftHealth::Failed(reason) => Some(ManagerExit::Failed(reason.clone())),
            RaftHealth::Stopped => Some(stopped()),
        };
        let ended = status.wait_for(|status| over(&status.health).is_some());
        let health = ended.await.map(|status| status.health.clone());
        health
            .ok()
            .and_then(|health| over(&health))
            .unwrap_or_else(stopped)
    }

    /// Encrypts the raft log with a new key. This is necessary when autolock is turned on, after the node's
    /// key file was locked with `kek`: until then the old key was readable on disk.
    pub async fn rotate_raft_key(&self, kek: Option<&Kek>) -> Result<(), keys::DekError> {
        keys::rotate(&self.files, kek, &self.node).await
    }

    /// Stops the manager: hands over leadership, then stops the leader's parts, then the servers.
    pub async fn stop(&self) {
        self.quorum.stop().await;
        self.stop_leading.cancel();
        self.stop_serving.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }

    /// Stops the manager of a node that leaves the swarm. Also asks the other managers to remove it
    /// from the quorum.
    pub async fn leave(&self) {
        self.quorum.leave().await;
        self.stop().await;
    }

    /// Removes a manager's files from a node that is no longer a manager.
    pub fn forget(state_dir: &Path) -> std::io::Result<()> {
        match std::fs::remove_dir_all(state_dir.join(RAFT_DIR)) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }
}

/// The system's error text as Go writes it: without a number, in lower case.
fn system_words(error: &std::io::Error) -> String {
    let text = error.to_string();
    let words = text.split(" (os error").next().unwrap_or_default();
    words.to_lowercase()
}

fn quorum_config(config: &ManagerConfig, keys: DekSet) -> QuorumConfig {
    let founds = config.new_cluster.is_some() || config.force_new_cluster;
    QuorumConfig {
        dir: config.state_dir.join(RAFT_DIR),
        advertise_addr: config.advertise_addr.clone(),
        keys,
        without_log: match founds {
            true => QuorumStart::Bootstrap,
            false => QuorumStart::Join(config.join_addrs.clone()),
        },
        lost_place: config.lost_place,
        force_new_cluster: config.force_new_cluster,
        spec: Default::default(),
        stop: config.stop.clone(),
    }
}

#[cfg(test)]
mod tests;
