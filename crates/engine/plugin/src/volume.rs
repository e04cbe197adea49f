//! Volume plugins: `VolumeDriver`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::capability::Capability;
use crate::client::{LONG_TIMEOUT, TIMEOUT};
use crate::error::PluginError;
use crate::plugin::Plugin;
use crate::registry::Plugins;

/// A plugin that has volumes.
#[derive(Debug, Clone)]
pub struct VolumeDriver(Plugin);

/// A volume as its plugin describes it.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct PluginVolume {
    pub name: String,
    /// The path on this host; empty while it is mounted nowhere.
    pub mountpoint: PathBuf,
    pub created_at: String,
    /// Whatever the plugin reports about it.
    pub status: Option<Value>,
}

/// What an answer holds besides an error.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Answer {
    mountpoint: PathBuf,
    volume: Option<PluginVolume>,
    volumes: Vec<PluginVolume>,
    capabilities: Capabilities,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Capabilities {
    scope: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Mount<'a> {
    name: &'a str,
    #[serde(rename = "ID")]
    id: &'a str,
}

impl VolumeDriver {
    /// The volume plugin of a name.
    ///
    /// # Errors
    /// There is none, or it has no volumes.
    pub async fn get(plugins: &Plugins, name: &str) -> Result<Self, PluginError> {
        plugins.get(name, Capability::Volume).await.map(Self)
    }

    /// The same for a volume that exists: its plugin may still be starting.
    ///
    /// # Errors
    /// It did not come in time, or has no volumes.
    pub async fn wait_for(plugins: &Plugins, name: &str) -> Result<Self, PluginError> {
        plugins.wait_for(name, Capability::Volume).await.map(Self)
    }

    /// Activates all plugins and returns those for volumes.
    pub async fn all(plugins: &Plugins) -> Vec<Self> {
        plugins.survey().await;
        let mut known = plugins.known();
        known.retain(|plugin| plugin.capabilities().contains(&Capability::Volume));
        known.into_iter().map(Self).collect()
    }

    #[must_use]
    pub fn name(&self) -> &str {
        self.0.name()
    }

    /// Makes a volume. Most plugins take it as it is when it exists.
    pub async fn create(
        &self,
        name: &str,
        options: &BTreeMap<String, String>,
    ) -> Result<(), PluginError> {
        let request = json!({ "Name": name, "Opts": options });
        self.call("Create", &request, LONG_TIMEOUT)
            .await
            .map(|_| ())
    }

    /// Deletes a volume.
    pub async fn remove(&self, name: &str) -> Result<(), PluginError> {
        self.call("Remove", &json!({ "Name": name }), LONG_TIMEOUT)
            .await
            .map(|_| ())
    }

    /// Has the volume mounted for a user, and returns where. Each mount needs an `id` of its own.
    pub async fn mount(&self, name: &str, id: &str) -> Result<PathBuf, PluginError> {
        let answer = self
            .call("Mount", &Mount { name, id }, LONG_TIMEOUT)
            .await?;
        match answer.mountpoint.as_os_str().is_empty() {
            false => self.0.host_path(&answer.mountpoint),
            true => self.path(name).await,
        }
    }

    /// Tells that a user is gone.
    pub async fn unmount(&self, name: &str, id: &str) -> Result<(), PluginError> {
        self.call("Unmount", &Mount { name, id }, LONG_TIMEOUT)
            .await
            .map(|_| ())
    }

    /// Where a volume is; empty if that is not known.
    pub async fn path(&self, name: &str) -> Result<PathBuf, PluginError> {
        let answer = self.call("Path", &json!({ "Name": name }), TIMEOUT).await?;
        self.on_host(&answer.mountpoint)
    }

    /// Describes a volume; nothing if the plugin has none of that name. Plugins have no common word for that, so every
    /// refusal counts as one.
    pub async fn inspect(&self, name: &str) -> Result<Option<PluginVolume>, PluginError> {
        self.look_for(name, TIMEOUT).await
    }

    /// The same for a volume that may belong to any driver: a plugin that hangs is not waited for.
    pub async fn has(&self, name: &str) -> bool {
        let found = self.look_for(name, self.0.glance()).await;
        found.is_ok_and(|volume| volume.is_some())
    }

    async fn look_for(
        &self,
        name: &str,
        limit: Duration,
    ) -> Result<Option<PluginVolume>, PluginError> {
        match self.call("Get", &json!({ "Name": name }), limit).await {
            Ok(answer) => answer.volume.map(|volume| self.placed(volume)).transpose(),
            Err(error) if error.is_refusal() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// All volumes of the plugin. It is not waited for long, since the list is one of several.
    pub async fn list(&self) -> Result<Vec<PluginVolume>, PluginError> {
        let answer = self.call("List", &json!({}), self.0.glance()).await?;
        let volumes = answer.volumes.into_iter();
        volumes.map(|volume| self.placed(volume)).collect()
    }

    /// `global` if every host has the same volumes, else `local`. Reporting this is optional.
    pub async fn scope(&self) -> &'static str {
        let ask = async || match self.call("Capabilities", &json!({}), self.0.glance()).await {
            Ok(answer) if answer.capabilities.scope.eq_ignore_ascii_case("global") => Ok("global"),
            // It is asked again.
            Err(error) if error.is_silence() => Err(error),
            _ => Ok("local"),
        };
        let scope = self.0.volume_scope().get_or_try_init(ask).await;
        scope.copied().unwrap_or("local")
    }

    async fn call(
        &self,
        method: &str,
        request: &impl Serialize,
        limit: Duration,
    ) -> Result<Answer, PluginError> {
        let method = format!("VolumeDriver.{method}");
        self.0.call(&method, request, limit).await
    }

    fn placed(&self, volume: PluginVolume) -> Result<PluginVolume, PluginError> {
        Ok(PluginVolume {
            mountpoint: self.on_host(&volume.mountpoint)?,
            ..volume
        })
    }

    fn on_host(&self, path: &Path) -> Result<PathBuf, PluginError> {
        match path.as_os_str().is_empty() {
            true => Ok(PathBuf::new()),
            false => self.0.host_path(path),
        }
    }
}
