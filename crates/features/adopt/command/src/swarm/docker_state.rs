//! `docker-state.json`: dockerd's record of its node's addresses, beside SwarmKit's own files.

use std::net::SocketAddr;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use skep_files::FileError;
use skep_node::Settings;
use skep_node::address::{Addresses, host_addresses};

use crate::error::{AdoptError, Result};
use crate::json::read_optional;

const FILE: &str = "docker-state.json";

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct DockerState {
    /// This host's address, as dockerd found it.
    pub local_addr: String,
    pub listen_addr: String,
    /// The advertise address that the user gave. Often empty on nodes that have joined.
    pub advertise_addr: String,
    pub data_path_addr: String,
    pub join_in_progress: bool,
    /// Fields that skep does not use, kept for a rollback.
    #[serde(flatten)]
    pub others: Map<String, Value>,
}

impl DockerState {
    /// Reads it from the swarm's directory; none outside a swarm.
    pub fn read(dir: &Path) -> Result<Option<Self>> {
        read_optional(&dir.join(FILE))
    }

    pub fn write(&self, dir: &Path) -> Result<()> {
        let path = dir.join(FILE);
        let text = serde_json::to_vec(self).map_err(|error| AdoptError::content(&path, error))?;
        let written = skep_files::replace(&path, &text, 0o600, skep_files::Durability::Full);
        Ok(written.map_err(FileError::on("write", &path))?)
    }

    /// The same as skep's settings. `known_as` is the address by which the other nodes know this one, if they do.
    pub fn settings(&self, known_as: &str) -> Result<Settings> {
        let refused = |error: &dyn std::fmt::Display| {
            AdoptError::Refused(format!("resolve this node's swarm addresses: {error}"))
        };
        let all = host_addresses(|_| false).map_err(|error| refused(&error))?;
        let host = Addresses::new(all);
        let listen = host.listen(&self.listen_addr);
        let listen = listen.map_err(|error| refused(&error))?;
        let given = [self.advertise_addr.as_str(), known_as, &self.local_addr];
        let given = given.into_iter().find(|given| !given.is_empty());
        let advertise = host.advertise(given.unwrap_or_default(), None, listen);
        let advertise = advertise.map_err(|error| refused(&error))?;
        let data_path = host.data_path(&self.data_path_addr);
        let mut settings = Settings::new(listen, advertise);
        settings.data_path_addr = data_path.map_err(|error| refused(&error))?;
        settings.advertise_interface = host.interface_of(advertise.ip());
        settings.listen_interface = host.interface_of(listen.ip());
        let data_path = settings.data_path_addr;
        settings.data_path_interface = data_path.and_then(|ip| host.interface_of(ip));
        Ok(settings)
    }

    /// Updates it from skep's current settings.
    pub fn update(&mut self, settings: &Settings) {
        let text = |addr: SocketAddr| addr.to_string();
        self.listen_addr = text(settings.listen_addr);
        self.advertise_addr = text(settings.advertise_addr);
        self.local_addr = settings.advertise_addr.ip().to_string();
        let data_path = settings.data_path_addr.map(|ip| ip.to_string());
        self.data_path_addr = data_path.unwrap_or_default();
        self.join_in_progress = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nodes_addresses_are_migrated_and_rolled_back() {
        let text = r#"{"LocalAddr":"192.0.2.7","RemoteAddr":"192.0.2.1:2377","ListenAddr":"0.0.0.0:2377","AdvertiseAddr":"",
            "DataPathAddr":"","DefaultAddressPool":null,"SubnetSize":0,"DataPathPort":4789,"JoinInProgress":false}"#;
        let mut state: DockerState = serde_json::from_str(text).unwrap();
        let check = |known_as: &str, expect: &str| {
            let settings = state.settings(known_as).unwrap();
            assert_eq!(settings.advertise_addr.to_string(), expect);
            settings
        };
        check("192.0.2.9:2378", "192.0.2.9:2378");
        let mut settings = check("", "192.0.2.7:2377");
        settings.advertise_addr.set_port(2400);
        state.update(&settings);
        assert_eq!(state.advertise_addr, "192.0.2.7:2400");
        assert_eq!(state.others["DataPathPort"], 4789);
        assert_eq!(state.others.len(), 4);
    }
}
