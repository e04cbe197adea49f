//! Addresses on a macvlan or ipvlan network of the swarm. Each node gives them out by itself, and the ranges of the
//! nodes may overlap.

use std::net::IpAddr;

use skep_net::Cidr;
use skep_objects::api::network::EndpointIpamConfig;

use super::Networks;
use super::record::NetworkRecord;
use crate::error::Result;

/// Whether containers of other nodes are neighbours on this network.
pub(super) fn is_shared_wire(network: &NetworkRecord) -> bool {
    network.of_swarm
        && matches!(&*network.driver, "macvlan" | "ipvlan")
        && !network.is_routed_wire()
}

impl Networks {
    /// Takes the lowest IPv4 address that no other host has. As many IPv6 addresses are skipped.
    pub(super) async fn take_unused_addresses(&self, network: &NetworkRecord) -> Result<Vec<Cidr>> {
        let mut skipped = Vec::new();
        let taken = loop {
            let addresses = match self.take_addresses(network, &EndpointIpamConfig::default()) {
                Ok(addresses) => addresses,
                Err(error) => break Err(error),
            };
            let Some(IpAddr::V4(ip)) = addresses.first().map(|it| it.addr) else {
                break Ok(addresses);
            };
            let id = network.id.clone();
            let claim = self.kernel("find a free address", move |net| net.claim_address(&id, ip));
            match claim.await {
                Ok(true) => break Ok(addresses),
                outcome => {
                    skipped.extend(addresses);
                    if let Err(error) = outcome {
                        break Err(error);
                    }
                }
            }
        };
        let mut state = self.state();
        for address in skipped {
            state.addresses.release(&network.id, address.addr);
        }
        taken
    }
}
