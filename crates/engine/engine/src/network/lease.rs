//! Leases: reserves addresses for a container, then creates its interface and publishes its names.

use std::net::IpAddr;
use std::sync::Arc;

use skep_net::{Cidr, EndpointSpec, Mac};
use skep_objects::ErrorKind;
use skep_objects::api::network::{EndpointIpamConfig, EndpointSettings};
use skep_objects::ids::new_hex_id;

use super::Networks;
use super::endpoint_settings::{
    endpoint_options, link_local, names, settings, shape, swarm_address,
};
use super::record::NetworkRecord;
use super::shared_wire::is_shared_wire;
use crate::error::{EngineError, Result};

/// The container that joins a network.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    pub id: String,
    /// Without leading slash.
    pub name: String,
    pub hostname: String,
    pub netns: String,
}

/// Addresses on one network, taken but not yet in the kernel.
#[derive(Debug, Clone)]
pub(crate) struct Lease {
    pub network: Arc<NetworkRecord>,
    pub endpoint_id: String,
    pub addresses: Vec<Cidr>,
    pub gateways: Vec<IpAddr>,
    pub mac: Option<Mac>,
    /// `--link-local-ip`, beside the addresses.
    pub link_local: Vec<Cidr>,
    pub names: Vec<String>,
    pub wanted: EndpointSettings,
}

/// A lease whose interface exists.
#[derive(Debug, Clone)]
pub(crate) struct JoinedLease {
    pub settings: EndpointSettings,
}

impl Networks {
    /// Takes addresses for `member`. Give them back with [`Networks::give_back`] if it does not join.
    pub(crate) async fn lease(
        &self,
        network: Arc<NetworkRecord>,
        member: &Member,
        wanted: &EndpointSettings,
    ) -> Result<Lease> {
        if network.config_only {
            return Err(EngineError::not_allowed(
                "cannot create endpoint on configuration-only network",
            ));
        }
        let ipam = wanted.ipam_config.clone().unwrap_or_default();
        let link_local = link_local(&ipam)?;
        endpoint_options(wanted)?;
        let mut mac = match wanted.mac_address.as_str() {
            "" => None,
            _ if network.driver == "ipvlan" => {
                return Err(EngineError::invalid(
                    "ipvlan interfaces do not support custom mac address assignment",
                ));
            }
            text => Some(
                text.parse()
                    .map_err(|_| EngineError::invalid(format!("invalid MAC address: {text}")))?,
            ),
        };
        let addresses = match network.swarm {
            true => [&ipam.ipv4_address, &ipam.ipv6_address]
                .into_iter()
                .flat_map(|text| swarm_address(&network, text))
                .collect(),
            false if !network.address_pools.is_empty() => {
                self.addresses_by_plugin(&network, &ipam, &mut mac).await?
            }
            false if is_shared_wire(&network) && ipam.is_empty() => {
                self.take_unused_addresses(&network).await?
            }
            false => self.take_addresses(&network, &ipam)?,
        };
        let has_none = network.is_isolated() || network.is_routed_wire();
        let gateways = if network.swarm || has_none {
            Vec::new()
        } else {
            network
                .subnets()
                .iter()
                .filter_map(|subnet| subnet.way_out.or(subnet.gateway))
                .collect()
        };
        Ok(Lease {
            endpoint_id: new_hex_id(),
            addresses,
            gateways,
            mac,
            link_local,
            names: names(&network, member, wanted),
            wanted: wanted.clone(),
            network,
        })
    }

    /// Takes an address of each family, those that are asked for if there are such.
    pub(super) fn take_addresses(
        &self,
        network: &NetworkRecord,
        ipam: &EndpointIpamConfig,
    ) -> Result<Vec<Cidr>> {
        let mut addresses = Vec::new();
        let subnets = network.subnets();
        let mut state = self.state();
        if !state.by_id.contains_key(&network.id) {
            // Removed since it was found.
            return Err(EngineError::not_found(format!(
                "network {} not found",
                network.name
            )));
        }
        for v4 in [true, false] {
            let asked = if v4 {
                &ipam.ipv4_address
            } else {
                &ipam.ipv6_address
            };
            let subnet = subnets.iter().find(|subnet| subnet.subnet.is_ipv4() == v4);
            let taken = match (asked.parse::<IpAddr>(), subnet) {
                (Ok(ip), _) => state
                    .addresses
                    .take(&network.id, ip, &subnets)
                    .map(|()| ip)
                    .map_err(|error| refused(&network.name, error)),
                (Err(_), Some(subnet)) => state.addresses.take_any(&network.id, subnet),
                (Err(_), None) => continue,
            };
            // The subnet that has the address, where there are several of a family.
            let prefix = |ip: &IpAddr| {
                let of = subnets.iter().find(|subnet| subnet.subnet.contains(*ip));
                of.or(subnet).map_or(0, |subnet| subnet.subnet.prefix)
            };
            match taken {
                Ok(ip) => addresses.push(Cidr::new(ip, prefix(&ip))),
                Err(error) => {
                    addresses
                        .iter()
                        .for_each(|cidr| state.addresses.release(&network.id, cidr.addr));
                    return Err(error);
                }
            }
        }
        Ok(addresses)
    }

    /// Gives the addresses of a lease back.
    pub(crate) fn give_back(&self, lease: &Lease) {
        if !lease.network.swarm {
            let mut state = self.state();
            lease
                .addresses
                .iter()
                .for_each(|cidr| state.addresses.release(&lease.network.id, cidr.addr));
            drop(state);
            self.release_behind(&lease.network);
        }
    }

    /// Creates the interface. It gets the default route for the address families in `leads`.
    pub(crate) async fn join(
        &self,
        lease: Lease,
        member: &Member,
        leads: [bool; 2],
    ) -> Result<JoinedLease> {
        if lease.network.is_by_plugin() {
            return self.join_by_plugin(lease, member, leads).await;
        }
        let mut spec = EndpointSpec::new(&lease.endpoint_id, &lease.network.id, &member.netns);
        spec.addresses.clone_from(&lease.addresses);
        spec.mac = lease.mac;
        spec.names.clone_from(&lease.names);
        spec.link_local.clone_from(&lease.link_local);
        shape(&mut spec, &lease.network, &lease.wanted)?;
        let gateways = lease.gateways.iter().copied();
        spec.default_gateways
            .extend(gateways.filter(|ip| leads[usize::from(ip.is_ipv6())]));
        spec.default_link = leads.contains(&true) && lease.network.has_link_route();
        if lease.network.driver == "null" || lease.network.driver == "host" {
            let settings = settings(&lease, None);
            self.count(&lease.network, member, &settings);
            self.publish("connect", &lease.network, Some(&member.id));
            return Ok(JoinedLease { settings });
        }
        let doing = format!(
            "failed to set up container networking: join network {}",
            lease.network.name
        );
        let endpoint = match self.kernel(&doing, move |net| net.attach(&spec)).await {
            Ok(endpoint) => endpoint,
            Err(error) => {
                self.give_back(&lease);
                return Err(error);
            }
        };
        let settings = settings(&lease, Some(&endpoint));
        self.count(&lease.network, member, &settings);
        self.publish("connect", &lease.network, Some(&member.id));
        Ok(JoinedLease { settings })
    }
}

/// Wraps the failure to get a requested address in Docker's error text.
fn refused(network: &str, error: EngineError) -> EngineError {
    match error.kind() {
        ErrorKind::InvalidArgument => EngineError::invalid(format!(
            "invalid config for network {network}: invalid endpoint settings:\n{error}"
        )),
        _ => error,
    }
}
