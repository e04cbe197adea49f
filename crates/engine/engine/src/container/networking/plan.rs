//! Plans the network of a container: which namespace it is in, and its addresses. Nothing is in the kernel yet.

use std::net::IpAddr;
use std::path::PathBuf;

use skep_objects::api::network::EndpointSettings;

use super::modes::refuse_network;
use super::{GATEWAY_ENDPOINT, Networking};
use crate::container::files::etc_files::Resolver;
use crate::container::shared_namespace;
use crate::error::{EngineError, Result};
use crate::network::{GATEWAY_BRIDGE, Lease, Member};
use crate::record::Record;

/// The planned network configuration of a container, before anything is in the kernel.
pub(in crate::container) struct NetworkPlan {
    /// Path of the namespace; none is the host's.
    pub netns: Option<PathBuf>,
    /// Id of the network namespace to create. Empty if the container uses the host's or another
    /// container's.
    pub own: String,
    pub member: Member,
    pub leases: Vec<(String, Lease)>,
    pub resolver: Resolver,
}

impl NetworkPlan {
    /// The container's own addresses, which `/etc/hosts` names.
    pub(in crate::container) fn addresses(&self) -> Vec<IpAddr> {
        let visible = self
            .leases
            .iter()
            .filter(|(name, _)| name != GATEWAY_ENDPOINT);
        visible
            .flat_map(|(_, lease)| lease.addresses.iter().map(|cidr| cidr.addr))
            .collect()
    }
}

impl Networking {
    /// Takes addresses; nothing is in the kernel yet.
    pub(in crate::container) async fn plan(&self, record: &Record) -> Result<NetworkPlan> {
        let host = &record.host_config;
        let member = record.member(&record.id);
        let mut plan = NetworkPlan {
            netns: None,
            own: String::new(),
            member,
            leases: Vec::new(),
            resolver: Resolver::Host,
        };
        if let Some(other) = shared_namespace(&host.network_mode) {
            let other = self.containers.find(other)?;
            if other.id == record.id {
                return Err(EngineError::invalid("cannot join own network namespace"));
            }
            let state = other.state();
            if !state.running || state.pid == 0 {
                return Err(EngineError::conflict(format!(
                    "cannot join network of a non running container: {}",
                    other.id
                )));
            }
            plan.netns = Some(PathBuf::from(format!("/proc/{}/ns/net", state.pid)));
            return Ok(plan);
        }
        if host.network_mode != "host" {
            plan.own.clone_from(&record.id);
            plan.netns = Some(self.networks.net().netns_path(&record.id));
            plan.resolver = Resolver::Direct { has_ipv6: false };
        }
        let leased = self.lease_all(record, &mut plan).await;
        if let Err(error) = leased {
            self.give_back(&plan);
            return Err(EngineError::Network {
                doing: "failed to set up container networking".to_owned(),
                kind: error.kind(),
                reason: error.to_string(),
            });
        }
        if let Resolver::Direct { has_ipv6 } = &mut plan.resolver {
            let mut leases = plan.leases.iter().flat_map(|(_, lease)| &lease.addresses);
            *has_ipv6 = leases.any(|address| !address.is_ipv4());
        }
        Ok(plan)
    }

    async fn lease_all(&self, record: &Record, plan: &mut NetworkPlan) -> Result<()> {
        let mut swarm = false;
        // The network that was asked for first has the first interface.
        let main = main_network(record);
        let mut endpoints: Vec<_> = record.endpoints.iter().collect();
        endpoints.sort_by_key(|(name, _)| main != Some(name.as_str()));
        let has_bridge = self.config.default_bridge.name != "none";
        for (name, wanted) in endpoints {
            if name == "bridge" && !has_bridge {
                continue;
            }
            if record.task.is_none() {
                refuse_network(record, name)?;
            } else if plan.own.is_empty() && name != "host" {
                continue;
            }
            let network = self.network_of(name, wanted)?;
            swarm |= network.ingress || (network.swarm && !network.internal);
            if network.has_name_server() {
                plan.resolver = Resolver::Embedded;
            }
            let mut wanted = wanted.clone();
            if wanted.mac_address.is_empty() && main == Some(name) {
                wanted.mac_address.clone_from(&record.config.mac_address);
            }
            let lease = self.networks.lease(network, &plan.member, &wanted);
            let lease = lease.await?;
            plan.leases.push((name.clone(), lease));
        }
        // Swarm networks have no route to the outside, so the container also joins the gateway bridge.
        let has_way_out = plan
            .leases
            .iter()
            .any(|(_, lease)| !lease.gateways.is_empty());
        if swarm && !has_way_out {
            let network = self.networks.find(GATEWAY_BRIDGE)?;
            let lease = self
                .networks
                .lease(network, &plan.member, &EndpointSettings::default())
                .await?;
            plan.leases.push((GATEWAY_ENDPOINT.to_owned(), lease));
        }
        Ok(())
    }

    pub(in crate::container) fn give_back(&self, plan: &NetworkPlan) {
        plan.leases
            .iter()
            .for_each(|(_, lease)| self.networks.give_back(lease));
    }
}

/// The network that the network mode names: by its name, else by the beginning of its id.
pub(in crate::container) fn main_network(record: &Record) -> Option<&str> {
    let mode = record.host_config.network_mode.as_str();
    let mut all = record.endpoints.iter().filter(|_| !mode.is_empty());
    let by_name = record.endpoints.get_key_value(mode);
    let main = by_name.or_else(|| all.find(|(_, wanted)| wanted.network_id.starts_with(mode)));
    Some(main?.0)
}
