//! The interface through which the node configures the host's engine.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use skep_async_trait::async_trait;
use skep_engine::{Engine, EngineError, ListOptions, SwarmInfo};
use tokio::runtime::Handle;
use tokio::sync::Mutex;

use crate::mount_checks::MountChecks;

/// How long the engine may take to list its containers for the doctor.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

/// The host's networks and mounts, as far as they concern the swarm.
#[async_trait]
pub trait SwarmHost: Send + Sync + 'static {
    /// The host is, or no longer is, a member.
    async fn set_swarm(&self, swarm: Option<SwarmInfo>) -> Result<(), EngineError>;
    /// Whether an interface belongs to a network of this engine: other hosts cannot reach it.
    fn is_own_interface(&self, name: &str) -> bool;
    /// Opens the tunnel of an encrypted swarm, and closes it again. An error says why that is not possible.
    async fn try_tunnel(&self, _data_path_addr: IpAddr, _port: u16) -> Result<(), String> {
        Ok(())
    }
    /// The parts of networking that work only with limitations.
    async fn network_warnings(&self) -> Vec<String> {
        Vec::new()
    }
    /// The paths that running containers mount and whose file system hangs or fails, each with the reason.
    async fn failed_mounts(&self) -> Vec<String> {
        Vec::new()
    }
    /// What has worked before `skep adopt` or its rollback, and still does not.
    async fn migration_differences(&self) -> Vec<String> {
        Vec::new()
    }
}

/// Finds the differences of the host with this data root, within a deadline of its own.
pub type MigrationCheck = fn(PathBuf) -> BoxFuture<'static, Vec<String>>;

#[derive(Clone, Debug)]
pub struct EngineHost {
    engine: Engine,
    bridge: String,
    mount_checks: Arc<MountChecks>,
    /// Held while containers are listed, so that a list that hangs occupies only one thread.
    listing: Arc<Mutex<()>>,
    migration_check: MigrationCheck,
}

impl EngineHost {
    /// Creates it for the engine that runs the tasks.
    pub fn new(engine: Engine, migration_check: MigrationCheck) -> Self {
        let bridge = engine.config().default_bridge.name.clone();
        Self {
            engine,
            bridge,
            mount_checks: Arc::default(),
            listing: Arc::default(),
            migration_check,
        }
    }

    /// The paths that running containers mount.
    ///
    /// A container is locked while its state is saved, so the list blocks its thread while the data root hangs.
    async fn mounted_paths(&self) -> BTreeSet<String> {
        let listing = Arc::clone(&self.listing).lock_owned().await;
        let engine = self.engine.clone();
        let list = skep_async::spawn_blocking(move || {
            let _listing = listing;
            Handle::current().block_on(engine.list(&ListOptions::default()))
        });
        // Only a filter can make the list fail.
        let running = list.await.ok().and_then(Result::ok).unwrap_or_default();
        let mounts = running.into_iter().flat_map(|row| row.mounts);
        mounts.map(|mount| mount.source).collect()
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

    async fn try_tunnel(&self, data_path_addr: IpAddr, port: u16) -> Result<(), String> {
        let tunnel = self.engine.networks().swarm_tunnel();
        let trial = skep_async::spawn_blocking(move || tunnel.try_out(data_path_addr, port));
        let tried = trial.await.map_err(|error| error.to_string())?;
        tried.map_err(|error| error.to_string())
    }

    async fn network_warnings(&self) -> Vec<String> {
        self.engine.networks().warnings().await
    }

    async fn failed_mounts(&self) -> Vec<String> {
        // The agent reports a data root that hangs.
        let paths = tokio::time::timeout(LIST_TIMEOUT, self.mounted_paths()).await;
        self.mount_checks.failures(paths.unwrap_or_default()).await
    }

    async fn migration_differences(&self) -> Vec<String> {
        (self.migration_check)(self.engine.config().data_root.clone()).await
    }
}
