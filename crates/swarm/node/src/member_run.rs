//! Runs a node's membership: its certificate with the renewal, its agent and its manager.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use skep_agent::{Agent, AgentConfig};
use skep_engine::SwarmInfo;
use skep_manager::ManagerError;
use skep_objects::swarmkit::{NodeRole, Peer};
use skep_rpc::{Credentials, IssuedCertificate, Kek, KeyHeaders, NodeFiles, NodeIdentity, Remotes};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::SwarmConfig;
use crate::error::SwarmError;
use crate::member_state::{MemberStatus, MembershipStart};
use crate::probe::NodeProber;
use crate::renew::Renewer;
use crate::state::{Settings, StateDir};
use crate::supervise::{CurrentManager, FirstManagerOptions, Supervisor};

/// What a member needs while it runs.
pub(super) struct MemberRun {
    pub(super) config: Arc<SwarmConfig>,
    pub(super) settings: Settings,
    pub(super) files: NodeFiles,
    pub(super) dir: StateDir,
    pub(super) status: watch::Sender<MemberStatus>,
    pub(super) manager: watch::Sender<CurrentManager>,
    pub(super) stop: CancellationToken,
    pub(super) leaves: Arc<AtomicBool>,
}

impl MemberRun {
    pub(super) async fn run(self, entry: MembershipStart) {
        let stop = self.stop.clone();
        let status = self.status.clone();
        let entered = tokio::select! {
            entered = self.enter(entry) => entered,
            () = stop.cancelled() => return,
        };
        let ended = match entered {
            Ok((credentials, kek, first, run)) => run.take_part(credentials, kek, first).await,
            Err(error) => Err(error),
        };
        if let Err(error) = ended {
            warn!(%error, "this node is no longer active in the swarm");
            status.send_modify(|s| {
                s.is_active = false;
                s.error = Some(error.to_string());
                s.failure = Some(Arc::new(error));
            });
        }
    }

    /// Requests a certificate, or uses the existing one.
    async fn enter(
        mut self,
        entry: MembershipStart,
    ) -> Result<(Credentials, Option<Kek>, FirstManagerOptions, Self), SwarmError> {
        match entry {
            MembershipStart::Resume(credentials, kek, first) => {
                Ok((*credentials, kek, first, self))
            }
            MembershipStart::CreateSwarm(credentials, first) => {
                self.dir.save_settings(&self.settings)?;
                self.files.save_roots(credentials.roots())?;
                self.files
                    .save(credentials.key(), credentials.certificate(), None)?;
                Ok((*credentials, None, first, self))
            }
            MembershipStart::Join { waits } => {
                let joining = self.settings.joining.clone();
                let joining = joining.ok_or_else(|| SwarmError::Invalid("no join".to_owned()))?;
                self.dir.save_settings(&self.settings)?;
                let (addr, issued) = self.request_certificate(&joining, waits).await?;
                let IssuedCertificate {
                    credentials,
                    kek,
                    kek_version,
                } = issued;
                self.files.save_roots(credentials.roots())?;
                self.files
                    .save(credentials.key(), credentials.certificate(), kek.as_ref())?;
                let headers = KeyHeaders {
                    kek_version,
                    ..Default::default()
                };
                self.files.set_headers(&headers, kek.as_ref())?;
                self.settings.joining = None;
                self.settings.manager_join_addr = Some(addr.clone());
                self.dir.save_settings(&self.settings)?;
                let peer = Peer {
                    node_id: String::new(),
                    addr: addr.clone(),
                };
                self.dir.save_peers(&[peer])?;
                let first = FirstManagerOptions {
                    join_addr: Some(addr),
                    availability: joining.availability,
                    ..Default::default()
                };
                Ok((credentials, kek, first, self))
            }
        }
    }

    /// Everything that a member does, until it is asked to stop.
    async fn take_part(
        self,
        credentials: Credentials,
        kek: Option<Kek>,
        first: FirstManagerOptions,
    ) -> Result<(), SwarmError> {
        let identity = NodeIdentity::new(credentials);
        info!(
            node.id = identity.node_id(),
            role = identity.role().as_str_name(),
            "node starts in its swarm"
        );
        let remotes =
            Remotes::new(self.dir.peers()?).with_translated(self.settings.translated_manager);
        self.status.send_modify(|s| {
            s.identity = Some(identity.clone());
            s.remotes = remotes.peers();
        });
        self.config
            .host
            .set_swarm(Some(self.swarm_info(&identity, 0)))
            .await?;
        let (local, local_receiver) = watch::channel(None);
        let agent = Agent::spawn(AgentConfig {
            state_dir: self.config.state_dir.clone(),
            identity: identity.clone(),
            remotes: remotes.clone(),
            local: local_receiver.clone(),
            executor: Arc::clone(&self.config.executor),
            drain_deadline: self.config.drain_deadline,
            prober: Arc::new(self.prober(&identity)),
            services: self.config.features.node.clone(),
            engine: Arc::new(self.config.engine.clone()),
            address: self.settings.advertise_addr.ip(),
            data_path_addr: self.settings.overlay_addr(),
        })
        .await?;
        let kek = watch::Sender::new(kek);
        let renewer = Renewer {
            identity: identity.clone(),
            files: self.files.clone(),
            kek: kek.clone(),
            remotes: remotes.clone(),
            local: local_receiver,
            manager: self.manager.subscribe(),
            session: agent.state(),
            forced: Notify::new(),
            key_version: 0,
        };
        let manager_error = watch::Sender::new(None);
        let supervisor = Supervisor {
            config: Arc::clone(&self.config),
            settings: self.settings.clone(),
            identity: identity.clone(),
            remotes: remotes.clone(),
            kek,
            local,
            current: self.manager.clone(),
            error: manager_error.clone(),
            stop: self.stop.clone(),
            leaves: Arc::clone(&self.leaves),
        };
        let managing = supervisor.run(first);
        tokio::pin!(managing);
        // A task that has ended must not be polled again.
        let managed = tokio::select! {
            // On a stop the agent exits before the manager: it sends final messages about replicated volumes.
            biased;
            () = self.stop.cancelled() => None,
            managed = &mut managing => Some(managed),
            () = renewer.run() => None,
            () = self.observe(&agent, &identity, &remotes, manager_error.subscribe()) => None,
        };
        self.stop.cancel();
        if self.leaves.load(Ordering::Relaxed) {
            agent.leave().await;
        } else {
            agent.stop().await;
        }
        let managed = match managed {
            Some(managed) => managed,
            // The manager hands over leadership and stops.
            None => managing.await,
        };
        managed.map_err(SwarmError::from)
    }

    fn prober(&self, identity: &NodeIdentity) -> NodeProber {
        NodeProber {
            identity: identity.clone(),
            data_path_addr: self.settings.overlay_addr(),
            translated_addr: self.settings.translated_addr(),
            config: Arc::clone(&self.config),
        }
    }

    fn swarm_info(&self, identity: &NodeIdentity, port: u32) -> SwarmInfo {
        SwarmInfo {
            node_id: identity.node_id().to_owned(),
            data_path_addr: self.settings.overlay_addr().to_string(),
            data_path_port: u16::try_from(port).unwrap_or_default(),
        }
    }

    /// Updates the status, the list of managers and the data path from the sessions.
    async fn observe(
        &self,
        agent: &Agent,
        identity: &NodeIdentity,
        remotes: &Remotes,
        mut manager_error: watch::Receiver<Option<Arc<ManagerError>>>,
    ) {
        let mut session = agent.state();
        let mut peers = remotes.watch();
        let mut manager = self.manager.subscribe();
        let mut credentials = identity.watch();
        let mut port = 0;
        loop {
            // The role may change at any time, even before this node's first session.
            let role = credentials.borrow_and_update().certificate().role();
            let seen = session.borrow_and_update().clone();
            peers.borrow_and_update();
            let error = manager_error.borrow_and_update().clone();
            let has_manager = manager.borrow_and_update().is_some();
            let known = remotes.peers();
            if let Some(node) = &seen.node
                && node.vxlanudp_port != 0
                && node.vxlanudp_port != port
            {
                port = node.vxlanudp_port;
                let info = self.swarm_info(identity, port);
                if let Err(error) = self.config.host.set_swarm(Some(info)).await {
                    warn!(%error, "setting up overlay networks failed");
                }
            }
            if !known.is_empty()
                && self.status.borrow().remotes != known
                && let Err(error) = self.dir.save_peers(&known)
            {
                warn!(%error, "saving the list of managers failed");
            }
            let is_ready = seen.is_ready && (has_manager || role == NodeRole::Worker);
            self.status.send_modify(|s| {
                s.is_active |= is_ready;
                s.error = error.map(|e| e.to_string()).or_else(|| seen.error.clone());
                s.remotes = known;
                s.session = seen;
            });
            tokio::select! {
                changed = session.changed() => if changed.is_err() { break },
                _ = peers.changed() => {}
                _ = manager_error.changed() => {}
                _ = manager.changed() => {}
                _ = credentials.changed() => {}
            }
        }
        std::future::pending().await
    }
}
