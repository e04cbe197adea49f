//! Finds plugins by id or name, and lists them.

use std::sync::Arc;

use skep_objects::api::plugin::Plugin;
use skep_objects::reference::{Reference, is_hex_id};
use skep_plugin::Capability;

use super::ManagedPlugins;
use super::entry::Entry;
use crate::error::{EngineError, Result};
use crate::filters::Filters;

impl ManagedPlugins {
    /// A plugin by its id, its name with or without the tag `latest`, or the unique beginning of its id.
    pub(super) fn find(&self, reference: &str) -> Result<Arc<Entry>> {
        let missing = || EngineError::not_found(format!("plugin {reference:?} not found"));
        let all = self.0.all.lock();
        if is_hex_id(reference) {
            return all.get(reference).cloned().ok_or_else(missing);
        }
        let named = Reference::parse(reference).map_err(|_| missing())?;
        if named.digest().is_some() {
            return Err(missing());
        }
        let name = named.or_latest().familiar();
        if let Some(entry) = all.values().find(|entry| entry.name() == name) {
            return Ok(entry.clone());
        }
        let mut begun = all.values().filter(|entry| entry.id.starts_with(reference));
        match (begun.next(), begun.next()) {
            (Some(entry), None) => Ok(entry.clone()),
            (None, _) => Err(missing()),
            (Some(_), Some(_)) => Err(EngineError::invalid(format!(
                "multiple plugins found for {reference:?}"
            ))),
        }
    }

    /// Describes one plugin.
    pub fn inspect(&self, reference: &str) -> Result<Plugin> {
        Ok(self.find(reference)?.plugin())
    }

    /// Those that services have installed: their ids, and those of the services.
    pub fn of_services(&self) -> Vec<(String, String)> {
        let all = self.0.all.lock();
        let services = all
            .values()
            .map(|entry| (entry.id.clone(), entry.record().service_id));
        services
            .filter(|(_, service)| !service.is_empty())
            .collect()
    }

    /// Lists plugins; the filters are `enabled` and `capability`.
    pub fn list(&self, filters: &Filters) -> Result<Vec<Plugin>> {
        filters.validate(&["capability", "enabled"])?;
        let enabled = filters.flag("enabled")?;
        let all = self.0.all.lock();
        let plugins = all.values().map(|entry| entry.plugin());
        let plugins = plugins.filter(|plugin| {
            enabled.is_none_or(|enabled| plugin.enabled == enabled)
                && can_all(plugin, |capability| filters.exact("capability", capability))
        });
        Ok(plugins.collect())
    }
}

/// Whether each capability of a plugin is one of those wanted, as Docker's filter has it.
fn can_all(plugin: &Plugin, is_wanted: impl Fn(&str) -> bool) -> bool {
    let mut types = plugin.config.interface.types.iter().flatten();
    types.all(|kind| match Capability::parse(kind) {
        Some(known) => is_wanted(known.name()),
        None => is_wanted(kind),
    })
}
