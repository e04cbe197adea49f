//! The record of a migrated local network. The next daemon creates the kernel state.

use std::path::Path;

use skep_objects::api::network::Network;

use super::RecordFile;
use crate::error::Result;
use crate::network::NetworkRecord;

/// A network as `inspect` shows it, with the subnets that it has.
#[derive(Debug, Clone, Default)]
pub struct AdoptedNetwork {
    pub network: Network,
    /// Subnets among them that the other engine chose, because none were requested.
    pub chosen_subnets: Vec<String>,
}

impl AdoptedNetwork {
    /// Its record.
    ///
    /// # Errors
    /// It cannot be written as JSON.
    pub fn record(&self) -> Result<RecordFile> {
        let network = &self.network;
        let option = |name: &str| network.options.as_ref()?.get(name).cloned();
        let bridge = match option("com.docker.network.bridge.name") {
            Some(name) if !name.is_empty() => name,
            _ => format!("br-{}", network.id.get(..12).unwrap_or(&network.id)),
        };
        let record = NetworkRecord {
            version: 1,
            id: network.id.clone(),
            name: network.name.clone(),
            created: network.created.clone(),
            driver: network.driver.clone(),
            no_ipv4: !network.enable_ipv4,
            enable_ipv6: network.enable_ipv6,
            internal: network.internal,
            attachable: network.attachable,
            config_only: network.config_only,
            config_from: network.config_from.network.clone(),
            ipam: network.ipam.clone(),
            chosen_subnets: self.chosen_subnets.clone(),
            options: network.options.clone(),
            labels: network.labels.clone(),
            bridge: match network.driver.as_str() {
                "bridge" => bridge,
                _ => String::new(),
            },
            ..NetworkRecord::default()
        };
        let file = format!("{}.json", record.id);
        RecordFile::of(Path::new("networks").join(file), &record)
    }
}
