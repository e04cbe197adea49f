//! The interface between the agent and the machine. [`crate::engine::EngineExecutor`] runs tasks as
//! containers. Tests use [`crate::testing::FakeExecutor`].

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;

use futures::Stream;
use skep_async_trait::async_trait;
use skep_csi_node::NodeVolumes;
use skep_engine::CreateContainer;
use skep_objects::skep_v1::{EndpointsMessage, NetworkEndpoints};
use skep_objects::swarmkit::{
    ContainerStatus, EncryptionKey, LogMessage, LogSubscriptionOptions, Node, NodeDescription,
    PortStatus, Task,
};
use tokio::sync::watch;

use crate::dependencies::Dependencies;

/// Why a phase of a task failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TaskError {
    /// The container exited with an error.
    #[error("task: non-zero exit ({code}){}", .cause.as_ref().map(|c| format!(": {c}")).unwrap_or_default())]
    Exit {
        /// The exit code. 128 + n stands for signal n.
        code: i64,
        /// Why the container was stopped, or what may have made it exit.
        cause: Option<String>,
        /// Whether the kernel killed it because it ran out of memory.
        out_of_memory: bool,
    },
    /// The container is unhealthy and has to be stopped.
    #[error("{UNHEALTHY}")]
    Unhealthy,
    /// The container runs, and has a new status to report, as after a restart by a user.
    #[error("container has changed")]
    Changed,
    /// The task is waiting for something, and reports what.
    #[error("{0}")]
    Waiting(String),
    /// A later try may succeed.
    #[error("{0}")]
    Temporary(String),
    /// Another try is useless. `docker service ps` shows the text.
    #[error("{0}")]
    Fatal(String),
}

/// The reason for stopping an unhealthy container, as `docker service ps` shows it.
pub(crate) const UNHEALTHY: &str = "dockerexec: unhealthy container";

/// Details that are reported with a task's state.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RuntimeStatus {
    /// The container's id, pid and exit code.
    pub container: Option<ContainerStatus>,
    /// Ports published on this host.
    pub ports: Option<PortStatus>,
    /// Shown as the error of the task while it runs.
    pub warning: Option<String>,
}

/// The resources that a running task uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// CPU time since the start, in nanoseconds.
    pub cpu_nanos: u64,
    /// Memory without caches that the kernel could free at once.
    pub memory_bytes: u64,
    /// Open TCP connections to ports on which the task listens.
    pub connections: u64,
}

/// The lines of a task's log.
pub type LogStream = Pin<Box<dyn Stream<Item = LogMessage> + Send>>;

/// A machine that runs tasks.
#[async_trait]
pub trait Executor: Send + Sync + 'static {
    /// Describes this machine, without its TLS certificate.
    fn describe(&self) -> NodeDescription;

    /// Signals that the machine's description may have changed. Without it, managers learn of such a change a
    /// little later.
    fn changes(&self) -> Option<watch::Receiver<()>> {
        None
    }

    /// The engine that node services work with. None for a machine without one, which has no such services.
    fn engine(&self) -> Option<&skep_engine::Engine> {
        None
    }

    /// The node's cluster volumes. None if it cannot have any.
    fn volumes(&self) -> Option<&NodeVolumes> {
        None
    }

    /// Applies this node's object, which has its addresses on networks.
    async fn configure(&self, node: &Node) -> Result<(), TaskError>;

    /// Returns the controller of a task. This does not change the container, which may run already.
    fn controller(&self, task: &Task, dependencies: &Dependencies) -> Arc<dyn Controller>;

    /// Gets the image of a task that is about to come to this node. `auth` has its registry credentials.
    async fn provide_image(&self, _image: &str, _auth: &str) -> Result<(), TaskError> {
        Ok(())
    }

    /// The container that a task would get, with its image and files on this node. The task is not run. The files stay until
    /// [`Self::release_files`].
    async fn container_for(
        &self,
        _task: &Task,
        _dependencies: &Dependencies,
    ) -> Result<CreateContainer, TaskError> {
        Err(TaskError::Fatal("this node runs no containers".to_owned()))
    }

    /// Removes the files that [`Self::container_for`] has copied for a task.
    fn release_files(&self, _task_id: &str) {}

    /// Applies endpoint tables. Returns when the kernel has them.
    async fn apply_endpoints(&self, message: &EndpointsMessage) -> Result<(), TaskError>;

    /// The whole endpoint table of a network, as it was applied.
    async fn endpoints_of(&self, _network_id: &str) -> NetworkEndpoints {
        NetworkEndpoints::default()
    }

    /// The same for all networks.
    async fn endpoint_tables(&self) -> Vec<NetworkEndpoints> {
        Vec::new()
    }

    /// Sets the addresses of the stopping tasks to which a reverse proxy has open requests.
    fn set_busy_tasks(&self, _addresses: Vec<String>) {}

    /// Whether encrypted networks can be shared with dockerd nodes.
    async fn has_ipsec(&self) -> bool {
        false
    }

    /// Applies the keys that the managers distribute for networks with dockerd nodes.
    async fn set_network_keys(&self, _keys: &[EncryptionKey]) -> Result<(), TaskError> {
        Ok(())
    }

    /// Removes everything that belongs to other tasks.
    async fn retain_tasks(&self, tasks: &BTreeSet<String>);
}

/// Controls one task. After a crash every phase may be called again, and then finds its work done.
/// Dropping a phase's future cancels the phase.
#[async_trait]
pub trait Controller: Send + Sync + 'static {
    /// Applies a change of the task, except for its desired state.
    async fn update(&self, task: &Task);
    /// Pulls the image and creates the container.
    async fn prepare(&self) -> Result<(), TaskError>;
    /// Starts the container. Returns when it runs, and is healthy if it has a health check.
    async fn start(&self) -> Result<(), TaskError>;
    /// Waits for the container to end. Succeeds only if it exits by itself with code 0. Also
    /// returns when it becomes unhealthy while it still runs, or when its status has changed.
    async fn wait(&self) -> Result<(), TaskError>;
    /// Stops the container within its grace period. Succeeds if there is none.
    async fn shutdown(&self) -> Result<(), TaskError>;
    /// Removes everything that belongs to the task. Stops the container if necessary.
    async fn remove(&self) -> Result<(), TaskError>;
    /// Details to report with the state.
    async fn status(&self) -> RuntimeStatus;
    /// The resources that the task uses. None if it does not run.
    async fn usage(&self) -> Option<Usage> {
        None
    }
    /// Reads the log. With `follow`, continues until the container is removed.
    async fn logs(&self, options: &LogSubscriptionOptions) -> Result<LogStream, TaskError>;
}
