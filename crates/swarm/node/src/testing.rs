//! Fakes for tests: a host without networks, and managers that dispatch and do nothing else.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use skep_agent::testing::{FakeDispatcher, FakeExecutor};
use skep_async_trait::async_trait;
use skep_engine::{Attachments, EngineError, SwarmInfo};
use skep_manager::metrics::MetricFamily;
use skep_manager::{ManagerConfig, ManagerError, ManagerExit};
use skep_objects::swarmkit::StoreSnapshot;
use skep_rpc::{Kek, LocalDialer, swarmkit::control_server::Control};
use tokio::sync::watch;

use crate::manager::{Managers, RunningManager, UnlockKey};
use crate::{LocalEngine, SwarmConfig, SwarmHost};

/// The configuration of a node that is made of fakes. Its managers answer with `control`, if there is one.
pub fn config(state_dir: PathBuf, control: Option<Arc<dyn Control>>) -> SwarmConfig {
    SwarmConfig {
        features: Default::default(),
        state_dir,
        default_advertise_addr: None,
        host: Arc::new(FakeHost::default()),
        executor: Arc::new(FakeExecutor::default()),
        attachments: Attachments::default(),
        managers: Arc::new(FakeManagers {
            control,
            ..FakeManagers::default()
        }),
        drain_deadline: Duration::from_millis(10),
        connect_timeout: Duration::from_secs(10),
        clock_check: Duration::from_millis(20),
        engine: LocalEngine::default(),
    }
}

/// Remembers what it was told of the swarm.
#[derive(Debug, Default)]
pub struct FakeHost {
    pub memberships: Mutex<Vec<Option<SwarmInfo>>>,
}

#[async_trait]
impl SwarmHost for FakeHost {
    async fn set_swarm(&self, swarm: Option<SwarmInfo>) -> Result<(), EngineError> {
        self.memberships.lock().push(swarm);
        Ok(())
    }

    fn is_own_interface(&self, _name: &str) -> bool {
        false
    }
}

/// Managers that cannot start, or that dispatch and do nothing else.
#[derive(Default)]
pub struct FakeManagers {
    /// Whether their port is taken.
    pub cannot_listen: bool,
    pub control: Option<Arc<dyn Control>>,
    pub starts: Mutex<Vec<ManagerConfig>>,
}

impl std::fmt::Debug for FakeManagers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FakeManagers").finish_non_exhaustive()
    }
}

#[async_trait]
impl Managers for FakeManagers {
    async fn start(&self, config: ManagerConfig) -> Result<Arc<dyn RunningManager>, ManagerError> {
        let addr = config.listen_addr;
        self.starts.lock().push(config);
        if self.cannot_listen {
            let source = std::io::Error::from_raw_os_error(libc::EADDRINUSE);
            return Err(ManagerError::Listen { addr, source });
        }
        Ok(Arc::new(FakeManager {
            dispatcher: FakeDispatcher::spawn(),
            control: self.control.clone(),
        }))
    }

    async fn forget(&self, _state_dir: PathBuf) {}
}

struct FakeManager {
    dispatcher: FakeDispatcher,
    control: Option<Arc<dyn Control>>,
}

#[async_trait]
impl RunningManager for FakeManager {
    fn control(&self) -> Arc<dyn Control> {
        let control = self.control.clone();
        control.expect("a test that asks the control API gives the fake managers one")
    }

    fn local_dialer(&self) -> LocalDialer {
        self.dispatcher.dialer()
    }

    async fn ended(&self) -> ManagerExit {
        std::future::pending().await
    }

    fn unlock_key(&self) -> watch::Receiver<UnlockKey> {
        watch::channel(UnlockKey::default()).1
    }

    async fn locked(&self, _kek: &Kek) {}

    fn capture(&self) -> (StoreSnapshot, u64) {
        Default::default()
    }

    fn metrics(&self) -> Vec<MetricFamily> {
        Vec::new()
    }

    async fn stop(&self) {}
}
