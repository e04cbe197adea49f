//! The plugins of an engine.

use skep_plugin::Plugins;

use super::Engine;
use crate::plugin::ManagedPlugins;

impl Engine {
    /// Plugins for volumes, logs and others: managed ones that are enabled, and unmanaged ones.
    #[must_use]
    pub fn plugins(&self) -> &Plugins {
        &self.plugins
    }

    /// Plugins that the daemon installs and runs.
    #[must_use]
    pub fn managed_plugins(&self) -> &ManagedPlugins {
        &self.managed_plugins
    }
}
