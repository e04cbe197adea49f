//! [`Plugins`]: all plugins of a host, by name.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use skep_async::{Backoff, boxed};
use skep_objects::reference::Reference;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::capability::Capability;
use crate::client::TIMEOUT;
use crate::discovery;
use crate::error::PluginError;
use crate::plugin::{Managed, Plugin};

/// Where plugins are looked for, and how long for those that are still starting.
#[derive(Debug, Clone)]
pub struct PluginsConfig {
    /// Directories with plugin discovery files, the most important first.
    pub directories: Vec<PathBuf>,
    /// How long a plugin may take to listen.
    pub start_timeout: Duration,
}

impl Default for PluginsConfig {
    /// Docker's directories, and Docker's timeout.
    fn default() -> Self {
        let directories = [
            "/run/docker/plugins",
            "/etc/docker/plugins",
            "/usr/lib/docker/plugins",
        ];
        Self {
            directories: directories.map(PathBuf::from).into(),
            start_timeout: Duration::from_secs(30),
        }
    }
}

/// The plugins of a host. A cheap clone.
#[derive(Debug, Clone)]
pub struct Plugins(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    config: PluginsConfig,
    known: Mutex<Known>,
    changed: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct Known {
    /// By name with tag; nothing for one that is disabled.
    managed: BTreeMap<String, Option<Plugin>>,
    /// The unmanaged plugins, as last discovered.
    found: BTreeMap<String, Plugin>,
    users: BTreeMap<String, usize>,
    /// The FIFOs to log plugins, by container id.
    logs: BTreeMap<String, OwnedFd>,
}

/// Counts as one user of a plugin until it is dropped.
#[derive(Debug)]
pub struct PluginUse {
    plugins: Plugins,
    name: String,
}

impl Drop for PluginUse {
    fn drop(&mut self) {
        let mut known = self.plugins.0.known.lock();
        if let Some(count) = known.users.get_mut(&self.name) {
            *count -= 1;
            if *count == 0 {
                known.users.remove(&self.name);
            }
        }
    }
}

impl Default for Plugins {
    /// Looks into Docker's directories only.
    fn default() -> Self {
        Self::new(PluginsConfig::default())
    }
}

impl Plugins {
    #[must_use]
    pub fn new(config: PluginsConfig) -> Self {
        Self(Arc::new(Inner {
            config,
            known: Mutex::default(),
            changed: watch::Sender::new(()),
        }))
    }

    /// Adds a managed plugin that runs, in the place of an earlier one of that name.
    ///
    /// # Errors
    /// Its address cannot be used.
    pub fn enable(&self, plugin: Managed) -> Result<(), PluginError> {
        let plugin = Plugin::managed(plugin, self.0.config.start_timeout)?;
        let name = plugin.name().to_owned();
        self.0.known.lock().managed.insert(name, Some(plugin));
        self.0.changed.send_replace(());
        Ok(())
    }

    /// Marks a managed plugin as one that does not run: calls that are under way fail by themselves.
    pub fn disable(&self, name: &str) {
        self.0.known.lock().managed.insert(name.to_owned(), None);
        self.0.changed.send_replace(());
    }

    /// Forgets a managed plugin.
    pub fn remove(&self, name: &str) {
        self.0.known.lock().managed.remove(name);
        self.0.changed.send_replace(());
    }

    /// Whether there is a plugin of this name; what it can do is not asked.
    ///
    /// # Errors
    /// There is none, or it is disabled.
    pub fn expect(&self, name: &str) -> Result<(), PluginError> {
        self.find(name).map(drop)
    }

    /// The plugin of a name, if it can do what is asked of it. A plugin that was not used before is activated.
    ///
    /// # Errors
    /// There is none, it is disabled, cannot be reached or does something else.
    pub async fn get(&self, name: &str, capability: Capability) -> Result<Plugin, PluginError> {
        let plugin = self.find(name)?;
        let is_new = plugin.capabilities().is_empty();
        let can_do_it = plugin.activate(TIMEOUT).await?.contains(&capability);
        if is_new {
            self.0.changed.send_replace(());
        }
        if can_do_it {
            return Ok(plugin);
        }
        Err(PluginError::NotImplemented {
            plugin: plugin.name().to_owned(),
            capability: capability.name(),
        })
    }

    /// As [`Plugins::get`], for what exists already and needs its plugin: one that is not there yet is waited for, as
    /// after a boot.
    ///
    /// # Errors
    /// As [`Plugins::get`].
    pub async fn wait_for(
        &self,
        name: &str,
        capability: Capability,
    ) -> Result<Plugin, PluginError> {
        let give_up = Instant::now() + self.0.config.start_timeout;
        let mut backoff = Backoff::polling(Duration::from_millis(50), Duration::from_secs(2));
        let mut changed = self.0.changed.subscribe();
        loop {
            match self.get(name, capability).await {
                Err(error) if error.is_absent() && Instant::now() < give_up => {}
                found => return found,
            }
            // A managed plugin announces itself; a new discovery file may be noticed a little later.
            let look_again = (Instant::now() + backoff.next_delay()).min(give_up);
            let _ = timeout_at(look_again, changed.changed()).await;
        }
    }

    /// Those that run, without asking any: of plugins that were never used it is not known what they can do.
    #[must_use]
    pub fn known(&self) -> Vec<Plugin> {
        let known = self.0.known.lock();
        let managed = known.managed.values().flatten();
        let mut plugins: Vec<_> = managed.chain(known.found.values()).cloned().collect();
        plugins.sort_by(|a, b| a.name().cmp(b.name()));
        plugins
    }

    /// Activates all plugins that have discovery files, concurrently, and forgets those whose files are gone. One
    /// that does not respond is not waited for long.
    pub async fn survey(&self) {
        let names = discovery::names(&self.0.config.directories);
        self.0
            .known
            .lock()
            .found
            .retain(|name, _| names.contains(name));
        let mut asked = tokio::task::JoinSet::new();
        for name in names {
            let Ok(plugin) = self.find(&name) else {
                continue;
            };
            if plugin.capabilities().is_empty() {
                asked.spawn(boxed(async move {
                    if let Err(error) = plugin.activate(plugin.glance()).await {
                        tracing::debug!(%error, "plugin is not responding");
                    }
                }));
            }
        }
        let is_news = !asked.is_empty();
        while asked.join_next().await.is_some() {}
        if is_news {
            self.0.changed.send_replace(());
        }
    }

    /// Notifies subscribers that plugins were added or removed.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<()> {
        self.0.changed.subscribe()
    }

    /// Registers a user of a plugin, whether or not the plugin exists. A managed plugin with users is neither disabled
    /// nor removed.
    #[must_use]
    pub fn hold(&self, name: &str) -> PluginUse {
        let name = with_tag(name).unwrap_or_else(|| name.to_owned());
        *self.0.known.lock().users.entry(name.clone()).or_default() += 1;
        PluginUse {
            plugins: self.clone(),
            name,
        }
    }

    /// Holds a container's FIFO until [`Plugins::close_log`], so that its log plugin sees no end of file.
    pub fn keep_log_open(&self, container: &str, fifo: OwnedFd) {
        self.0.known.lock().logs.insert(container.to_owned(), fifo);
    }

    pub fn close_log(&self, container: &str) {
        self.0.known.lock().logs.remove(container);
    }

    /// How many volumes, networks and others use a plugin.
    #[must_use]
    pub fn users(&self, name: &str) -> usize {
        let name = with_tag(name).unwrap_or_else(|| name.to_owned());
        let known = self.0.known.lock();
        known.users.get(&name).copied().unwrap_or_default()
    }

    /// A managed plugin, or one with a discovery file, whether or not it is activated.
    fn find(&self, name: &str) -> Result<Plugin, PluginError> {
        let managed = with_tag(name).and_then(|name| {
            let plugin = self.0.known.lock().managed.get(&name).cloned()?;
            Some(plugin.ok_or(PluginError::Disabled(name)))
        });
        if let Some(plugin) = managed {
            return plugin;
        }
        let address = discovery::find(&self.0.config.directories, name)?;
        let mut known = self.0.known.lock();
        let Some(address) = address else {
            known.found.remove(name);
            return Err(PluginError::NotFound(name.to_owned()));
        };
        match known.found.get(name) {
            Some(plugin) if *plugin.address() == address => Ok(plugin.clone()),
            // It is new, or listens elsewhere.
            _ => {
                let plugin = Plugin::found(name, address, self.0.config.start_timeout)?;
                known.found.insert(name.to_owned(), plugin.clone());
                Ok(plugin)
            }
        }
    }
}

/// The name of a managed plugin as lists have it: `sshfs` and `docker.io/library/sshfs` are `sshfs:latest`.
fn with_tag(name: &str) -> Option<String> {
    let reference = Reference::parse(name).ok()?;
    Some(reference.or_latest().familiar())
}
