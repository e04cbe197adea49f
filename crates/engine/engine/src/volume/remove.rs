//! Removes volumes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use skep_objects::ErrorKind;
use skep_objects::api::volume::VolumePrune;
use skep_objects::ids::new_hex_id;
use skep_plugin::PluginError;
use skep_plugin::volume::VolumeDriver;

use super::plugin_mounts::wait;
use super::{ANONYMOUS, Volumes, bytes_below, joined, no_such};
use crate::error::{EngineError, Result};
use crate::filters::Filters;

impl Volumes {
    /// Removes a volume; `force` ignores that there is none.
    ///
    /// # Errors
    /// It is in use.
    pub async fn remove(&self, name: &str, force: bool) -> Result<()> {
        let volumes = self.clone();
        let name = name.to_owned();
        skep_async::spawn_blocking(move || match volumes.remove_now(&name, force) {
            Err(error) if force && error.kind() == ErrorKind::NotFound => Ok(()),
            result => result,
        })
        .await
        .map_err(joined)?
    }

    /// With `force` a volume is forgotten even if its plugin does not delete it. Blocks.
    pub(crate) fn remove_now(&self, name: &str, force: bool) -> Result<()> {
        self.in_turn(name, || {
            let by_plugin = match self.plugin_mounts(name) {
                Ok(None) => None,
                Ok(Some(mounts)) => Some(mounts.driver.clone()),
                // Another host may have made it.
                Err(missing) => match wait(self.find_driver(name)) {
                    Some(driver) => {
                        return self.delete_by_plugin(name, driver.name());
                    }
                    None => return Err(missing),
                },
            };
            self.refuse_removal_of_replica(name, force)?;
            self.check_unused(name)?;
            self.unmount(name, "");
            if let Some(driver) = &by_plugin
                && let Err(error) = self.delete_by_plugin(name, driver)
            {
                if !force {
                    return Err(error);
                }
                tracing::warn!(volume.name = %name, %error, "volume record removed, but its plugin failed to delete the volume");
            }
            self.delete_now(name)
        })
    }

    /// Deletes what this host has of an unused volume. Blocks.
    pub(super) fn delete_now(&self, name: &str) -> Result<()> {
        self.check_unused(name)?;
        self.unmount(name, "");
        let driver = match self.known().get(name) {
            Some(entry) => entry.driver().to_owned(),
            None => return Err(no_such(name)),
        };
        let doomed = self.take_out(name)?;
        let removed = skep_image::tree::remove_all(&doomed);
        let attributes = BTreeMap::from([("driver".to_owned(), driver)]);
        self.event("destroy", name, attributes);
        removed.map_err(EngineError::io("remove", doomed))
    }

    fn delete_by_plugin(&self, name: &str, driver: &str) -> Result<()> {
        let deleted = async {
            let driver = VolumeDriver::get(&self.0.plugins, driver).await?;
            // If it was already deleted, the request is fulfilled.
            match driver.inspect(name).await? {
                Some(_) => driver.remove(name).await,
                None => Ok(()),
            }
        };
        wait(deleted).map_err(|error: PluginError| {
            EngineError::refused(error.kind(), format!("remove {name}: {error}"))
        })
    }

    fn check_unused(&self, name: &str) -> Result<()> {
        let known = self.known();
        let entry = known.get(name).ok_or_else(|| no_such(name))?;
        if entry.users.is_empty() {
            return Ok(());
        }
        let users: Vec<&str> = entry.users.iter().map(String::as_str).collect();
        Err(EngineError::conflict(format!(
            "remove {name}: volume is in use - [{}]",
            users.join(", ")
        )))
    }

    /// Removes an unused volume. Its directory is renamed and deleted afterwards, because deleting
    /// takes long and must not block other requests. After a crash the next start deletes it.
    fn take_out(&self, name: &str) -> Result<PathBuf> {
        self.check_unused(name)?;
        let mut known = self.known();
        let (dir, doomed) = (
            self.dir(name),
            self.0.root.join(format!("{DOOMED}{}", new_hex_id())),
        );
        match std::fs::rename(&dir, &doomed) {
            // It was removed manually.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                std::fs::create_dir(&doomed).map_err(EngineError::io("create", &doomed))?;
            }
            result => result.map_err(EngineError::io("rename", &dir))?,
        }
        known.remove(name);
        Ok(doomed)
    }

    /// Removes unused volumes; only anonymous ones unless the filter `all` is true. Those in `kept` stay.
    ///
    /// # Errors
    /// An unknown filter.
    pub async fn prune(&self, filters: &Filters, kept: &BTreeSet<String>) -> Result<VolumePrune> {
        filters.validate(&["all", "label", "label!"])?;
        let all = filters.flag("all")?.unwrap_or(false);
        let wanted: Vec<String> = self
            .known()
            .values()
            .filter(|entry| {
                // As with Docker, only those of the local driver.
                entry.record.driver.is_empty()
                    && entry.users.is_empty()
                    && !kept.contains(&entry.record.name)
                    && (all || entry.labels().contains_key(ANONYMOUS))
            })
            .filter(|entry| {
                filters.labels("label", entry.labels()) && filters.labels_absent(entry.labels())
            })
            .map(|entry| entry.record.name.clone())
            .collect();
        let volumes = self.clone();
        let remove = move || {
            let mut pruned = VolumePrune {
                volumes_deleted: Some(Vec::new()),
                ..VolumePrune::default()
            };
            for name in wanted {
                let size = bytes_below(&volumes.data_dir(&name));
                if volumes.remove_now(&name, false).is_ok() {
                    pruned.space_reclaimed += size;
                    pruned.volumes_deleted.get_or_insert_default().push(name);
                }
            }
            pruned
        };
        let pruned = skep_async::spawn_blocking(remove).await.map_err(joined)?;
        let reclaimed =
            BTreeMap::from([("reclaimed".to_owned(), pruned.space_reclaimed.to_string())]);
        self.0.events.publish("volume", "prune", "", reclaimed);
        Ok(pruned)
    }
}

/// Deletes directories that a crash left, in the background.
pub(super) fn remove_behind(doomed: Vec<PathBuf>) {
    if doomed.is_empty() {
        return;
    }
    std::thread::spawn(move || {
        for dir in doomed {
            if let Err(error) = skep_image::tree::remove_all(&dir) {
                tracing::warn!(volume.dir = %dir.display(), %error, "deleting the files of a removed volume failed");
            }
        }
    });
}

/// The prefix of directories that are being deleted. No volume name begins with it.
pub(super) const DOOMED: &str = ".removed-";
