//! The configuration as it was read last. A reload may change the defaults of new containers.

use std::sync::Arc;

use parking_lot::RwLock;

use crate::config::EngineConfig;

#[derive(Debug)]
pub(crate) struct Settings(RwLock<Arc<EngineConfig>>);

impl Settings {
    pub(crate) fn new(config: Arc<EngineConfig>) -> Self {
        Self(RwLock::new(config))
    }

    pub(crate) fn current(&self) -> Arc<EngineConfig> {
        self.0.read().clone()
    }

    pub(crate) fn reload(&self, config: &EngineConfig) {
        let next = self.current().reloadable(config);
        *self.0.write() = Arc::new(next);
    }
}
