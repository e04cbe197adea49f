//! Addresses that are taken from a network's subnets and given back.

use std::net::IpAddr;

use super::{NetworkError, Networks};
use crate::allocator::cidr::{Cidr, CidrError};
use crate::allocator::subnet::Subnet;

impl Networks {
    /// Takes one address for each address family of the network, from the first subnet that has a
    /// free one. Takes the addresses in `requested` instead where there are any. Takes all or none.
    pub fn take_addresses(
        &mut self,
        id: &str,
        requested: &[String],
    ) -> Result<Vec<String>, NetworkError> {
        let state = self
            .networks
            .get_mut(id)
            .ok_or_else(|| NetworkError::Unknown(id.to_owned()))?;
        let mut taken = Vec::new();
        let result = take_requested(&mut state.subnets, requested, &mut taken)
            .and_then(|()| take_missing(&mut state.subnets, &mut taken));
        if let Err(error) = result {
            for address in taken {
                release_in(&mut state.subnets, address);
            }
            return Err(error);
        }
        Ok(taken.iter().map(Cidr::to_string).collect())
    }

    /// Marks an address of a stored object as taken.
    pub fn restore_address(&mut self, id: &str, address: &str) {
        let (Some(state), Ok(address)) = (self.networks.get_mut(id), address.parse::<Cidr>())
        else {
            return;
        };
        let mut subnets = state.subnets.iter_mut();
        if let Some(subnet) = subnets.find(|subnet| subnet.contains(address)) {
            subnet.restore(address);
        }
    }

    /// Gives an address back.
    pub fn release_address(&mut self, id: &str, address: &str) {
        if let (Some(state), Ok(address)) = (self.networks.get_mut(id), address.parse::<Cidr>()) {
            release_in(&mut state.subnets, address);
        }
    }
}

/// Takes the addresses that were asked for, each with or without its prefix length.
fn take_requested(
    subnets: &mut [Subnet],
    requested: &[String],
    taken: &mut Vec<Cidr>,
) -> Result<(), NetworkError> {
    for entry in requested.iter().filter(|entry| !entry.is_empty()) {
        let address = entry.split('/').next().unwrap_or(entry);
        let address = address
            .parse::<IpAddr>()
            .map_err(|_| CidrError(entry.to_owned()))?;
        let holds = |subnet: &Subnet| {
            let address = Cidr::new(address, subnet.cidr().prefix());
            address.is_some_and(|address| subnet.contains(address))
        };
        // An address outside all subnets goes to the first subnet, which refuses it.
        let at = subnets.iter().position(holds).unwrap_or(0);
        if let Some(subnet) = subnets.get_mut(at) {
            taken.push(subnet.take(address)?);
        }
    }
    Ok(())
}

/// Takes the next free address of each family that the network has and that is not among those taken.
fn take_missing(subnets: &mut [Subnet], taken: &mut Vec<Cidr>) -> Result<(), NetworkError> {
    for v6 in [false, true] {
        if taken.iter().any(|address| address.is_v6() == v6) {
            continue;
        }
        let mut last_error = None;
        for subnet in subnets.iter_mut().filter(|s| s.cidr().is_v6() == v6) {
            match subnet.take_next() {
                Ok(address) => {
                    taken.push(address);
                    last_error = None;
                    break;
                }
                Err(error) => last_error = Some(error),
            }
        }
        if let Some(error) = last_error {
            return Err(error.into());
        }
    }
    Ok(())
}

fn release_in(subnets: &mut [Subnet], address: Cidr) {
    if let Some(subnet) = subnets.iter_mut().find(|subnet| subnet.contains(address)) {
        subnet.release(address);
    }
}
