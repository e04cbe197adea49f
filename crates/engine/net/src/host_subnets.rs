//! Finds the subnets that the host uses for itself. A network of containers with one of them would cut
//! the host, or the containers, off from there.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use skep_netlink::route::RouteSocket;
use skep_netlink::{Cidr, NetlinkError};

use crate::interface_names::is_of_a_daemon;

/// Subnets that the host uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UsedSubnets {
    /// Of its interfaces, and of routes without a gateway.
    pub near: Vec<Cidr>,
    /// It reaches them by a router.
    pub far: Vec<Cidr>,
}

/// The IPv4 subnets of the calling thread's network, without those of containers.
pub fn outer_subnets() -> Result<UsedSubnets, NetlinkError> {
    let mut route = RouteSocket::open()?;
    let own = container_interfaces(&mut route)?;
    let mut used = used_subnets(&mut route, |index| !own.contains(&index))?;
    for list in [&mut used.near, &mut used.far] {
        list.retain(|subnet| subnet.is_ipv4() && !subnet.addr.is_loopback());
        list.sort();
        list.dedup();
    }
    Ok(used)
}

/// The addresses that a node's VXLAN packets can come from, in the calling thread's network. If a router translates
/// the data path address, nodes on this side of the router see the address of any interface instead.
pub fn source_addresses(data_path: IpAddr) -> Result<BTreeSet<IpAddr>, NetlinkError> {
    let mut route = RouteSocket::open()?;
    let addresses = route.addresses()?;
    let mut sources = BTreeSet::from([data_path]);
    if addresses.iter().all(|found| found.cidr.addr != data_path) {
        let own = container_interfaces(&mut route)?;
        let outer = addresses.iter().filter(|found| !own.contains(&found.index));
        let outer = outer.map(|found| found.cidr.addr);
        sources.extend(outer.filter(|ip| ip.is_ipv4() == data_path.is_ipv4() && !ip.is_loopback()));
    }
    Ok(sources)
}

fn container_interfaces(route: &mut RouteSocket) -> Result<BTreeSet<u32>, NetlinkError> {
    let links = route.links()?;
    let own = links.iter().filter(|link| is_of_a_daemon(&link.alias));
    Ok(own.map(|link| link.index).collect())
}

/// From the addresses and routes of the interfaces that count.
pub(crate) fn used_subnets(
    route: &mut RouteSocket,
    counts: impl Fn(u32) -> bool,
) -> Result<UsedSubnets, NetlinkError> {
    let addresses = route.addresses()?.into_iter();
    let addresses = addresses.filter(|address| counts(address.index));
    let mut used = UsedSubnets {
        near: addresses.map(|address| address.cidr.network()).collect(),
        far: Vec::new(),
    };
    for route in route.routes()? {
        // A default route that is split into two halves does not use the subnets in them.
        let Some(subnet) = route.to.filter(|subnet| subnet.prefix > 1) else {
            continue;
        };
        match route.gateway {
            _ if !counts(route.index) => {}
            None => used.near.push(subnet),
            Some(_) => used.far.push(subnet),
        }
    }
    Ok(used)
}

/// `192.0.2.0/24,198.51.100.0/24 via 10.0.0.0/8`: those that it is in, and those behind a router.
impl fmt::Display for UsedSubnets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |subnets: &[Cidr]| {
            let subnets: Vec<String> = subnets.iter().map(ToString::to_string).collect();
            subnets.join(",")
        };
        f.write_str(&list(&self.near))?;
        match &self.far[..] {
            [] => Ok(()),
            far => write!(f, " via {}", list(far)),
        }
    }
}
