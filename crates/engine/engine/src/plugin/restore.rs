//! Restores the plugins on disk when the daemon starts.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::entry::Entry;
use super::record::Record;
use super::{IMAGE_PREFIX, ManagedPlugins, mounts};
use crate::background::blocking;
use crate::error::{EngineError, Result};

impl ManagedPlugins {
    /// Reads all plugins. Programs that run on are taken over; those that are missing are started in the background.
    pub(crate) async fn restore(&self) -> Result<()> {
        let root = self.0.root.clone();
        if !root.exists() {
            return Ok(());
        }
        let plugins = self.clone();
        blocking(move || plugins.read_all()).await??;
        let all: Vec<_> = self.0.all.lock().values().cloned().collect();
        let is_enabled = |id: &str| all.iter().any(|it| it.id == id && it.is_enabled());
        self.0.programs.sweep(is_enabled).await;
        let enabled = all.iter().filter(|entry| entry.is_enabled());
        futures::future::join_all(enabled.map(|entry| self.take_up(entry))).await;
        Ok(())
    }

    /// The bundle directories of the plugins' programs; only those that run have one.
    pub(crate) fn bundles(&self) -> Vec<PathBuf> {
        let all = self.0.all.lock();
        let bundle = |entry: &Arc<Entry>| self.0.programs.bundle(&entry.id);
        all.values().map(bundle).collect()
    }

    async fn take_up(&self, entry: &Arc<Entry>) {
        let record = entry.record();
        let is_on_host_network = entry.placed(&record).is_on_host_network();
        let run = self.0.programs.find(&entry.id, is_on_host_network).await;
        self.supervise(entry, run);
        if let Err(error) = self.register(entry) {
            tracing::warn!(plugin.id = %entry.id, plugin.name = %record.plugin.name, %error, "plugin cannot be used");
        }
    }

    fn read_all(&self) -> Result<()> {
        let root = &self.0.root;
        for found in std::fs::read_dir(root).map_err(EngineError::io("read", root))? {
            let folder = found.map_err(EngineError::io("read", root))?.path();
            match Record::load(&folder) {
                Ok(record) if folder.ends_with(&record.plugin.id) => {
                    remove_old_images(&folder, &record.image);
                    if let Err(error) = self.add(record) {
                        let folder = folder.display();
                        tracing::error!(plugin.dir = %folder, %error, "plugin is skipped");
                    }
                }
                // What was being installed or removed.
                Ok(_) => remove_leftover(&folder),
                Err(error) if error.is_missing_file() => remove_leftover(&folder),
                Err(error) => {
                    let folder = folder.display();
                    tracing::error!(plugin.dir = %folder, %error, "reading the record of a plugin failed; the plugin is skipped");
                }
            }
        }
        Ok(())
    }

    /// Takes a plugin among the others, unless one has its name.
    pub(super) fn add(&self, record: Record) -> Result<()> {
        let mut all = self.0.all.lock();
        let name = &record.plugin.name;
        if all.values().any(|entry| entry.name() == *name) {
            let why = format!("plugin {name} already exists");
            return Err(EngineError::conflict(why));
        }
        if !record.plugin.enabled {
            self.0.enabled.disable(name);
        }
        let entry = Entry::new(&self.0, record);
        all.insert(entry.id.clone(), Arc::new(entry));
        Ok(())
    }
}

/// Removes images that an upgrade has brought or replaced, when a crash came before its end.
fn remove_old_images(folder: &Path, image: &str) {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    for entry in entries {
        let name = entry.file_name();
        if name.as_encoded_bytes().starts_with(IMAGE_PREFIX.as_bytes()) && name != image {
            remove_leftover(&entry.path());
        }
    }
}

fn remove_leftover(folder: &Path) {
    if let Err(error) = mounts::remove_folder(folder) {
        let folder = folder.display();
        tracing::warn!(plugin.dir = %folder, %error, "removing the leftover of a plugin failed");
    }
}
