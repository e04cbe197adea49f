//! How a container is reached and reaches others.

mod adopt;
mod connect;
pub(super) mod endpoint_settings;
mod gateway;
pub(super) mod gateway_networks;
mod join;
pub(super) mod links;
mod members;
mod modes;
mod name_server;
mod namespace;
pub(super) mod plan;
pub(super) mod ports;
mod rename;
pub(super) mod swarm_attachments;

use std::net::IpAddr;
use std::sync::Arc;

use skep_objects::api::network::EndpointSettings;

use super::Containers;
use crate::background::Background;
use crate::config::EngineConfig;
use crate::error::Result;
use crate::metrics::Metrics;
use crate::network::{Member, NetworkRecord, Networks};
use crate::record::Record;

/// The name under which a running container's endpoints include the gateway bridge.
pub(in crate::container) const GATEWAY_ENDPOINT: &str = "\u{0}gateway";

/// Connects containers to networks, and publishes their ports.
#[derive(Debug)]
pub(crate) struct Networking {
    pub config: Arc<EngineConfig>,
    pub containers: Arc<Containers>,
    pub networks: Networks,
    pub metrics: Arc<Metrics>,
    pub background: Arc<Background>,
}

impl Networking {
    /// Finds an endpoint's network by its recorded id, else by name. The name is never treated as an id prefix.
    pub(in crate::container) fn network_of(
        &self,
        name: &str,
        settings: &EndpointSettings,
    ) -> Result<Arc<NetworkRecord>> {
        if !settings.network_id.is_empty()
            && let Ok(network) = self.networks.find(&settings.network_id)
        {
            return Ok(network);
        }
        self.networks.named(name)
    }

    /// What `host-gateway` stands for.
    pub(in crate::container) fn host_gateways(&self) -> Result<Vec<IpAddr>> {
        let given = &self.config.host_gateway_ips;
        if !given.is_empty() {
            return Ok(given.clone());
        }
        let bridge = self.networks.find("bridge")?;
        let subnets = bridge.subnets();
        Ok(subnets.iter().filter_map(|subnet| subnet.gateway).collect())
    }
}

impl Record {
    /// Describes the container to its networks. `netns` is the id of its namespace.
    pub(in crate::container) fn member(&self, netns: &str) -> Member {
        Member {
            id: self.id.clone(),
            name: self.name.clone(),
            hostname: self.config.hostname.clone(),
            netns: netns.to_owned(),
        }
    }
}
