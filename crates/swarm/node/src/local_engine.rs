//! [`LocalEngine`]: gives the agent access to this daemon's own API, for requests that managers send through the agent.

use std::sync::{Arc, OnceLock};

use skep_agent::HostEngine;
use skep_async_trait::async_trait;
use skep_engine::Engine;
use skep_objects::problems::FULL_PERCENT;
use skep_objects::skep_v1::HostLoad;
use tokio::io::DuplexStream;
use tokio::sync::Mutex;

use crate::host_meter::HostMeter;
use crate::largest_disk_user::LargestDiskUser;

type Dial = Box<dyn Fn() -> DuplexStream + Send + Sync>;

/// This daemon's own API, once it is served. Clones share it.
#[derive(Clone, Default)]
pub struct LocalEngine {
    dial: Arc<OnceLock<Dial>>,
    meter: Arc<HostMeter>,
    /// None in tests with a fake host.
    engine: Option<Engine>,
    largest_disk_user: Arc<Mutex<LargestDiskUser>>,
}

impl std::fmt::Debug for LocalEngine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LocalEngine")
    }
}

impl LocalEngine {
    /// Its API cannot be reached until [`Self::set_dial`].
    pub fn new(engine: &Engine) -> Self {
        Self {
            dial: Arc::default(),
            meter: Arc::new(HostMeter::new(&engine.config().data_root)),
            engine: Some(engine.clone()),
            largest_disk_user: Arc::default(),
        }
    }

    /// The API is served from now on, and `dial` connects to it.
    pub fn set_dial(&self, dial: impl Fn() -> DuplexStream + Send + Sync + 'static) {
        // This is called only once in a daemon.
        let _ = self.dial.set(Box::new(dial));
    }
}

#[async_trait]
impl HostEngine for LocalEngine {
    fn connect(&self) -> Option<DuplexStream> {
        self.dial.get().map(|dial| dial())
    }

    async fn load(&self) -> HostLoad {
        let meter = self.meter.clone();
        let read = skep_async::spawn_blocking(move || meter.read());
        let mut load = read.await.unwrap_or_default();
        if load.disk_used_bytes > load.disk_bytes / 100 * FULL_PERCENT
            && let Some(engine) = &self.engine
        {
            let mut largest = self.largest_disk_user.lock().await;
            load.largest_disk_user = largest.get(describe_largest(engine.clone())).await;
        }
        load
    }
}

async fn describe_largest(engine: Engine) -> String {
    match engine.largest_disk_user().await {
        Ok((bytes, user)) => format!("{user} ({} MiB)", bytes >> 20),
        Err(error) => {
            tracing::debug!(%error, "measuring the disk usage failed");
            String::new()
        }
    }
}
