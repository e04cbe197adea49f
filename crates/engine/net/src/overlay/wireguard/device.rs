//! The addresses, the route and the MTU of the tunnel device.

use skep_netlink::route::{Route, RouteSocket};
use skep_netlink::{Cidr, NetlinkError};

use super::addresses::{RELAY_PREFIX_BITS, network, tunnel_address};
use super::setup::TunnelSetup;
use super::tunnel_mtu;
use crate::overlay::{ETHERNET_MTU, SwarmSpec};

/// The device's MTU in an encrypted swarm. Routes limit the size of packets there. One that was sent before a route was
/// lowered must still pass, in fragments outside the tunnel.
const UNLIMITED_MTU: u32 = 16384;
const IPV6_AND_TCP_HEADER_BYTES: u32 = 60;

/// Gives the device its addresses, and leads to all other nodes by it.
pub(super) fn configure(
    interface: &str,
    swarm: &SwarmSpec,
    setup: &TunnelSetup,
    route: &mut RouteSocket,
) -> Result<(), NetlinkError> {
    let index = route.link(interface)?.map_or(0, |link| link.index);
    let mtu = match setup.swarm_mtu {
        Some(_) => UNLIMITED_MTU,
        None => tunnel_mtu(swarm, ETHERNET_MTU),
    };
    route.set_mtu(index, mtu)?;
    route.set_up_without_ipv6(index)?;
    route.add_address(
        index,
        Cidr::host(tunnel_address(&swarm.node_id, None).into()),
    )?;
    for address in route.addresses()? {
        let is_relayed = address.index == index && address.cidr.prefix == RELAY_PREFIX_BITS;
        if is_relayed && !setup.relayed_addresses.contains(&address.cidr) {
            route.delete_address(index, address.cidr)?;
        }
    }
    // An IPv6 route cannot have an MTU below 1280, so TCP between daemons is limited by its MSS.
    let advertised_mss = setup
        .swarm_mtu
        .map_or(0, |mtu| mtu.saturating_sub(IPV6_AND_TCP_HEADER_BYTES));
    let route_to = |subnet: Cidr| Route {
        advertised_mss,
        // It comes before the route that the kernel adds for an address.
        metric: 1,
        ..Route::on_link(subnet, index)
    };
    for address in &setup.relayed_addresses {
        route.add_address(index, *address)?;
        route.set_route(&route_to(address.network()))?;
    }
    route.set_route(&route_to(network()))
}
