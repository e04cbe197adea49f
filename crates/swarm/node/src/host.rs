//! The interface through which the node configures the host's engine.

use std::sync::Arc;

use skep_async_trait::async_trait;
use skep_engine::{Engine, EngineError, ListOptions, SwarmInfo};

use crate::mount_checks::MountChecks;

/// The host's networks and mounts, as far as they concern the swarm.
#[async_trait]
pub trait SwarmHost: Send + Sync + 'static {
    /// The host is, or no longer is, a member.
    async fn set_swarm(&self, swarm: Option<SwarmInfo>) -> Result<(), EngineError>;
    /// Whether an interface belongs to a network of this engine: other hosts cannot reach it.
    fn is_own_interface(&self, name: &str) -> bool;
    /// The parts of networking that work only with limitations.
    async fn network_warnings(&self) -> Vec<String> {
        Vec::new()
    }
    /// The paths that running containers mount and whose file system hangs or fails, each with the reason.
    async fn failed_mounts(&self) -> Vec<String> {
        Vec::new()
    }
}

#[derive(Clone, Debug)]
pub struct EngineHost {
    engine: Engine,
    bridge: String,
    mount_checks: Arc<MountChecks>,
}

impl EngineHost {
    /// Creates it for the engine that runs the tasks.
    pub fn new(engine: Engine) -> Self {
        let bridge = engine.config().default_bridge.name.clone();
        Self {
            engine,
            bridge,
            mount_checks: Arc::default(),
        }
    }
}

#[async_trait]
impl SwarmHost for EngineHost {
    async fn set_swarm(&self, swarm: Option<SwarmInfo>) -> Result<(), EngineError> {
        self.engine.set_swarm(swarm).await
    }

    fn is_own_interface(&self, name: &str) -> bool {
        name == self.bridge
            || ["docker0", "docker_gwbridge"].contains(&name)
            || ["br-", "veth", "ing-", "wg-", "vx-", "sk"]
                .iter()
                .any(|prefix| name.starts_with(prefix))
    }

    async fn network_warnings(&self) -> Vec<String> {
        self.engine.networks().warnings().await
    }

    async fn failed_mounts(&self) -> Vec<String> {
        // Only a filter can make the list fail.
        let running = self.engine.list(&ListOptions::default()).await;
        let mounts = running.into_iter().flatten().flat_map(|row| row.mounts);
        let paths = mounts.map(|mount| mount.source).collect();
        self.mount_checks.failures(paths).await
    }
}
