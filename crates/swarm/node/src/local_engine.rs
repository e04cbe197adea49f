//! [`LocalEngine`]: gives the agent access to this daemon's own API, for requests that managers send through the agent.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use skep_agent::HostEngine;
use skep_async_trait::async_trait;
use skep_objects::skep_v1::HostLoad;
use tokio::io::DuplexStream;

use crate::host_meter::HostMeter;

type Dial = Box<dyn Fn() -> DuplexStream + Send + Sync>;

/// This daemon's own API, once it is served. Clones share it.
#[derive(Clone, Default)]
pub struct LocalEngine {
    dial: Arc<OnceLock<Dial>>,
    meter: Arc<HostMeter>,
}

impl std::fmt::Debug for LocalEngine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LocalEngine")
    }
}

impl LocalEngine {
    /// The engine of the daemon whose data are in `data_root`.
    pub fn new(data_root: &Path) -> Self {
        Self {
            dial: Arc::default(),
            meter: Arc::new(HostMeter::new(data_root)),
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
        let read = tokio::task::spawn_blocking(move || meter.read());
        read.await.unwrap_or_default()
    }
}
