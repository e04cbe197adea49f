//! Managed plugins: programs that come as images of their own kind, run beside the containers, and do a part of the
//! daemon's work, such as volumes or logs.
//!
//! [`ManagedPlugins`] installs them, enables and disables them. Callers find the enabled ones in
//! [`skep_plugin::Plugins`], next to the host's unmanaged plugins.
//!
//! **Invariants.** An enabled plugin runs, or is about to be started again, whatever becomes of the daemon. A record is on
//! the disk before a plugin is enabled for others, and says that it is disabled before its program ends. Nothing of a
//! plugin's folder is removed while something is mounted in it.

mod entry;
mod install;
mod list;
mod mounts;
mod power;
mod privileges;
mod program;
mod record;
mod restore;
mod settings;
mod supervisor;
mod upgrade;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use skep_async::boxed;
use skep_image::Images;
use skep_objects::ErrorKind;
use skep_objects::api::plugin::Plugin;
use skep_plugin::Plugins;
use tokio::sync::watch;

use crate::background::Background;
use crate::config::EngineConfig;
use crate::container::PluginPrograms;
use crate::error::{EngineError, Result};
use crate::events::Events;

use entry::Entry;
pub use install::PluginRequest;

/// How the names of folders with images begin.
const IMAGE_PREFIX: &str = "image-";
/// Where users look for the sockets of managed plugins.
const SOCKETS: &str = "/run/docker/plugins";

/// The managed plugins of one host. A cheap clone.
#[derive(Debug, Clone)]
pub struct ManagedPlugins(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// `<data root>/plugins`.
    root: PathBuf,
    /// Each plugin has a directory in it for its socket.
    sockets: PathBuf,
    programs: PluginPrograms,
    enabled: Plugins,
    images: Images,
    events: Events,
    background: Arc<Background>,
    /// By id.
    all: Mutex<BTreeMap<String, Arc<Entry>>>,
}

impl ManagedPlugins {
    pub(crate) fn new(
        programs: PluginPrograms,
        enabled: &Plugins,
        images: &Images,
        events: &Events,
        background: &Arc<Background>,
    ) -> Self {
        let config = &programs.bundles.config;
        Self(Arc::new(Inner {
            root: config.data_root.join("plugins"),
            sockets: sockets(config),
            programs,
            enabled: enabled.clone(),
            images: images.clone(),
            events: events.clone(),
            background: background.clone(),
            all: Mutex::default(),
        }))
    }

    /// Notifies subscribers that the set of usable plugins has changed.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<()> {
        self.0.enabled.watch()
    }

    /// Runs an operation to completion, even if the caller stops waiting.
    async fn uninterrupted<T: Send + 'static>(
        &self,
        operation: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        let running = self.0.background.tasks.spawn(boxed(operation));
        running
            .await
            .map_err(|error| EngineError::refused(ErrorKind::Internal, error.to_string()))?
    }

    fn publish(&self, action: &str, plugin: &Plugin) {
        let attributes = [("name".to_owned(), plugin.name.clone())].into();
        self.0
            .events
            .publish("plugin", action, &plugin.id, attributes);
    }
}

/// Several daemons of one host keep apart by their directories; the usual one has its sockets in the usual place.
fn sockets(config: &EngineConfig) -> PathBuf {
    match config.exec_root == EngineConfig::default().exec_root {
        true => PathBuf::from(SOCKETS),
        false => config.exec_root.join("plugin-sockets"),
    }
}
