//! Runs a manager in this node while the node's certificate has the role of a manager.
//!
//! The role may change at any time, also while a manager starts or stops. So the supervisor relies on
//! no earlier request: the certificate says whether to run a manager, and the quorum says whether this
//! one belongs to it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use skep_manager::{ManagerConfig, ManagerError, ManagerExit, NewCluster};
use skep_objects::swarmkit::NodeRole;
use skep_plugin::Plugins;
use skep_rpc::{
    Backoff, FilesError, Kek, KeyHeaders, LocalDialer, NodeFiles, NodeIdentity, Remotes,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::SwarmConfig;
use super::manager::RunningManager;
use super::state::Settings;

/// How long a manager that was removed from the quorum waits for a worker's certificate before it joins
/// the quorum again. Usually it was demoted.
const ROLE_CHANGE_TIMEOUT: Duration = Duration::from_secs(2);

/// The manager of this process, while there is one.
pub(super) type CurrentManager = Option<Arc<dyn RunningManager>>;

/// Starts and stops managers.
pub(super) struct Supervisor {
    pub(super) config: Arc<SwarmConfig>,
    pub(super) settings: Settings,
    pub(super) identity: NodeIdentity,
    pub(super) remotes: Remotes,
    pub(super) kek: watch::Sender<Option<Kek>>,
    pub(super) local: watch::Sender<Option<LocalDialer>>,
    pub(super) current: watch::Sender<CurrentManager>,
    pub(super) error: watch::Sender<Option<Arc<ManagerError>>>,
    pub(super) stop: CancellationToken,
    /// With `stop`: the node leaves the swarm.
    pub(super) leaves: Arc<AtomicBool>,
}

/// Options for the first manager that this process starts.
#[derive(Clone, Default)]
pub(super) struct FirstManagerOptions {
    pub(super) new_cluster: Option<NewCluster>,
    pub(super) force_new_cluster: bool,
    pub(super) join_addr: Option<String>,
    pub(super) availability: i32,
}

impl Supervisor {
    /// Runs until `stop`; fails only if a swarm cannot be created.
    pub(super) async fn run(self, mut first: FirstManagerOptions) -> Result<(), ManagerError> {
        let mut backoff = Backoff::doubling(Duration::from_millis(200), Duration::from_secs(8));
        // The quorum removed this node, so its log is useless.
        let mut lost_place = false;
        while self.until_manager().await {
            let config = self.manager_config(&first, lost_place);
            let is_founding = config.new_cluster.is_some() || config.force_new_cluster;
            match self.config.managers.start(config).await {
                Ok(manager) => {
                    backoff.reset();
                    first = FirstManagerOptions::default();
                    lost_place = self.oversee(manager).await;
                }
                Err(_) if self.stop.is_cancelled() => break,
                Err(error) if is_founding => return Err(error),
                Err(error) => {
                    warn!(%error, "starting the manager failed, retrying");
                    self.error.send_replace(Some(Arc::new(error)));
                }
            }
            let pause = backoff.next_delay();
            // The pause ends early when the role changes or the node stops.
            let _ = tokio::time::timeout(pause, self.until_role(NodeRole::Worker)).await;
        }
        Ok(())
    }

    /// Waits until this node is to be a manager; false if it ends before.
    async fn until_manager(&self) -> bool {
        if self.identity.role() == NodeRole::Worker {
            info!("node runs as a worker");
            self.error.send_replace(None);
            let state_dir = self.config.state_dir.clone();
            self.config.managers.forget(state_dir).await;
            if let Err(error) = self.forget_keys() {
                warn!(%error, "removing the keys of the former manager's log from disk failed");
            }
        }
        self.until_role(NodeRole::Manager).await
    }

    /// Removes the keys of a deleted log. They are encrypted with an unlock key that may have changed
    /// when this node becomes a manager again.
    fn forget_keys(&self) -> Result<(), FilesError> {
        self.kek.send_replace(None);
        let files = NodeFiles::new(&self.config.state_dir);
        let none = KeyHeaders::default();
        match files.headers()? {
            Some(headers) if headers != none => files.set_headers(&none, None),
            _ => Ok(()),
        }
    }

    /// Waits for a manager's end and returns whether the quorum removed it.
    async fn oversee(&self, manager: Arc<dyn RunningManager>) -> bool {
        self.error.send_replace(None);
        info!("node runs as a manager");
        self.local.send_replace(Some(manager.local_dialer()));
        self.current.send_replace(Some(Arc::clone(&manager)));
        let ended = tokio::select! {
            ended = manager.ended() => Some(ended),
            _ = self.until_role(NodeRole::Worker) => None,
        };
        self.local.send_replace(None);
        self.current.send_replace(None);
        if self.leaves.load(Ordering::Relaxed) {
            manager.leave().await;
        } else {
            manager.stop().await;
        }
        match ended {
            None => false,
            Some(ManagerExit::Removed) => {
                info!("this manager was removed from the quorum");
                let _ =
                    tokio::time::timeout(ROLE_CHANGE_TIMEOUT, self.until_role(NodeRole::Worker))
                        .await;
                true
            }
            Some(ManagerExit::Failed(reason)) => {
                warn!(%reason, "manager failed, restarting");
                false
            }
        }
    }

    fn manager_config(&self, first: &FirstManagerOptions, lost_place: bool) -> ManagerConfig {
        let is_founding = first.new_cluster.is_some() || first.force_new_cluster;
        ManagerConfig {
            services: self.config.features.leader.clone(),
            state_dir: self.config.state_dir.clone(),
            identity: self.identity.clone(),
            listen_addr: self.settings.listen_addr,
            advertise_addr: self.settings.advertise_addr.to_string(),
            join_addrs: if is_founding {
                Vec::new()
            } else {
                self.other_managers(first)
            },
            lost_place,
            force_new_cluster: first.force_new_cluster,
            kek: self.kek.borrow().clone(),
            new_cluster: first.new_cluster.clone(),
            availability: first.availability.try_into().unwrap_or_default(),
            plugins: Plugins::default(),
            stop: self.stop.clone(),
        }
    }

    /// The other managers known, in the order in which to ask them.
    fn other_managers(&self, first: &FirstManagerOptions) -> Vec<String> {
        let own = self.settings.advertise_addr.to_string();
        let drawn = self.remotes.pick(&[&own]).map(|peer| peer.addr);
        let known = self.remotes.peers().into_iter().map(|peer| peer.addr);
        let mut others: Vec<String> = Vec::new();
        for addr in first
            .join_addr
            .clone()
            .into_iter()
            .chain(drawn)
            .chain(known)
        {
            if addr != own && !others.contains(&addr) {
                others.push(addr);
            }
        }
        others
    }

    /// False if the node ends before it has the role.
    async fn until_role(&self, role: NodeRole) -> bool {
        let mut credentials = self.identity.watch();
        let has_role = credentials.wait_for(|c| c.certificate().role() == role);
        tokio::select! {
            biased;
            () = self.stop.cancelled() => false,
            found = has_role => found.is_ok(),
        }
    }
}
