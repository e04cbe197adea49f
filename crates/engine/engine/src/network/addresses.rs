//! Tracks the addresses in use on local networks. They are kept in memory and restored from the
//! containers' states.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use skep_net::Cidr;
use skep_objects::api::network::SubnetStatus;

use super::record::Subnet;
use crate::error::{EngineError, Result};

/// Addresses by network id.
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    taken: BTreeMap<String, BTreeSet<IpAddr>>,
    /// The static addresses of containers that have not started since the daemon has.
    awaited: BTreeMap<String, BTreeSet<IpAddr>>,
}

impl Addresses {
    /// Takes the lowest free address of a subnet. An awaited one is taken only if there is no other.
    pub(crate) fn take_any(&mut self, network: &str, subnet: &Subnet) -> Result<IpAddr> {
        let taken = self.taken.entry(network.to_owned()).or_default();
        let within = subnet.range.unwrap_or(subnet.subnet);
        let awaited = self.awaited.get(network);
        let all_free = || {
            hosts(subnet.subnet, within).filter(|ip| {
                !taken.contains(ip) && Some(*ip) != subnet.gateway && !subnet.reserved.contains(ip)
            })
        };
        let free = all_free()
            .find(|ip| awaited.is_none_or(|awaited| !awaited.contains(ip)))
            .or_else(|| all_free().next());
        let ip = free.ok_or_else(|| {
            EngineError::invalid(
                "no available IPv4 addresses on this network's address pools".to_owned(),
            )
        })?;
        taken.insert(ip);
        Ok(ip)
    }

    /// Rejects an address that cannot be requested; otherwise returns it.
    pub(crate) fn check_asked(ip: IpAddr, subnets: &[Subnet]) -> Result<IpAddr> {
        asked_subnet(ip, subnets).map(|_| ip)
    }

    /// Takes one address that a user asked for.
    pub(crate) fn take(&mut self, network: &str, ip: IpAddr, subnets: &[Subnet]) -> Result<()> {
        let subnet = asked_subnet(ip, subnets)?;
        let taken = self.taken.entry(network.to_owned()).or_default();
        let is_usable = hosts(
            subnet.subnet,
            Cidr::new(ip, if ip.is_ipv4() { 32 } else { 128 }),
        )
        .next()
        .is_some();
        let is_usable = is_usable && !subnet.reserved.contains(&ip);
        if !is_usable || subnet.gateway == Some(ip) || !taken.insert(ip) {
            return Err(EngineError::not_allowed("Address already in use"));
        }
        if let Some(awaited) = self.awaited.get_mut(network) {
            awaited.remove(&ip);
        }
        Ok(())
    }

    /// Keeps a static address for its container, which may start after others.
    pub(crate) fn await_owner(&mut self, network: &str, ip: IpAddr) {
        self.awaited
            .entry(network.to_owned())
            .or_default()
            .insert(ip);
    }

    /// Marks the address of a running container as taken, after a restart of the daemon.
    pub(crate) fn hold(&mut self, network: &str, ip: IpAddr) {
        self.taken.entry(network.to_owned()).or_default().insert(ip);
    }

    pub(crate) fn is_taken(&self, network: &str, ip: IpAddr) -> bool {
        self.taken
            .get(network)
            .is_some_and(|taken| taken.contains(&ip))
    }

    /// Gives an address back.
    pub(crate) fn release(&mut self, network: &str, ip: IpAddr) {
        if let Some(taken) = self.taken.get_mut(network) {
            taken.remove(&ip);
        }
    }

    /// How much of a subnet is given out.
    pub(crate) fn status(&self, network: &str, subnet: &Subnet) -> SubnetStatus {
        let kept = subnet.reserved.iter().copied().chain(subnet.gateway);
        let taken = self.taken.get(network).into_iter().flatten().copied();
        let range = subnet.range.unwrap_or(subnet.subnet);
        subnet_status(subnet.subnet, range, kept.chain(taken).collect())
    }

    /// Whether any address of this network is in use.
    pub(crate) fn is_used(&self, network: &str) -> bool {
        self.taken
            .get(network)
            .is_some_and(|taken| !taken.is_empty())
    }

    pub(crate) fn forget(&mut self, network: &str) {
        self.taken.remove(network);
        self.awaited.remove(network);
    }
}

/// The subnet of an address that a user asked for.
fn asked_subnet(ip: IpAddr, subnets: &[Subnet]) -> Result<&Subnet> {
    let of_family = |subnet: &&Subnet| subnet.subnet.is_ipv4() == ip.is_ipv4();
    let mut fixed = subnets
        .iter()
        .filter(of_family)
        .filter(|subnet| !subnet.chosen)
        .peekable();
    if fixed.peek().is_none() {
        return Err(EngineError::invalid(
            "user specified IP address is supported only when connecting to networks with user configured subnets",
        ));
    }
    let Some(subnet) = fixed.find(|subnet| subnet.subnet.contains(ip)) else {
        return Err(EngineError::invalid(format!(
            "no configured subnet or ip-range contain the IP address {ip}"
        )));
    };
    Ok(subnet)
}

/// How many addresses of a subnet are unavailable, and how many of its range are still free, given the
/// ones in use.
#[must_use]
pub fn subnet_status(subnet: Cidr, range: Cidr, mut taken: BTreeSet<IpAddr>) -> SubnetStatus {
    if let IpAddr::V4(first) = subnet.network().addr {
        if subnet.prefix < 31 {
            let last = u32::from(first) | (u32::MAX >> subnet.prefix);
            taken.extend([IpAddr::V4(first), IpAddr::V4(last.into())]);
        }
    } else {
        // All routers of a subnet listen to its first address.
        taken.insert(subnet.network().addr);
    }
    let within = |cidr: Cidr| taken.iter().filter(|ip| cidr.contains(**ip)).count() as u64;
    let bits = u32::from(if range.is_ipv4() { 32 } else { 128 } - range.prefix);
    SubnetStatus {
        ips_in_use: within(subnet),
        dynamic_ips_available: match 1_u64.checked_shl(bits) {
            Some(size) => size.saturating_sub(within(range)),
            None => u64::MAX,
        },
    }
}

/// Addresses of `within` that a host of `subnet` can have: not the network's own, not broadcast.
fn hosts(subnet: Cidr, within: Cidr) -> Box<dyn Iterator<Item = IpAddr>> {
    match (subnet.network().addr, within.network().addr) {
        (IpAddr::V4(net), IpAddr::V4(first)) => {
            let size = |prefix: u8| u32::MAX.checked_shr(u32::from(prefix)).unwrap_or(0);
            let (net, first) = (u32::from(net), u32::from(first));
            let (broadcast, last) = (net | size(subnet.prefix), first | size(within.prefix));
            let usable = move |ip: &u32| subnet.prefix >= 31 || (*ip != net && *ip != broadcast);
            Box::new(
                (first..=last)
                    .filter(usable)
                    .map(|ip| IpAddr::V4(Ipv4Addr::from(ip))),
            )
        }
        (IpAddr::V6(net), IpAddr::V6(first)) => {
            let (net, first) = (u128::from(net), u128::from(first));
            let last = first | u128::MAX.checked_shr(u32::from(within.prefix)).unwrap_or(0);
            Box::new(
                (first..=last)
                    .filter(move |ip| *ip != net)
                    .map(|ip| IpAddr::V6(Ipv6Addr::from(ip))),
            )
        }
        _ => Box::new(std::iter::empty()),
    }
}

/// The first address of a subnet, which the bridge takes by default.
pub(crate) fn first_host(subnet: Cidr) -> Option<IpAddr> {
    hosts(subnet, subnet).next()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subnet(text: &str, range: Option<&str>) -> Subnet {
        let subnet: Cidr = text.parse().unwrap();
        Subnet {
            subnet,
            range: range.map(|r| r.parse().unwrap()),
            gateway: first_host(subnet),
            reserved: vec![],
            way_out: None,
            chosen: false,
        }
    }

    #[test]
    fn the_lowest_free_address_is_taken_and_comes_back() {
        let mut addresses = Addresses::default();
        let subnet = subnet("10.1.2.0/30", None);
        assert_eq!(
            addresses.take_any("n", &subnet).unwrap().to_string(),
            "10.1.2.2"
        );
        assert!(addresses.take_any("n", &subnet).is_err());
        addresses.release("n", "10.1.2.2".parse().unwrap());
        assert!(addresses.take_any("n", &subnet).is_ok());
    }

    #[test]
    fn a_static_address_is_given_to_another_container_last() {
        let mut addresses = Addresses::default();
        let subnet = subnet("10.1.2.0/29", None);
        addresses.await_owner("n", "10.1.2.2".parse().unwrap());
        let taken = [(); 5].map(|()| addresses.take_any("n", &subnet).unwrap().to_string());
        assert_eq!(taken, [3, 4, 5, 6, 2].map(|last| format!("10.1.2.{last}")));
    }

    #[test]
    fn what_is_used_and_what_is_left_is_counted() {
        let mut addresses = Addresses::default();
        let mut check = |text: &str, range: Option<&str>, used: u64, free: u64| {
            let subnet = subnet(text, range);
            let _ = addresses.take_any(text, &subnet).unwrap();
            let status = addresses.status(text, &subnet);
            let found = (status.ips_in_use, status.dynamic_ips_available);
            assert_eq!(found, (used, free), "{text}");
        };
        // The network's own, the gateway's, the broadcast's and a container's.
        check("10.1.0.0/16", None, 4, 65532);
        check("10.1.2.0/24", Some("10.1.2.128/25"), 4, 126);
        check("fd00:1::/120", None, 3, 253);
        check("fd00:1::/48", None, 3, u64::MAX);
    }

    #[test]
    fn a_range_bounds_what_is_given_out_but_not_what_may_be_asked_for() {
        let mut addresses = Addresses::default();
        let subnet = subnet("10.1.2.0/24", Some("10.1.2.128/25"));
        assert_eq!(
            addresses.take_any("n", &subnet).unwrap().to_string(),
            "10.1.2.128"
        );
        addresses
            .take(
                "n",
                "10.1.2.5".parse().unwrap(),
                std::slice::from_ref(&subnet),
            )
            .unwrap();
        let again = addresses.take(
            "n",
            "10.1.2.5".parse().unwrap(),
            std::slice::from_ref(&subnet),
        );
        assert_eq!(again.unwrap_err().to_string(), "Address already in use");
        let mut check = |ip: &str, subnet: &Subnet, expect: &str| {
            let subnets = std::slice::from_ref(subnet);
            let error = addresses.take("n", ip.parse().unwrap(), subnets);
            let error = error.expect_err(ip).to_string();
            assert!(error.starts_with(expect), "{ip}: {error}");
        };
        let outside = "no configured subnet or ip-range contain the IP address 10.9.9.9";
        check("10.9.9.9", &subnet, outside);
        for ip in ["10.1.2.0", "10.1.2.1", "10.1.2.255"] {
            check(ip, &subnet, "Address already in use");
        }
        let auxiliary = Subnet {
            reserved: vec!["10.1.2.6".parse().unwrap()],
            ..subnet.clone()
        };
        check("10.1.2.6", &auxiliary, "Address already in use");
        let only = "user specified IP address is supported only when";
        check("fd00::5", &subnet, only);
        let chosen = Subnet {
            chosen: true,
            ..subnet
        };
        check("10.1.2.9", &chosen, only);
    }
}
