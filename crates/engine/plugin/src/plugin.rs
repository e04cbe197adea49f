//! [`Plugin`]: one plugin that is there, and its calls.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use skep_objects::api::decode::from_json;
use tokio::sync::OnceCell;

use crate::address::Address;
use crate::capability::Capability;
use crate::client::Client;
use crate::error::PluginError;
use crate::paths::PluginPaths;

/// A managed plugin that runs: an image that the daemon started.
#[derive(Debug, Clone)]
pub struct Managed {
    /// With its tag: `vieux/sshfs:latest`.
    pub name: String,
    pub address: Address,
    pub capabilities: Vec<Capability>,
    /// Directories of the plugin, and where the host has them, in the order in which they are mounted.
    pub paths: Vec<(PathBuf, PathBuf)>,
    /// The timeout for every call, if one is configured.
    pub timeout: Option<Duration>,
}

/// A plugin. A cheap clone.
#[derive(Debug, Clone)]
pub struct Plugin(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    name: String,
    address: Address,
    client: Client,
    /// Empty until first use, when unmanaged plugins are queried.
    capabilities: OnceCell<Vec<Capability>>,
    paths: PluginPaths,
    timeout: Option<Duration>,
    /// Whether the last call got no answer.
    is_silent: AtomicBool,
    /// Which hosts its volumes are for, once it was asked.
    volume_scope: OnceCell<&'static str>,
}

/// The answer to `Plugin.Activate`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Activated {
    implements: Vec<String>,
}

impl Plugin {
    /// An unmanaged plugin that runs on this host.
    pub(crate) fn found(
        name: &str,
        address: Address,
        start_timeout: Duration,
    ) -> Result<Self, PluginError> {
        Ok(Self(Arc::new(Inner {
            client: Client::new(name, &address, start_timeout)?,
            name: name.to_owned(),
            address,
            capabilities: OnceCell::new(),
            paths: PluginPaths::default(),
            timeout: None,
            is_silent: AtomicBool::new(false),
            volume_scope: OnceCell::new(),
        })))
    }

    pub(crate) fn managed(plugin: Managed, start_timeout: Duration) -> Result<Self, PluginError> {
        Ok(Self(Arc::new(Inner {
            client: Client::new(&plugin.name, &plugin.address, start_timeout)?,
            name: plugin.name,
            address: plugin.address,
            capabilities: OnceCell::new_with(Some(plugin.capabilities)),
            paths: PluginPaths::new(plugin.paths),
            timeout: plugin.timeout,
            is_silent: AtomicBool::new(false),
            volume_scope: OnceCell::new(),
        })))
    }

    /// The name that records and lists have: that of a managed plugin with its tag.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Whether both are one plugin in one run.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    #[must_use]
    pub fn address(&self) -> &Address {
        &self.0.address
    }

    /// What it can do, as far as that is known: nothing of a plugin that was never used.
    #[must_use]
    pub fn capabilities(&self) -> &[Capability] {
        self.0.capabilities.get().map_or(&[], Vec::as_slice)
    }

    /// Asks the plugin what it can do, once. Callers that come meanwhile wait for the same answer.
    pub(crate) async fn activate(&self, limit: Duration) -> Result<&[Capability], PluginError> {
        let ask = async || {
            let activated: Activated = self.call("Plugin.Activate", &(), limit).await?;
            let known = activated.implements.iter();
            Ok(known.filter_map(|name| Capability::parse(name)).collect())
        };
        let capabilities = self.0.capabilities.get_or_try_init(ask).await?;
        Ok(capabilities)
    }

    /// Calls a method such as `VolumeDriver.Create`. It fails if the plugin reports an error, or after `limit`.
    /// A plugin that is not listening yet gets the same time again, up to 30 seconds.
    pub async fn call<Answer: DeserializeOwned>(
        &self,
        method: &str,
        request: &impl Serialize,
        limit: Duration,
    ) -> Result<Answer, PluginError> {
        let limit = self.0.timeout.map_or(limit, |longest| longest.min(limit));
        let body = self.body(method, request)?;
        let answer = self.0.client.call(method, body, limit).await;
        let is_silent = answer.as_ref().is_err_and(PluginError::is_silence);
        self.0.is_silent.store(is_silent, Ordering::Relaxed);
        let answer = answer?;
        let bad = |error| {
            self.0
                .client
                .silent(method, format!("invalid response: {error}"))
        };
        from_json(crate::client::first_value(&answer)).map_err(bad)
    }

    /// The timeout when several plugins are queried, as for a list of all volumes. It is very short if the last call got no
    /// response.
    #[must_use]
    pub fn glance(&self) -> Duration {
        match self.0.is_silent.load(Ordering::Relaxed) {
            true => Duration::from_millis(200),
            false => Duration::from_secs(3),
        }
    }

    pub(crate) fn volume_scope(&self) -> &OnceCell<&'static str> {
        &self.0.volume_scope
    }

    /// The error of an answer that makes no sense.
    pub(crate) fn nonsense(&self, method: &str, why: &str) -> PluginError {
        self.0.client.silent(method, why.to_owned())
    }

    /// Calls a method whose answer is a stream. `limit` is for its beginning.
    pub async fn stream(
        &self,
        method: &str,
        request: &impl Serialize,
        limit: Duration,
    ) -> Result<reqwest::Response, PluginError> {
        let body = self.body(method, request)?;
        self.0.client.send(method, body, limit).await
    }

    fn body(&self, method: &str, request: &impl Serialize) -> Result<Vec<u8>, PluginError> {
        if self.has_own_paths()
            && let Address::Unix(socket) = self.address()
            && socket.is_symlink()
        {
            // It would have the daemon talk to another program of the host.
            return Err(self.nonsense(method, "its socket is a symbolic link"));
        }
        let bad = |error: serde_json::Error| self.0.client.silent(method, error.to_string());
        let body = serde_json::to_vec(request).map_err(bad)?;
        // A call without arguments has no body.
        Ok(if body == b"null" { Vec::new() } else { body })
    }

    /// Whether its paths are not the host's.
    #[must_use]
    pub fn has_own_paths(&self) -> bool {
        !self.0.paths.is_empty()
    }

    /// The host path for a path of the plugin. Unmanaged plugins use host paths.
    ///
    /// # Errors
    /// The path only goes from link to link.
    pub fn host_path(&self, path: &Path) -> Result<PathBuf, PluginError> {
        if !self.has_own_paths() {
            return Ok(path.to_owned());
        }
        let endless = || PluginError::Links {
            plugin: self.name().to_owned(),
            path: path.to_owned(),
        };
        self.0.paths.on_host(path).ok_or_else(endless)
    }
}
