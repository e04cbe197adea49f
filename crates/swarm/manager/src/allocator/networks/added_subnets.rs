//! Further subnets for a network that is full.

use skep_objects::swarmkit::{IpamConfig, ipam_config::AddressFamily};

use super::Networks;
use crate::allocator::subnet::Subnet;

/// Each subnet is four times as large as the one before.
const GROWTH_BITS: u8 = 2;
const LARGEST_PREFIX: u8 = 16;

impl Networks {
    /// Whether the network has no free IPv4 address.
    pub fn is_full(&self, id: &str) -> bool {
        self.networks.get(id).is_some_and(|state| {
            let mut v4 = state.subnets.iter().filter(|it| !it.cidr().is_v6());
            v4.all(Subnet::is_full)
        })
    }

    /// Takes a further IPv4 subnet from the pools. `None` if they have no free one.
    pub fn add_subnet(&mut self, id: &str) -> Option<IpamConfig> {
        let state = self.networks.get_mut(id)?;
        let blocks = state.subnets.iter().map(Subnet::cidr);
        let prefix = blocks
            .filter(|it| !it.is_v6())
            .map(|it| it.prefix())
            .min()?;
        let wanted = prefix.saturating_sub(GROWTH_BITS).max(LARGEST_PREFIX);
        let cidr = self.pools.take_last(id, wanted)?;
        let mut subnet = Subnet::new(cidr, None);
        let gateway = subnet.take_next().ok()?;
        // It is used first, so that an address released in a full subnet is not reused at once.
        state.subnets.insert(0, subnet);
        Some(IpamConfig {
            family: AddressFamily::Ipv4.into(),
            subnet: cidr.to_string(),
            gateway: gateway.address().to_string(),
            ..IpamConfig::default()
        })
    }
}
