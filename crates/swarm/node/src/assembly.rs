//! A daemon's swarm node: the engine of this host, its tasks, and real managers.

use std::path::PathBuf;
use std::sync::Arc;

use skep_agent::{DRAIN_TIMEOUT, EngineExecutor, EngineExecutorConfig};
use skep_async_trait::async_trait;
use skep_engine::Engine;
use skep_engine::events::Events;
use skep_manager::{
    Manager, ManagerConfig, ManagerError, ManagerExit, backup, metrics::MetricFamily, registries,
    unlock_key,
};
use skep_objects::swarmkit::{Cluster, StoreSnapshot};
use skep_plugin::Plugins;
use skep_rpc::{Kek, LocalDialer, swarmkit::control_server::Control};
use skep_store::{Event as Change, Object, View};
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tracing::{error, warn};

use crate::config::{CLOCK_CHECK, CONNECT_TIMEOUT};
use crate::events::event;
use crate::host::MigrationCheck;
use crate::manager::{Managers, RunningManager, UnlockKey};
use crate::task_feed::{TaskFeed, feed};
use crate::{EngineHost, Features, LocalEngine, SwarmConfig, SwarmNode};

/// The daemon's settings for its swarm node.
#[derive(Clone, Debug)]
pub struct Assembly {
    /// `<data root>/swarm`.
    pub state_dir: PathBuf,
    /// `--swarm-default-advertise-addr`.
    pub default_advertise_addr: Option<String>,
    /// `DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1`.
    pub prefer_local_images: bool,
    /// `--service-extras`.
    pub extras: skep_objects::extras::AllowedExtras,
    /// The connection to the daemon's API, which starts later than the node.
    pub engine: LocalEngine,
    pub features: Features,
    pub state_labels: &'static [skep_agent::StateLabel],
    pub migration_check: MigrationCheck,
}

impl Assembly {
    /// Builds the node, and resumes the stored membership in the background.
    pub async fn open(self, engine: &Engine) -> SwarmNode {
        let config = EngineExecutorConfig {
            prefer_local_images: self.prefer_local_images,
            extras: self.extras.clone(),
            supervisor: self.features.node.supervisor.clone(),
            state_labels: self.state_labels,
        };
        let executor = EngineExecutor::new(engine.clone(), engine.images().clone(), config);
        let node = SwarmNode::open(SwarmConfig {
            state_dir: self.state_dir,
            default_advertise_addr: self.default_advertise_addr,
            host: Arc::new(EngineHost::new(engine.clone(), self.migration_check)),
            executor: Arc::new(executor),
            attachments: engine.networks().attachments().clone(),
            managers: Arc::new(RealManagers {
                events: engine.events().clone(),
                plugins: engine.plugins().clone(),
            }),
            drain_deadline: DRAIN_TIMEOUT,
            connect_timeout: CONNECT_TIMEOUT,
            clock_check: CLOCK_CHECK,
            engine: self.engine,
            features: self.features,
        })
        .await;
        engine.networks().set_attacher(Arc::new(node.attacher()));
        node
    }
}

/// Managers of skep-manager.
#[derive(Debug)]
pub(crate) struct RealManagers {
    /// Publishes changes of the store to this daemon's clients.
    pub(crate) events: Events,
    /// Plugins of this host, for secrets.
    pub(crate) plugins: Plugins,
}

struct RealManager {
    manager: Manager,
    unlock_key: watch::Receiver<UnlockKey>,
    /// Notifies this daemon's clients, and this node, of changes in the store.
    events: AbortHandle,
}

/// The autolock state in a cluster object.
fn unlock_key_of(cluster: &Cluster) -> UnlockKey {
    let kek = unlock_key(cluster).and_then(|key| Kek::from_bytes(key).ok());
    let version = cluster
        .meta
        .as_ref()
        .and_then(|m| m.version)
        .map_or(0, |v| v.index);
    UnlockKey { kek, version }
}

impl Drop for RealManager {
    fn drop(&mut self) {
        self.events.abort();
    }
}

#[async_trait]
impl Managers for RealManagers {
    async fn start(&self, config: ManagerConfig) -> Result<Arc<dyn RunningManager>, ManagerError> {
        let plugins = self.plugins.clone();
        let manager = Manager::start(ManagerConfig { plugins, ..config }).await?;
        let (view, mut changes) = manager.store().watch();
        let first = view
            .the_cluster()
            .map(|c| unlock_key_of(c))
            .unwrap_or_default();
        let (keys, unlock_key) = watch::channel(first);
        let events = self.events.clone();
        let publish = async move {
            while let Some(change) = changes.recv().await {
                if let Change::Created(Object::Cluster(cluster))
                | Change::Updated {
                    new: Object::Cluster(cluster),
                    ..
                } = &change
                {
                    keys.send_replace(unlock_key_of(cluster));
                }
                if let Some(event) = event(&change) {
                    events.publish_event(event);
                }
            }
        };
        let events = skep_async::spawn(publish).abort_handle();
        Ok(Arc::new(RealManager {
            manager,
            unlock_key,
            events,
        }))
    }

    async fn forget(&self, state_dir: PathBuf) {
        if let Err(error) = Manager::forget(&state_dir) {
            warn!(%error, "removing the raft log of the former manager from disk failed");
        }
    }
}

#[async_trait]
impl RunningManager for RealManager {
    fn control(&self) -> Arc<dyn Control> {
        self.manager.control()
    }

    fn local_dialer(&self) -> LocalDialer {
        self.manager.local_dialer()
    }

    async fn ended(&self) -> ManagerExit {
        self.manager.ended().await
    }

    fn unlock_key(&self) -> watch::Receiver<UnlockKey> {
        self.unlock_key.clone()
    }

    async fn locked(&self, kek: &Kek) {
        if let Err(error) = self.manager.rotate_raft_key(Some(kek)).await {
            error!(%error, "encrypting the raft log with a new key failed");
        }
    }

    fn capture(&self) -> (StoreSnapshot, u64) {
        let view = self.manager.store().view();
        (backup::capture(&view), view.version())
    }

    fn metrics(&self) -> Vec<MetricFamily> {
        self.manager.families()
    }

    fn tasks(&self) -> Option<TaskFeed> {
        let (view, watch) = self.manager.store().watch();
        Some(feed(&view, watch))
    }

    fn view(&self) -> Option<View> {
        Some(self.manager.store().view())
    }

    fn watch(&self) -> Option<skep_store::Watch> {
        Some(self.manager.store().watch().1)
    }

    fn leads(&self) -> bool {
        *self.manager.leads().borrow()
    }

    fn registry_credentials(&self, image: &str) -> Option<String> {
        registries::credentials_for(&self.manager.store().view(), image)
    }

    fn trouble(&self) -> Option<String> {
        let is_stalled = self.manager.store().is_stalled();
        let stalled = || is_stalled.then(|| skep_store::CommitError::Stalled.to_string());
        self.manager.quorum().disk_problem().or_else(stalled)
    }

    async fn stop(&self) {
        self.events.abort();
        self.manager.stop().await;
    }

    async fn leave(&self) {
        self.events.abort();
        self.manager.leave().await;
    }
}
