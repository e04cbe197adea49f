//! Enables, disables, sets and removes plugins.

use std::sync::Arc;
use std::time::Duration;

use skep_objects::ErrorKind;
use skep_plugin::{Address, Capability, Managed};
use tokio::net::UnixStream;

use super::entry::Entry;
use super::{ManagedPlugins, mounts, settings};
use crate::background::blocking;
use crate::error::{EngineError, Result};

/// Default timeout for a plugin to start listening.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// Between the first two looks for its socket, and the longest between any two.
const POLL_INTERVAL: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(500)];

impl ManagedPlugins {
    /// Starts a plugin, and lets others use it once it listens. It has so many seconds for that and for each call; 0 is
    /// the usual time.
    pub async fn enable(&self, reference: &str, timeout_seconds: u64) -> Result<()> {
        let (plugins, entry) = (self.clone(), self.find(reference)?);
        self.uninterrupted(async move { plugins.enable_entry(&entry, timeout_seconds).await })
            .await
    }

    async fn enable_entry(&self, entry: &Arc<Entry>, timeout_seconds: u64) -> Result<()> {
        let _turn = entry.operation.lock().await;
        let name = entry.name();
        if entry.is_enabled() {
            return Err(failed(format!("plugin {name} is already enabled")));
        }
        self.0.programs.end(&entry.id).await;
        let run = self.start_program(entry).await?;
        self.supervise(entry, Some(run));
        let enabled = async {
            let start_timeout = within(timeout_seconds).unwrap_or(START_TIMEOUT);
            listens(entry, start_timeout).await?;
            entry.change(|record| {
                record.plugin.enabled = true;
                record.timeout_seconds = timeout_seconds;
            })?;
            // It may have exited between the two steps, when it would not have been restarted.
            match failure(entry) {
                Some(why) => Err(failed(format!("plugin {name} ended with {why}"))),
                None => self.register(entry),
            }
        };
        if let Err(error) = enabled.await {
            let undone = match entry.is_enabled() {
                true => entry.change(|record| record.plugin.enabled = false),
                false => Ok(()),
            };
            self.halt(entry).await;
            undone?;
            return Err(error);
        }
        self.publish("enable", &entry.plugin());
        Ok(())
    }

    /// Lets others use a plugin.
    pub(super) fn register(&self, entry: &Entry) -> Result<()> {
        let record = entry.record();
        let (plugin, placed) = (&record.plugin, entry.placed(&record));
        let types = plugin.config.interface.types.iter().flatten();
        let managed = Managed {
            address: Address::Unix(placed.socket()),
            capabilities: types.filter_map(|kind| Capability::parse(kind)).collect(),
            paths: placed.paths(),
            timeout: within(record.timeout_seconds),
            name: plugin.name.clone(),
        };
        let enabled = self.0.enabled.enable(managed);
        enabled.map_err(|error| EngineError::refused(error.kind(), error.to_string()))
    }

    /// Stops a plugin. A plugin in use is left running, unless `is_forced`.
    pub async fn disable(&self, reference: &str, is_forced: bool) -> Result<()> {
        let (plugins, entry) = (self.clone(), self.find(reference)?);
        let disable = async move {
            let _turn = entry.operation.lock().await;
            plugins.disable_entry(&entry, is_forced).await
        };
        self.uninterrupted(disable).await
    }

    async fn disable_entry(&self, entry: &Entry, is_forced: bool) -> Result<()> {
        let name = entry.name();
        if !entry.is_enabled() {
            return Err(failed(format!("plugin {name} is already disabled")));
        }
        self.refuse_used(&name, is_forced)?;
        entry.change(|record| record.plugin.enabled = false)?;
        self.end(entry).await;
        Ok(())
    }

    /// Ends a plugin whose record says already that it is disabled.
    pub(super) async fn end(&self, entry: &Entry) {
        self.0.enabled.disable(&entry.name());
        self.halt(entry).await;
        self.publish("disable", &entry.plugin());
    }

    fn refuse_used(&self, name: &str, is_forced: bool) -> Result<()> {
        match !is_forced && self.0.enabled.users(name) > 0 {
            true => Err(EngineError::conflict(format!("plugin {name} is in use"))),
            false => Ok(()),
        }
    }

    /// Stops the program of a plugin, and unmounts what it has mounted.
    pub(super) async fn halt(&self, entry: &Entry) {
        let supervisor = entry.supervisor.lock().take();
        if let Some(supervisor) = supervisor {
            supervisor.stop().await;
        }
        self.0.programs.end(&entry.id).await;
        entry.remove_sockets();
        let folder = entry.folder.clone();
        let unmounted = blocking(move || mounts::unmount_below(&folder)).await;
        if let Err(error) = unmounted.and_then(|unmounted| unmounted) {
            tracing::warn!(plugin.id = %entry.id, %error, "removing the mounts of a plugin failed");
        }
    }

    /// Ends all programs, as with the host. The next daemon starts them again.
    pub(crate) async fn stop_all(&self) {
        let all: Vec<_> = self.0.all.lock().values().cloned().collect();
        let running = all.iter().filter(|entry| entry.is_enabled());
        futures::future::join_all(running.map(|entry| self.halt(entry))).await;
    }

    /// Changes settings of a disabled plugin.
    pub async fn set(&self, reference: &str, words: &[String]) -> Result<()> {
        let entry = self.find(reference)?;
        let _turn = entry.operation.lock().await;
        if entry.is_enabled() {
            let why = "cannot set on an active plugin, disable plugin before setting";
            return Err(failed(why.to_owned()));
        }
        let settings = settings::changed(&entry.plugin(), words)?;
        entry.change(|record| record.plugin.settings = settings)
    }

    /// Removes a plugin, with all that it has written.
    pub async fn remove(&self, reference: &str, is_forced: bool) -> Result<()> {
        let (plugins, entry) = (self.clone(), self.find(reference)?);
        self.uninterrupted(async move { plugins.remove_entry(&entry, is_forced).await })
            .await
    }

    async fn remove_entry(&self, entry: &Arc<Entry>, is_forced: bool) -> Result<()> {
        let _turn = entry.operation.lock().await;
        let plugin = entry.plugin();
        let name = &plugin.name;
        if !self.0.all.lock().contains_key(&entry.id) {
            let why = format!("plugin {name:?} not found");
            return Err(EngineError::not_found(why));
        }
        self.refuse_used(name, is_forced)?;
        if plugin.enabled {
            if !is_forced {
                return Err(EngineError::conflict(format!("plugin {name} is enabled")));
            }
            self.disable_entry(entry, true).await?;
        }
        let folder = entry.folder.clone();
        let removed = self.0.root.join(format!("removed-{}", entry.id));
        let remove = move || {
            mounts::unmount_below(&folder)?;
            // From here on the plugin is removed, even after a crash.
            std::fs::rename(&folder, &removed).map_err(EngineError::io("rename", &folder))?;
            Ok::<_, EngineError>(removed)
        };
        let removed = blocking(remove).await??;
        self.0.all.lock().remove(&entry.id);
        self.0.enabled.remove(name);
        self.publish("remove", &plugin);
        blocking(move || mounts::remove_folder(&removed)).await?
    }
}

fn within(seconds: u64) -> Option<Duration> {
    (seconds > 0).then(|| Duration::from_secs(seconds))
}

/// Why the program of a plugin that is not enabled yet has ended.
fn failure(entry: &Entry) -> Option<String> {
    let supervisor = entry.supervisor.lock();
    let failure = supervisor.as_ref().map(|it| it.failure.borrow().clone());
    failure.flatten()
}

/// Waits until the plugin takes a connection.
async fn listens(entry: &Entry, timeout: Duration) -> Result<()> {
    let record = entry.record();
    let (plugin, placed) = (&record.plugin, entry.placed(&record));
    let name = &plugin.name;
    if plugin.config.interface.socket.is_empty() {
        return Ok(());
    }
    let socket = placed.socket();
    let [mut interval, longest] = POLL_INTERVAL;
    let look = async {
        loop {
            if UnixStream::connect(&socket).await.is_ok() {
                return Ok(());
            }
            if let Some(why) = failure(entry) {
                let why = format!("plugin {name} ended with {why}");
                return Err(failed(why));
            }
            tokio::time::sleep(interval).await;
            interval = (interval * 2).min(longest);
        }
    };
    let looked = tokio::time::timeout(timeout, look).await;
    looked.unwrap_or_else(|_| {
        let (socket, seconds) = (&plugin.config.interface.socket, timeout.as_secs());
        let why = format!("plugin {name} does not listen on {socket} after {seconds} seconds");
        Err(failed(why))
    })
}

fn failed(text: String) -> EngineError {
    EngineError::refused(ErrorKind::Internal, text)
}
