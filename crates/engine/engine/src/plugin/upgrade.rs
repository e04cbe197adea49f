//! Other versions of plugins that are installed: `upgrade`, and services whose plugin changes.
//!
//! **Invariant.** The old version stays until the new one is on the disk.

use skep_image::tree::TempTree;
use skep_image::{PluginImage, Progress};
use skep_objects::api::plugin::PluginConfig;
use skep_objects::reference::Reference;

use super::entry::Entry;
use super::install::{PluginRequest, kept, new_image};
use super::{ManagedPlugins, mounts, settings};
use crate::background::blocking;
use crate::error::{EngineError, Result};

/// A downloaded version of a plugin. It is removed unless the upgrade completes.
struct Version {
    folder: TempTree,
    config: PluginConfig,
    image: PluginImage,
}

impl ManagedPlugins {
    /// Ensures that a service's plugin is installed as its spec requires. A plugin that is up to date, or whose registry
    /// is unreachable, is left unchanged.
    pub async fn provide(&self, name: &Reference, request: PluginRequest) -> Result<()> {
        let progress = Progress::none();
        let Ok(entry) = self.find(&name.familiar()) else {
            return self.install(name, request, &progress).await;
        };
        let record = entry.record();
        if record.service_id != request.service_id {
            let name = &record.plugin.name;
            return Err(EngineError::conflict(format!(
                "plugin already exists: {name}"
            )));
        }
        let remote = request.remote.clone().or_latest();
        let is_same = record.plugin.plugin_reference == remote.to_string()
            && record.plugin.settings == settings::with_env(&record.plugin.config, &request.env);
        if is_same {
            let asked = self.0.images.plugin_digest(&remote, &request.auth).await;
            if asked.is_ok_and(|digest| digest != record.manifest) {
                tracing::info!(plugin.id = %entry.id, plugin.name = %record.plugin.name, "plugin of a service is upgraded");
            } else {
                return Ok(());
            }
        }
        let next = self.version(&entry, &request, &progress).await?;
        let plugins = self.clone();
        self.uninterrupted(async move {
            let _turn = entry.operation.lock().await;
            plugins.replace(&entry, next, &request).await
        })
        .await
    }

    /// Replaces a disabled plugin by another version. What was set of it stays.
    pub async fn upgrade(
        &self,
        reference: &str,
        request: PluginRequest,
        progress: &Progress,
    ) -> Result<()> {
        let entry = self.find(reference)?;
        let _turn = entry.operation.lock().await;
        let old = entry.plugin();
        if old.enabled {
            return Err(EngineError::conflict(format!(
                "plugin must be disabled before upgrading: plugin {} is enabled",
                old.name
            )));
        }
        let next = self.version(&entry, &request, progress).await?;
        self.replace(&entry, next, &request).await
    }

    /// Downloads the new version of a plugin. The old version keeps running meanwhile.
    async fn version(
        &self,
        entry: &Entry,
        request: &PluginRequest,
        progress: &Progress,
    ) -> Result<Version> {
        let folder = new_image(&entry.folder)?;
        let (config, image) = self.pull(request, folder.path(), progress).await?;
        Ok(Version {
            folder,
            config,
            image,
        })
    }

    /// Switches a plugin to the downloaded version and stops the old program. If the write fails, the old version stays.
    async fn replace(&self, entry: &Entry, next: Version, request: &PluginRequest) -> Result<()> {
        let old = entry.record();
        let settings = match request.service_id.is_empty() {
            true => settings::upgraded(&old.plugin, &next.config),
            false => settings::with_env(&next.config, &request.env),
        };
        let name = next.folder.path().file_name().unwrap_or_default();
        entry.change(|record| {
            record.plugin.plugin_reference = request.remote.clone().or_latest().to_string();
            record.plugin.settings = settings;
            record.plugin.config = next.config;
            record.plugin.enabled = false;
            record.image = name.to_string_lossy().into_owned();
            record.manifest = next.image.manifest;
        })?;
        // The record has it: nothing is left to remove but the old one.
        kept(next.folder);
        if old.plugin.enabled {
            self.end(entry).await;
        }
        let before = entry.folder.join(&old.image);
        blocking(move || mounts::remove_folder(&before)).await?
    }
}
