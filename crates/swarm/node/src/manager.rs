//! The interface between the node and the manager that runs in it while its certificate says so. Real
//! managers come from `skep-manager`; tests have fakes.

use std::path::PathBuf;
use std::sync::Arc;

use skep_async_trait::async_trait;
use skep_manager::{ManagerConfig, ManagerError, ManagerExit, metrics::MetricFamily};
use skep_objects::swarmkit::StoreSnapshot;
use skep_rpc::{Kek, LocalDialer, swarmkit::control_server::Control};
use skep_store::View;
use tokio::sync::watch;

use crate::task_feed::TaskFeed;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnlockKey {
    pub kek: Option<Kek>,
    /// Version of the cluster object that says so.
    pub version: u64,
}

/// A manager that runs.
#[async_trait]
pub trait RunningManager: Send + Sync {
    /// The control API. It forwards requests to the leader.
    fn control(&self) -> Arc<dyn Control>;
    /// The connection for this process's own agent.
    fn local_dialer(&self) -> LocalDialer;
    /// Returns when the manager ended by itself, with the reason.
    async fn ended(&self) -> ManagerExit;
    /// The unlock key of the managers, from this manager's store.
    fn unlock_key(&self) -> watch::Receiver<UnlockKey>;
    /// Called when autolock was turned on and the key file is encrypted. The data on disk is encrypted
    /// again with a new raft key, because the old key was stored unencrypted.
    async fn locked(&self, kek: &Kek);
    /// Every object of the swarm as this manager has it, and the version of the store.
    fn capture(&self) -> (StoreSnapshot, u64);
    fn metrics(&self) -> Vec<MetricFamily>;
    /// All tasks, and then their changes.
    fn tasks(&self) -> Option<TaskFeed> {
        None
    }
    /// The swarm as this manager's store has it.
    fn view(&self) -> Option<View> {
        None
    }
    /// The changes of that store.
    fn watch(&self) -> Option<skep_store::Watch> {
        None
    }
    /// Whether it is the leader.
    fn leads(&self) -> bool {
        false
    }
    /// The header with the credentials that the swarm has for an image's registry.
    fn registry_credentials(&self, _image: &str) -> Option<String> {
        None
    }
    /// The reason why the manager cannot write although it runs, such as a full disk.
    fn trouble(&self) -> Option<String> {
        None
    }
    /// Stops the manager, after it has handed over leadership.
    async fn stop(&self);
    /// Removes this manager from the swarm. The others are asked to remove it from the quorum, if they
    /// can.
    async fn leave(&self) {
        self.stop().await;
    }
}

#[async_trait]
pub trait Managers: Send + Sync + 'static {
    /// Starts a manager. Returns when it serves.
    async fn start(&self, config: ManagerConfig) -> Result<Arc<dyn RunningManager>, ManagerError>;
    /// Removes the quorum's state of a node that is no longer a manager.
    async fn forget(&self, state_dir: PathBuf);
}
