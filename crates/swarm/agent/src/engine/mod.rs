//! Runs tasks as containers of this host's engine.

mod attachment;
mod container;
mod controller;
mod detached;
mod extras;
mod files;
mod joins;
mod mounts;
mod plugin;
mod project_files;
mod pull;
mod removed_writers;
mod replicated;
pub(crate) mod sockets;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, MutexGuard};
use skep_async_trait::async_trait;
use skep_csi_node::NodeVolumes;
use skep_engine::{CreateContainer, Engine, Filters, ListOptions, RemoveOptions};
use skep_image::Images;
use skep_objects::extras::AllowedExtras;
use skep_objects::skep_v1::{EndpointsMessage, NetworkEndpoints};
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::{EncryptionKey, Node, NodeDescription, Task};
use skep_objects::{DATA_PATH_LABEL, SOURCE_ADDRS_LABEL};
use skep_supervisor::Supervisor;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard, watch};
use tracing::{debug, warn};

use crate::dependencies::Dependencies;
use crate::executor::{Controller, Executor, TaskError};
use container::{is_made_here, is_node_local};
use controller::EngineController;
use pull::Puller;
use removed_writers::RemovedWriters;
use volumes::VolumeTasks;

const TASK_LABEL: &str = "com.docker.swarm.task.id";

#[derive(Clone, Debug, Default)]
pub struct EngineExecutorConfig {
    /// Use a local image without asking the registry (`DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1`).
    pub prefer_local_images: bool,
    /// The features beyond Docker that services may use on this node (`--service-extras`).
    pub extras: AllowedExtras,
    /// Lists each paused task as a degraded background service.
    pub supervisor: Supervisor,
    pub state_labels: &'static [StateLabel],
}

/// An engine label, and the check of the data root that says whether the node has it now, with the value `true`.
pub type StateLabel = (&'static str, fn(&Path) -> bool);

/// An [`Executor`] that uses an [`Engine`]. Clones are cheap.
#[derive(Clone, Debug)]
pub struct EngineExecutor {
    host: Arc<Host>,
}

/// State that all tasks of this node share.
#[derive(Debug)]
struct Host {
    engine: Engine,
    puller: Puller,
    extras: AllowedExtras,
    supervisor: Supervisor,
    state_labels: &'static [StateLabel],
    volumes: NodeVolumes,
    volume_tasks: Arc<VolumeTasks>,
    removed_writers: RemovedWriters,
    file_users: project_files::Users,
    file_deployments: project_files::Deployments,
    /// Tasks with a controller, and the overlay networks that each uses.
    live: Mutex<BTreeMap<String, BTreeSet<String>>>,
    /// See [`Executor::set_busy_tasks`].
    busy_tasks: watch::Sender<Vec<String>>,
    /// By service, its tasks that install a plugin.
    plugin_tasks: Mutex<BTreeMap<String, BTreeSet<String>>>,
    /// By network. Held while it is made or removed, so that it is not removed while a task joins it, and a plugin that
    /// hangs holds up only its own.
    networks: Mutex<BTreeMap<String, Weak<AsyncMutex<()>>>>,
}

impl EngineExecutor {
    /// Creates an executor that runs tasks in `engine` with images from `images`.
    pub fn new(engine: Engine, images: Images, config: EngineExecutorConfig) -> Self {
        let volume_tasks = Arc::new(VolumeTasks::new(engine.clone()));
        let paths = engine.config();
        let root = paths.data_root.join("cluster-volumes");
        let sockets = paths.exec_root.join("csi");
        let plugins = engine.plugins().clone();
        let host = Host {
            volumes: NodeVolumes::open(root, sockets, plugins, volume_tasks.clone()),
            volume_tasks,
            removed_writers: RemovedWriters::default(),
            file_users: project_files::Users::default(),
            file_deployments: project_files::Deployments::default(),
            engine,
            puller: Puller::new(images, config.prefer_local_images),
            extras: config.extras,
            supervisor: config.supervisor,
            state_labels: config.state_labels,
            live: Mutex::default(),
            busy_tasks: watch::Sender::default(),
            plugin_tasks: Mutex::default(),
            networks: Mutex::default(),
        };
        Self {
            host: Arc::new(host),
        }
    }
}

impl Host {
    fn live(&self) -> MutexGuard<'_, BTreeMap<String, BTreeSet<String>>> {
        self.live.lock()
    }

    async fn lock_network(&self, id: &str) -> OwnedMutexGuard<()> {
        let lock = {
            let mut locks = self.networks.lock();
            locks.retain(|_, lock| lock.strong_count() > 0);
            let lock = locks.get(id).and_then(Weak::upgrade).unwrap_or_default();
            locks.insert(id.to_owned(), Arc::downgrade(&lock));
            lock
        };
        lock.lock_owned().await
    }

    /// Creates this node's part of the task's overlay networks.
    async fn use_networks(&self, task: &Task) -> Result<(), TaskError> {
        let networks: Vec<_> = task
            .networks
            .iter()
            .filter_map(|a| a.network.as_ref())
            .filter(|n| !is_node_local(n) || is_made_here(n))
            .collect();
        if networks.is_empty() {
            return Ok(());
        }
        let ids = networks.iter().map(|n| n.id.clone()).collect();
        self.live().insert(task.id.clone(), ids);
        for network in networks {
            let _one = self.lock_network(&network.id).await;
            let networks = self.engine.networks();
            let ensured = if is_made_here(network) {
                networks.ensure_local_part(network).await
            } else {
                networks.ensure_swarm_network(network).await
            };
            ensured.map_err(|e| TaskError::Fatal(e.to_string()))?;
        }
        Ok(())
    }

    /// Removes a task, and the networks that no other task here uses.
    async fn release(&self, task_id: &str) {
        let own = self.live().remove(task_id).unwrap_or_default();
        for id in own {
            let _one = self.lock_network(&id).await;
            if self.live().values().any(|others| others.contains(&id)) {
                continue;
            }
            // The engine refuses while it uses the network itself, as with the ingress network.
            if let Err(error) = self.engine.networks().remove_swarm_network(&id).await {
                debug!(%error, network.id = %id, "removing an unused network from this node failed");
            }
        }
    }
}

/// Adds the addresses from which other nodes are to accept this one's VXLAN packets.
fn report_source_addresses(description: &mut NodeDescription) {
    let Some(engine) = &mut description.engine else {
        return;
    };
    let data_path = engine.labels.get(DATA_PATH_LABEL);
    let Some(data_path) = data_path.and_then(|text| text.parse().ok()) else {
        return;
    };
    match skep_net::source_addresses(data_path) {
        Ok(addresses) => {
            let list = Vec::from_iter(addresses.iter().map(ToString::to_string)).join(",");
            engine.labels.insert(SOURCE_ADDRS_LABEL.to_owned(), list);
        }
        Err(error) => {
            warn!(%error, "reading this host's addresses failed: other nodes accept its VXLAN only from its data path address");
        }
    }
}

#[async_trait]
impl Executor for EngineExecutor {
    fn describe(&self) -> NodeDescription {
        let mut description = self.host.engine.describe();
        self.host.volumes.describe(&mut description);
        let obstacle = self.host.engine.volumes().replication_blocker();
        if let (Some(engine), Some(obstacle)) = (&mut description.engine, obstacle) {
            let label = skep_lease::OBSTACLE_LABEL.to_owned();
            engine.labels.insert(label, obstacle);
        }
        let data_root = &self.host.engine.config().data_root;
        for (label, applies) in self.host.state_labels {
            if let Some(engine) = &mut description.engine
                && applies(data_root)
            {
                engine.labels.insert((*label).to_owned(), true.to_string());
            }
        }
        report_source_addresses(&mut description);
        description
    }

    fn engine(&self) -> Option<&Engine> {
        Some(&self.host.engine)
    }

    fn volumes(&self) -> Option<&NodeVolumes> {
        Some(&self.host.volumes)
    }

    fn changes(&self) -> Option<watch::Receiver<()>> {
        Some(self.host.engine.managed_plugins().watch())
    }

    async fn configure(&self, node: &Node) -> Result<(), TaskError> {
        let availability = node.spec.as_ref().map(|spec| spec.availability());
        let is_drained = availability == Some(Availability::Drain);
        self.host.volumes.set_emptied(is_drained);
        let networks = self.host.engine.networks();
        let set = networks.set_node_attachments(&node.attachments).await;
        set.map_err(|e| TaskError::Temporary(e.to_string()))
    }

    fn controller(&self, task: &Task, dependencies: &Dependencies) -> Arc<dyn Controller> {
        let overlays = task.networks.iter().filter_map(|a| a.network.as_ref());
        let overlays = overlays
            .filter(|n| !is_node_local(n) || is_made_here(n))
            .map(|n| n.id.clone())
            .collect();
        // From now on no other task's removal takes away a network that this task needs.
        self.host.live().insert(task.id.clone(), overlays);
        let host = Arc::clone(&self.host);
        match task.spec.as_ref().and_then(|spec| spec.runtime.as_ref()) {
            Some(Runtime::Attachment(spec)) => {
                let id = skep_objects::attachment_names::container_id(&spec.container_id);
                Arc::new(attachment::AttachmentController::new(host, task, id))
            }
            Some(Runtime::Generic(spec)) => {
                Arc::new(plugin::PluginController::new(host, task, spec))
            }
            Some(Runtime::Container(_)) | None => {
                Arc::new(EngineController::new(host, task, dependencies))
            }
        }
    }

    fn set_busy_tasks(&self, addresses: Vec<String>) {
        self.host.busy_tasks.send_replace(addresses);
    }

    async fn endpoints_of(&self, network_id: &str) -> NetworkEndpoints {
        // It waits for whatever is changing the kernel's network.
        let (host, id) = (self.host.clone(), network_id.to_owned());
        let read = skep_async::spawn_blocking(move || host.engine.networks().endpoints_of(&id));
        read.await.unwrap_or_default()
    }

    async fn endpoint_tables(&self) -> Vec<NetworkEndpoints> {
        let host = self.host.clone();
        let read = skep_async::spawn_blocking(move || host.engine.networks().endpoint_tables());
        read.await.unwrap_or_default()
    }

    async fn apply_endpoints(&self, message: &EndpointsMessage) -> Result<(), TaskError> {
        let applied = self.host.engine.networks().apply_endpoints(message).await;
        applied.map_err(|e| TaskError::Temporary(e.to_string()))
    }

    async fn provide_image(&self, image: &str, auth: &str) -> Result<(), TaskError> {
        let mut spec = skep_objects::swarmkit::ContainerSpec::with_image(image);
        spec.pull_options.get_or_insert_default().registry_auth = auth.to_owned();
        let provided = self.host.puller.ensure(&spec).await;
        provided.map_err(|error| TaskError::Fatal(error.to_string()))
    }

    async fn container_for(
        &self,
        task: &Task,
        dependencies: &Dependencies,
    ) -> Result<CreateContainer, TaskError> {
        detached::container_for(&self.host, task, dependencies).await
    }

    fn release_files(&self, task_id: &str) {
        project_files::remove_private_copies(&self.host, task_id);
    }

    async fn has_ipsec(&self) -> bool {
        self.host.engine.networks().has_ipsec().await
    }

    async fn set_network_keys(&self, keys: &[EncryptionKey]) -> Result<(), TaskError> {
        let set = self.host.engine.networks().set_network_keys(keys).await;
        set.map_err(|e| TaskError::Temporary(e.to_string()))
    }

    async fn retain_tasks(&self, tasks: &BTreeSet<String>) {
        self.host.retain_plugins().await;
        let options = ListOptions {
            all: true,
            filters: Filters::default().with("label", TASK_LABEL),
            ..Default::default()
        };
        let containers = match self.host.engine.list(&options).await {
            Ok(containers) => containers,
            Err(error) => {
                warn!(%error, "listing the containers of former tasks failed");
                return;
            }
        };
        for container in containers {
            let Some(task_id) = container.labels.get(TASK_LABEL) else {
                continue;
            };
            // Tasks with a controller are removed by it.
            if tasks.contains(task_id) || self.host.live().contains_key(task_id) {
                continue;
            }
            let options = RemoveOptions {
                force: true,
                volumes: true,
                link: false,
            };
            match self.host.engine.remove(&container.id, options).await {
                Ok(()) => project_files::remove_private_copies(&self.host, task_id),
                Err(error) => {
                    warn!(%error, container.id = %container.id, "removing the container of a former task failed");
                }
            }
        }
    }
}
