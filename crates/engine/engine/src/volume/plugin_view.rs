//! Describes volumes of plugins, by what the plugins and the records say.

use std::collections::{BTreeMap, BTreeSet};

use skep_objects::ErrorKind;
use skep_objects::api::volume::Volume;
use skep_plugin::PluginError;
use skep_plugin::volume::{PluginVolume, VolumeDriver};

use super::{VolumeRecord, Volumes, no_such};
use crate::error::{EngineError, Result};

/// Volumes of plugins, and what is wrong with plugins that gave none.
#[derive(Debug, Default)]
pub(super) struct Listed {
    pub volumes: Vec<Volume>,
    pub warnings: Vec<String>,
}

/// A volume as its plugin describes it; labels and options are only in the record.
pub(super) fn view(
    driver: &VolumeDriver,
    scope: &str,
    record: Option<&VolumeRecord>,
    found: PluginVolume,
) -> Volume {
    let record = record.cloned().unwrap_or_default();
    let given = |text: String, other: String| if text.is_empty() { other } else { text };
    Volume {
        created_at: given(found.created_at, record.created),
        driver: driver.name().to_owned(),
        labels: record.labels,
        mountpoint: found.mountpoint.display().to_string(),
        name: given(record.name, found.name),
        options: record.options,
        scope: scope.to_owned(),
        status: found.status,
        ..Volume::default()
    }
}

/// What is known without the plugin.
pub(super) fn record_view(record: &VolumeRecord) -> Volume {
    Volume {
        created_at: record.created.clone(),
        driver: record.driver.clone(),
        labels: record.labels.clone(),
        name: record.name.clone(),
        options: record.options.clone(),
        scope: "local".to_owned(),
        ..Volume::default()
    }
}

impl Volumes {
    /// A volume that a plugin has, whether or not this host has a record of it.
    pub(super) async fn inspect_by_plugin(
        &self,
        name: &str,
        record: Option<&VolumeRecord>,
    ) -> Result<Volume> {
        let driver = match record {
            None => self.find_driver(name).await.ok_or_else(|| no_such(name))?,
            Some(record) => VolumeDriver::get(&self.0.plugins, &record.driver)
                .await
                .map_err(|error| unknown(name, &record.driver, &error))?,
        };
        let found = driver.inspect(name).await;
        let found = found.map_err(|error| unknown(name, driver.name(), &error))?;
        let found = found.ok_or_else(|| no_such(name))?;
        Ok(view(&driver, driver.scope().await, record, found))
    }

    /// All volumes of plugins. Plugins are asked side by side, and one that does not answer is named.
    pub(super) async fn list_by_plugins(&self) -> Listed {
        let records: BTreeMap<String, VolumeRecord> = self
            .known()
            .values()
            .filter(|entry| entry.by_plugin.is_some())
            .map(|entry| (entry.record.name.clone(), entry.record.clone()))
            .collect();
        let drivers = VolumeDriver::all(&self.0.plugins).await;
        let lists = drivers.iter().map(|driver| list_of(driver, &records));
        let lists = futures::future::join_all(lists).await;
        let mut listed = Listed::default();
        let mut answered = BTreeSet::new();
        for (driver, list) in drivers.iter().zip(lists) {
            match list {
                Ok(volumes) => {
                    answered.insert(driver.name());
                    listed.volumes.extend(volumes);
                }
                Err(error) => listed
                    .warnings
                    .push(format!("list {}: {error}", driver.name())),
            }
        }
        let silent = records
            .values()
            .filter(|record| !answered.contains(&*record.driver));
        listed.volumes.extend(silent.map(record_view));
        listed
    }
}

async fn list_of(
    driver: &VolumeDriver,
    records: &BTreeMap<String, VolumeRecord>,
) -> Result<Vec<Volume>, PluginError> {
    let (volumes, scope) = (driver.list().await?, driver.scope().await);
    let views = volumes.into_iter().map(|found| {
        let record = records.get(&found.name);
        let record = record.filter(|record| record.driver == driver.name());
        view(driver, scope, record, found)
    });
    Ok(views.collect())
}

fn unknown(name: &str, driver: &str, error: &PluginError) -> EngineError {
    let text = format!(
        "get {name}: error while checking if volume \"{name}\" exists in driver \"{driver}\": {error}"
    );
    EngineError::refused(ErrorKind::Internal, text)
}
