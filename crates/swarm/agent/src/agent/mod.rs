//! The agent. It keeps a session with one of the managers, and runs the node's tasks even without a
//! session.

mod description;
mod sessions;

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use skep_rpc::{LocalDialer, NodeIdentity, Remotes};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use self::sessions::Sessions;
use crate::container_names::SharedNames;
use crate::disk::{self, DiskError, DiskWriter};
use crate::drain::DrainGate;
use crate::executor::Executor;
use crate::gossip::{GossipPart, GossipTask};
use crate::heard_networks::HeardNetworks;
use crate::host_engine::HostEngine;
use crate::peer_probes;
use crate::port::NodePort;
use crate::presence::Presences;
use crate::prober::Prober;
use crate::reporter::Reporter;
use crate::service::{NodeServices, RunningServices, ServiceContext};
use crate::session_state::SessionState;
use crate::table_source::TableSources;
use crate::task::NodeContext;
use crate::worker::Worker;

/// The configuration of an agent.
pub struct AgentConfig {
    /// The swarm state directory; the agent keeps `worker/` in it.
    pub state_dir: PathBuf,
    pub identity: NodeIdentity,
    /// The known managers. The agent updates the list.
    pub remotes: Remotes,
    /// The manager in this process, while there is one.
    pub local: watch::Receiver<Option<LocalDialer>>,
    /// Runs the tasks.
    pub executor: Arc<dyn Executor>,
    /// How long a task waits to be drained before it gets its stop signal; twice that if the manager is lost meanwhile.
    pub drain_deadline: Duration,
    /// Tests connections to other nodes when the managers ask for it.
    pub prober: Arc<dyn Prober>,
    /// The engine that managers may ask through this agent.
    pub engine: Arc<dyn HostEngine>,
    /// Where other nodes reach this one, and where they send packets of overlay networks to.
    pub address: IpAddr,
    pub data_path_addr: IpAddr,
    /// The features. They need an executor with an engine.
    pub services: NodeServices,
}

impl std::fmt::Debug for AgentConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AgentConfig")
            .field("state_dir", &self.state_dir)
            .finish_non_exhaustive()
    }
}

/// The default for [`AgentConfig::drain_deadline`]. A hung manager is noticed within it.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(6);

/// A running agent.
#[derive(Debug)]
pub struct Agent {
    worker: Arc<Worker>,
    state: watch::Receiver<SessionState>,
    stop: CancellationToken,
    sessions: JoinHandle<()>,
    disk: JoinHandle<()>,
    disk_stop: CancellationToken,
    task_file: PathBuf,
    gossip: GossipTask,
    services: RunningServices,
    listener: JoinHandle<()>,
}

impl Agent {
    /// Restores the tasks on disk, and starts to look for a manager.
    pub async fn spawn(config: AgentConfig) -> Result<Self, DiskError> {
        let task_file = task_file(&config.state_dir);
        let saved = match disk::load(&task_file) {
            // The task file is not needed to find the containers: they have their task's id, and
            // the managers send the tasks again.
            Err(error @ DiskError::Damaged { .. }) => {
                warn!(%error, "reading the saved tasks failed, waiting for assignments from the manager");
                disk::SavedState::default()
            }
            other => other?,
        };
        let disk_stop = CancellationToken::new();
        let (writer, disk) = DiskWriter::spawn(
            task_file.clone(),
            saved.clone(),
            disk_stop.clone(),
            config.services.supervisor.clone(),
        );
        let shared = NodeContext {
            reporter: Reporter::default(),
            disk: writer,
            drain: DrainGate::new(config.drain_deadline),
            presences: Presences::default(),
            heard: HeardNetworks::default(),
            sources: TableSources::default(),
            names: SharedNames::default(),
            dockerd_sources: Arc::default(),
            excluded: Arc::default(),
            heartbeat_period: Arc::default(),
        };
        let node = saved.node.clone();
        let worker = Worker::resume(Arc::clone(&config.executor), shared, saved).await;
        let (sender, state) = watch::channel(SessionState {
            node,
            ..Default::default()
        });
        let port = Arc::new(NodePort::new(config.address));
        let (services, listener) = start_services(&config, &port);
        let gossip = GossipTask::spawn(GossipPart {
            node_id: config.identity.node_id().to_owned(),
            address: config.address,
            data_path_addr: config.data_path_addr,
            remotes: config.remotes.clone(),
            session: state.clone(),
            worker: Arc::clone(&worker),
            port,
        });
        let stop = CancellationToken::new();
        let dialer = config.identity.dialer().clone();
        let probes = peer_probes::run(Arc::clone(&worker), services.clone(), dialer);
        let sessions = Sessions {
            identity: config.identity,
            remotes: config.remotes,
            local: config.local,
            worker: Arc::clone(&worker),
            thread: crate::connection_thread::ConnectionThread::default(),
            describer: description::Describer::new(Arc::clone(worker.executor())),
            prober: config.prober,
            engine: config.engine,
            supervisor: config.services.supervisor,
            services: services.clone(),
            state: sender,
        };
        let sessions = skep_async::spawn(sessions.run(stop.clone()));
        skep_async::spawn(stop.clone().run_until_cancelled_owned(probes));
        Ok(Self {
            worker,
            state,
            stop,
            sessions,
            disk,
            disk_stop,
            task_file,
            gossip,
            services,
            listener,
        })
    }

    pub fn state(&self) -> watch::Receiver<SessionState> {
        self.state.clone()
    }

    /// Ends the session. Containers keep running, and the next agent finds them.
    pub async fn stop(self) {
        for service in self.services.iter() {
            service.stop().await;
        }
        self.stop.cancel();
        self.gossip.stop().await;
        let _ = self.sessions.await;
        close_port(self.listener).await;
        self.disk_stop.cancel();
        let _ = self.disk.await;
    }

    /// Stops and removes all tasks, and forgets them.
    pub async fn leave(self) {
        self.worker.withdraw().await;
        self.stop.cancel();
        let _ = self.sessions.await;
        self.worker.clear().await;
        for service in self.services.iter() {
            Arc::clone(service).leave().await;
        }
        self.gossip.leave().await;
        close_port(self.listener).await;
        self.disk_stop.cancel();
        let _ = self.disk.await;
        if let Err(error) = std::fs::remove_file(&self.task_file) {
            debug!(%error, "removing the task file failed");
        }
    }
}

/// Starts the features, and the port on which other nodes reach them.
fn start_services(config: &AgentConfig, port: &Arc<NodePort>) -> (RunningServices, JoinHandle<()>) {
    if let Some(volumes) = config.executor.volumes() {
        volumes.report_to(config.services.supervisor.register("cluster volumes"));
    }
    let services = config.executor.engine().map(|engine| {
        let (identity, executor) = (&config.identity, &config.executor);
        RunningServices::start(
            &config.services,
            &ServiceContext {
                identity,
                engine,
                executor,
                port,
                remotes: &config.remotes,
            },
        )
    });
    let (services, identity) = (services.unwrap_or_default(), config.identity.clone());
    let serving = services.clone();
    let accept = move |stream| serving.clone().accept(identity.clone(), stream);
    let dialer = config.identity.dialer().clone();
    (
        services,
        skep_async::spawn(Arc::clone(port).run(dialer, accept)),
    )
}

/// Connections from other nodes are dropped, and those nodes continue elsewhere.
async fn close_port(listener: JoinHandle<()>) {
    listener.abort();
    let _ = listener.await;
}

fn task_file(state_dir: &Path) -> PathBuf {
    state_dir.join("worker").join("tasks")
}
