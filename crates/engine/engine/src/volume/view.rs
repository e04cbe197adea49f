//! Describes volumes.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;

use skep_objects::api::volume::{UsageData, Volume, VolumeList};

use super::plugin_view::{Listed, record_view};
use super::record::VolumeRecord;
use super::{Entry, Volumes, bytes_below, device, joined};
use crate::error::Result;
use crate::filters::Filters;

impl Volumes {
    /// One volume.
    ///
    /// # Errors
    /// `get x: no such volume`.
    pub async fn inspect(&self, name: &str) -> Result<Volume> {
        let record = self.known().get(name).map(|entry| entry.record.clone());
        match record {
            Some(record) if record.driver.is_empty() || record.is_image() => Ok(self.view(&record)),
            record => self.inspect_by_plugin(name, record.as_ref()).await,
        }
    }

    /// A volume as this host's record has it. No plugin is asked.
    #[must_use]
    pub fn stored(&self, name: &str) -> Option<Volume> {
        let record = self.known().get(name)?.record.clone();
        Some(self.view(&record))
    }

    /// Of all volumes that this host has a record of.
    #[must_use]
    pub fn names(&self) -> BTreeSet<String> {
        self.known().keys().cloned().collect()
    }

    /// Volumes by name.
    ///
    /// # Errors
    /// An unknown filter.
    pub async fn list(&self, filters: &Filters) -> Result<VolumeList> {
        filters.validate(&["dangling", "driver", "label", "name"])?;
        let dangling = filters.flag("dangling")?;
        let is_wanted = |volume: &Volume, is_used: bool| {
            dangling.is_none_or(|dangling| dangling != is_used)
                && filters.exact("driver", &volume.driver)
                && filters.pattern("name", &volume.name)
                && filters.labels("label", &volume.labels.clone().unwrap_or_default())
        };
        let listed = match filters.exact("driver", "local") && filters.contains("driver") {
            // The filter excludes the volumes of plugins.
            true => Listed::default(),
            false => self.list_by_plugins().await,
        };
        let known = self.known();
        let own = known.values().filter(|entry| entry.by_plugin.is_none());
        let mut volumes: Vec<Volume> = own.map(|entry| self.view(&entry.record)).collect();
        // A name is that of one volume: the one that this host has a record of.
        let is_other = |volume: &Volume| {
            let entry = known.get(&volume.name);
            entry.is_some_and(|entry| entry.driver() != volume.driver)
        };
        volumes.extend(listed.volumes.into_iter().filter(|it| !is_other(it)));
        volumes.retain(|volume| {
            let entry = known.get(&volume.name);
            let is_used = |it: &Entry| !it.users.is_empty() || !it.record.copied.is_empty();
            is_wanted(volume, entry.is_some_and(is_used))
        });
        volumes.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(VolumeList {
            volumes: Some(volumes),
            warnings: Some(listed.warnings).filter(|warnings| !warnings.is_empty()),
        })
    }

    /// This host's volumes with their size and number of users, without those of plugins.
    ///
    /// # Errors
    /// A directory that cannot be read.
    pub async fn usage(&self) -> Result<Vec<Volume>> {
        let entries: Vec<Entry> = self.known().values().cloned().collect();
        let volumes = self.clone();
        let measure = move || {
            let view = |entry: Entry| {
                let size = volumes.size(&entry);
                let usage = UsageData {
                    ref_count: i64::try_from(entry.users.len()).unwrap_or(i64::MAX),
                    // -1 means "not known".
                    size: size.map_or(-1, |size| i64::try_from(size).unwrap_or(i64::MAX)),
                };
                Volume {
                    usage_data: Some(usage),
                    ..volumes.view(&entry.record)
                }
            };
            entries
                .into_iter()
                .filter(|it| it.by_plugin.is_none())
                .map(view)
                .collect()
        };
        skep_async::spawn_blocking(measure).await.map_err(joined)
    }

    /// How much room a volume takes on this host. Nothing for the content of a device: a remote server may be slow.
    fn size(&self, entry: &Entry) -> Option<u64> {
        let name = &entry.record.name;
        if entry.record.is_image() {
            let image = std::fs::metadata(self.image(name)).ok()?;
            return Some(image.blocks() * 512);
        }
        let device = entry.record.options.as_ref().and_then(device::of);
        device.is_none().then(|| bytes_below(&self.data_dir(name)))
    }

    pub(super) fn view(&self, record: &VolumeRecord) -> Volume {
        if !record.driver.is_empty() && !record.is_image() {
            return record_view(record);
        }
        Volume {
            created_at: record.created.clone(),
            driver: match record.driver.as_str() {
                "" => "local".to_owned(),
                driver => driver.to_owned(),
            },
            labels: record.labels.clone(),
            mountpoint: self.data_dir(&record.name).display().to_string(),
            name: record.name.clone(),
            options: record.options.clone(),
            scope: match record.copied.is_empty() {
                true => "local".to_owned(),
                false => "global".to_owned(),
            },
            status: self.replication_status(&record.copied),
            ..Volume::default()
        }
    }
}
