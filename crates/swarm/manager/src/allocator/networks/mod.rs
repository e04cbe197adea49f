//! Subnets and VNIs of the networks, and the [`addresses`] in them.

mod added_subnets;
mod addresses;
mod granted;
mod ipv6;

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;

use skep_objects::swarmkit::{
    Driver, IpamConfig, IpamOptions, Network, ipam_config::AddressFamily,
};

pub use self::ipv6::{is_v6, local_v6};
use super::cidr::{Cidr, CidrError};
use super::host_subnets::HostSubnets;
use super::pools::Pools;
use super::subnet::{AddressError, Subnet};
use super::vni::{self, VXLAN_IDS, VniPool};
use crate::plugin_records::{address_plugin, driver_plugin};

const OVERLAY_DRIVER: &str = "overlay";
/// The driver option that makes a network give out its addresses in sequence.
const SERIAL_ADDRESSES_OPTION: &str = "com.docker.network.ipam.serial";

/// Why a network cannot be allocated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NetworkError {
    /// The spec has a subnet, range or gateway that is not an address.
    #[error(transparent)]
    Cidr(#[from] CidrError),
    /// The subnet overlaps with that of another network.
    #[error("pool {0} overlaps with other one on this address space")]
    Overlap(Cidr),
    /// No block is left in the default pools.
    #[error("could not find an available, non-overlapping address pool among the defaults")]
    PoolsExhausted,
    /// Another network has the VNI that was asked for.
    #[error("VXLAN network identifier {0} is in use by another network")]
    VniTaken(u32),
    #[error("no VXLAN network identifier is left")]
    VniExhausted,
    /// The gateway or a reserved address is not available.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// The network is not allocated, or does not exist.
    #[error(
        "network {0} is not allocated: it was removed, or the address pools have no free subnet"
    )]
    Unknown(String),
    #[error("waiting for a response from the network's plugin")]
    Asked,
    /// What a plugin has answered, or why it has not.
    #[error("{0}")]
    Plugin(String),
}

#[derive(Debug)]
struct NetworkState {
    subnets: Vec<Subnet>,
    vnis: Vec<u32>,
}

#[derive(Debug)]
pub struct Networks {
    pools: Pools,
    vnis: VniPool,
    networks: HashMap<String, NetworkState>,
}

/// Whether the network is one of VXLAN.
#[must_use]
pub fn is_overlay(network: &Network) -> bool {
    let driver = network
        .spec
        .as_ref()
        .and_then(|spec| spec.driver_config.as_ref());
    driver.is_none_or(|driver| matches!(driver.name.as_str(), "" | OVERLAY_DRIVER))
}

/// Whether managers give out the network's addresses. For other networks each node does so itself. A plugin's network
/// counts until the plugin has said that it knows one host only.
#[must_use]
pub fn spans_nodes(network: &Network) -> bool {
    let is_of_plugin = network.spec.as_ref().and_then(driver_plugin).is_some();
    let giver = network.ipam.as_ref().and_then(|ipam| ipam.driver.as_ref());
    let has_giver = giver.is_some_and(|giver| !giver.name.is_empty());
    is_overlay(network) || is_of_plugin && (has_giver || !is_allocated(network))
}

/// Whether the allocator has done its part. A plugin's network is allocated once the plugin has done its own.
#[must_use]
pub fn has_subnets(network: &Network) -> bool {
    is_allocated(network) || !is_overlay(network) && network.ipam.is_some()
}

/// Whether the network has been allocated.
#[must_use]
pub fn is_allocated(network: &Network) -> bool {
    network.driver_state.is_some()
}

/// Allocates a network whose driver knows one host only: there is nothing to give.
pub fn leave_to_nodes(network: &mut Network) {
    let driver = network.spec.clone().and_then(|spec| spec.driver_config);
    network.driver_state = Some(Driver {
        name: driver.unwrap_or_default().name,
        options: BTreeMap::new(),
    });
    network.ipam = Some(IpamOptions {
        driver: Some(Driver::default()),
        configs: vec![],
    });
}

impl Networks {
    /// An empty table with the cluster's address pools.
    #[must_use]
    pub fn new(pools: Pools) -> Self {
        Self {
            pools,
            vnis: VniPool::default(),
            networks: HashMap::new(),
        }
    }

    /// Sets the cluster's address pools.
    pub fn configure(&mut self, pools: &[String], size: u32) {
        self.pools.configure(pools, size);
    }

    /// Leaves these subnets to the nodes where others are free.
    pub fn avoid(&mut self, used: HostSubnets) {
        self.pools.avoid(used);
    }

    /// Whether the network's addresses can be taken.
    #[must_use]
    pub fn knows(&self, id: &str) -> bool {
        self.networks.contains_key(id)
    }

    /// Registers a network that was allocated before.
    pub fn restore(&mut self, network: &Network) {
        if !spans_nodes(network) || self.knows(&network.id) {
            return;
        }
        let mut state = NetworkState {
            subnets: Vec::new(),
            vnis: Vec::new(),
        };
        for config in network.ipam.iter().flat_map(|ipam| &ipam.configs) {
            let Ok(cidr) = config.subnet.parse::<Cidr>() else {
                continue;
            };
            self.pools.take(&network.id, cidr);
            if address_plugin(network).is_some() {
                continue;
            }
            let mut subnet = Subnet::new(cidr, config.range.parse().ok());
            // Reserved addresses are not part of the sequence, so they are taken before it starts.
            for address in config.reserved.values().chain([&config.gateway]) {
                if let Ok(address) = address.parse::<IpAddr>() {
                    let _ = subnet.take(address);
                }
            }
            state.subnets.push(subnet);
        }
        if !super::grown_subnets(network).is_empty() {
            // In the order of `add_subnet`.
            state.subnets.reverse();
        }
        let options = network
            .driver_state
            .iter()
            .filter(|_| is_overlay(network))
            .flat_map(|driver| driver.options.get(VXLAN_IDS));
        state
            .vnis
            .extend(options.flat_map(|list| vni::parse_list(list)));
        state.vnis.iter().for_each(|vni| self.vnis.take(*vni));
        self.networks.insert(network.id.clone(), state);
    }

    /// Fills in what a new network lacks: driver state, subnets, gateways, VNIs.
    pub fn allocate(&mut self, network: &mut Network) -> Result<(), NetworkError> {
        if !is_overlay(network) {
            leave_to_nodes(network);
            return Ok(());
        }
        self.allocate_spanning(network, None)
    }

    /// The same for a network that spans nodes. `given` are its subnets, where the allocator has no say in them.
    fn allocate_spanning(
        &mut self,
        network: &mut Network,
        given: Option<Vec<IpamConfig>>,
    ) -> Result<(), NetworkError> {
        let result = self.fill(network, given);
        if result.is_err() {
            self.pools.release(&network.id);
        }
        result
    }

    fn fill(
        &mut self,
        network: &mut Network,
        given: Option<Vec<IpamConfig>>,
    ) -> Result<(), NetworkError> {
        let spec = network.spec.clone().unwrap_or_default();
        let ipam = spec.ipam.unwrap_or_default();
        let mut subnets = Vec::new();
        let configs = match given {
            Some(given) => given,
            None => {
                let mut configs = ipam.configs;
                if configs.iter().all(is_v6) {
                    configs.insert(0, IpamConfig::default());
                }
                if spec.ipv6_enabled && !configs.iter().any(is_v6) {
                    configs.push(local_v6(&network.id));
                }
                for config in &mut configs {
                    subnets.push(self.allocate_subnet(&network.id, config)?);
                }
                configs
            }
        };
        let mut vnis = Vec::new();
        if is_overlay(network) {
            let mut options = spec.driver_config.unwrap_or_default().options;
            let given = options.get(VXLAN_IDS).map_or("", String::as_str);
            vnis.extend(vni::parse_list(given));
            let wanted = configs.iter().filter(|config| !is_v6(config)).count();
            vnis.truncate(wanted);
            self.take_vnis(&mut vnis, wanted)?;
            let list: Vec<_> = vnis.iter().map(u32::to_string).collect();
            options.insert(VXLAN_IDS.to_owned(), list.join(","));
            network.driver_state = Some(Driver {
                name: OVERLAY_DRIVER.to_owned(),
                options,
            });
        }
        let mut ipam_driver = ipam.driver.unwrap_or_default();
        if !ipam_driver.options.is_empty() {
            // As in SwarmKit, a network with IPAM options of its own says how its addresses are
            // given out.
            let serial = ipam_driver
                .options
                .entry(SERIAL_ADDRESSES_OPTION.to_owned());
            serial.or_insert_with(|| "true".to_owned());
        }
        let name = if ipam_driver.name.is_empty() {
            "default"
        } else {
            &ipam_driver.name
        };
        network.ipam = Some(IpamOptions {
            driver: Some(Driver {
                name: name.to_owned(),
                options: ipam_driver.options,
            }),
            configs,
        });
        self.networks
            .insert(network.id.clone(), NetworkState { subnets, vnis });
        Ok(())
    }

    /// Takes the requested VNIs and as many others as are missing. Takes all of them or none.
    fn take_vnis(&mut self, vnis: &mut Vec<u32>, wanted: usize) -> Result<(), NetworkError> {
        let mut taken = Vec::new();
        let result = (|| {
            for vni in vnis.iter() {
                if !self.vnis.claim(*vni) {
                    return Err(NetworkError::VniTaken(*vni));
                }
                taken.push(*vni);
            }
            while taken.len() < wanted {
                taken.push(self.vnis.take_next().ok_or(NetworkError::VniExhausted)?);
            }
            Ok(())
        })();
        if result.is_err() {
            taken.iter().for_each(|vni| self.vnis.release(*vni));
        }
        *vnis = taken;
        result
    }

    fn allocate_subnet(
        &mut self,
        network: &str,
        config: &mut IpamConfig,
    ) -> Result<Subnet, NetworkError> {
        let cidr = if config.subnet.is_empty() {
            self.pools
                .take_next(network)
                .ok_or(NetworkError::PoolsExhausted)?
        } else {
            let cidr = config.subnet.parse::<Cidr>()?.network();
            if !self.pools.take(network, cidr) {
                return Err(NetworkError::Overlap(cidr));
            }
            cidr
        };
        let range = match config.range.as_str() {
            "" => None,
            range => Some(range.parse::<Cidr>()?),
        };
        let address = |text: &str| {
            text.parse::<IpAddr>()
                .map_err(|_| CidrError(text.to_owned()))
        };
        let mut subnet = Subnet::new(cidr, range);
        for reserved in config.reserved.values() {
            subnet.take(address(reserved)?)?;
        }
        let gateway = match config.gateway.as_str() {
            "" => subnet.take_next()?,
            gateway => subnet.take(address(gateway)?)?,
        };
        config.gateway = gateway.address().to_string();
        config.subnet = cidr.to_string();
        let family = if cidr.is_v6() {
            AddressFamily::Ipv6
        } else {
            AddressFamily::Ipv4
        };
        config.family = family.into();
        Ok(subnet)
    }

    /// Frees a network's subnets and VNIs.
    pub fn release(&mut self, id: &str) {
        self.pools.release(id);
        if let Some(state) = self.networks.remove(id) {
            state.vnis.iter().for_each(|vni| self.vnis.release(*vni));
        }
    }
}

#[cfg(test)]
mod tests;
