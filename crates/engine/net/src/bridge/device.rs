//! The bridge device of a local network.

use skep_netlink::route::{Link, LinkKind, NewLink, RouteSocket};
use skep_netlink::{Cidr, Mac, NetlinkError, NetnsError, sysctl};

use super::{BridgeSpec, GatewayMode};
use crate::error::NetError;
use crate::interface_names::{alias, is_of_a_daemon, unmarked_name};

/// Longest interface name.
const IFNAME_MAX: usize = 15;

/// Refuses what the kernel would, before anything is touched.
pub(crate) fn validate(spec: &BridgeSpec) -> Result<(), NetError> {
    let name = &spec.bridge;
    let fits = !name.is_empty() && name.len() <= IFNAME_MAX;
    let clean = !name.contains(|c: char| c == '/' || c == ':' || c.is_whitespace());
    if !fits || !clean || name == "." || name == ".." {
        return Err(NetError::Invalid {
            what: "bridge name",
            value: name.clone(),
        });
    }
    Ok(())
}

/// Creates the device or updates it to the specification. `prepare` runs before it is up. Returns its
/// index.
pub(crate) fn ensure(
    instance: &str,
    spec: &BridgeSpec,
    route: &mut RouteSocket,
    prepare: impl FnOnce() -> Result<(), NetError>,
) -> Result<u32, NetError> {
    let failed = || NetError::netlink(format!("make bridge {}", spec.bridge));
    let mark = alias(instance, &spec.network_id);
    let link = match route.link(&spec.bridge).map_err(failed())? {
        Some(link) if link.alias == mark => link,
        Some(link) if link.alias.starts_with(&alias(instance, "")) => {
            // It is this daemon's, of a network that was removed.
            route.set_alias(&spec.bridge, &mark).map_err(failed())?;
            link
        }
        Some(link) if spec.take_over && !is_of_a_daemon(&link.alias) => {
            return take_over(spec, &link, route, prepare);
        }
        Some(_) => {
            return Err(NetError::ForeignInterface {
                name: spec.bridge.clone(),
            });
        }
        None => {
            create(instance, spec, &mark, route).map_err(failed())?;
            route
                .link(&spec.bridge)
                .map_err(failed())?
                .unwrap_or_default()
        }
    };
    if link.mtu != spec.effective_mtu() {
        route
            .set_mtu(link.index, spec.effective_mtu())
            .map_err(failed())?;
    }
    prepare()?;
    if !link.is_up {
        route.set_up(link.index, true).map_err(failed())?;
    }
    let wanted = own_addresses(spec);
    let have = addresses_of(link.index, route).map_err(failed())?;
    for stale in have
        .iter()
        .filter(|a| !wanted.contains(a) && !is_link_local(a))
    {
        route.delete_address(link.index, *stale).map_err(failed())?;
    }
    for missing in wanted.iter().filter(|a| !have.contains(a)) {
        route.add_address(link.index, *missing).map_err(failed())?;
    }
    Ok(link.index)
}

/// Creates the device in a way that it carries this daemon's mark as soon as it has its name.
fn create(
    instance: &str,
    spec: &BridgeSpec,
    mark: &str,
    route: &mut RouteSocket,
) -> Result<(), NetlinkError> {
    let new = NewLink {
        // The MAC address is derived from the bridge's own IP address; any other could collide with a container's.
        mac: own_addresses(spec).first().map(|a| Mac::from_ip(a.addr)),
        mtu: Some(spec.effective_mtu()),
        ..NewLink::new(&spec.bridge, LinkKind::Bridge)
    };
    route.create_marked(new, &unmarked_name(instance), mark)
}

/// Uses an existing bridge of another program. Missing addresses are added, everything else stays.
fn take_over(
    spec: &BridgeSpec,
    link: &Link,
    route: &mut RouteSocket,
    prepare: impl FnOnce() -> Result<(), NetError>,
) -> Result<u32, NetError> {
    let name = spec.bridge.clone();
    if link.kind != "bridge" {
        return Err(NetError::NotABridge { name });
    }
    let failed = || NetError::netlink(format!("take bridge {name} over"));
    prepare()?;
    if !link.is_up {
        route.set_up(link.index, true).map_err(failed())?;
    }
    let have = addresses_of(link.index, route).map_err(failed())?;
    for missing in own_addresses(spec).iter().filter(|a| !have.contains(a)) {
        route.add_address(link.index, *missing).map_err(failed())?;
    }
    Ok(link.index)
}

/// The host's addresses on the network.
fn own_addresses(spec: &BridgeSpec) -> Vec<Cidr> {
    let gateways = spec.subnets.iter().map(|s| s.gateway);
    gateways
        .filter(|g| spec.gateway_mode(g.is_ipv4()) != GatewayMode::Isolated)
        .collect()
}

/// The addresses of an interface.
pub(super) fn addresses_of(index: u32, route: &mut RouteSocket) -> Result<Vec<Cidr>, NetlinkError> {
    let all = route.addresses()?;
    let mine = all.iter().filter(|a| a.index == index);
    Ok(mine.map(|a| a.cidr).collect())
}

pub(super) fn is_link_local(cidr: &Cidr) -> bool {
    Cidr::new([0xfe80, 0, 0, 0, 0, 0, 0, 0].into(), 10).contains(cidr.addr)
}

/// Switches that the network needs, in the calling thread's namespace.
pub(crate) fn set_sysctls(spec: &BridgeSpec, is_guarded: bool) -> Result<(), NetnsError> {
    let v6 = spec.subnets.iter().any(|s| !s.gateway.is_ipv4());
    if is_guarded {
        // Published ports answer on 127.0.0.1 too; the raw chain guards what this opens.
        sysctl(&format!("ipv4/conf/{}/route_localnet", spec.bridge), "1")?;
    }
    if v6 && !spec.take_over {
        sysctl(&format!("ipv6/conf/{}/accept_ra", spec.bridge), "0")?;
        // Disables duplicate address detection, which would delay forwarding.
        sysctl(&format!("ipv6/conf/{}/accept_dad", spec.bridge), "0")?;
    }
    Ok(())
}

/// Whether bridged frames of the calling thread's namespace pass the firewall.
pub(crate) fn frames_are_filtered() -> bool {
    ["iptables", "ip6tables"].iter().all(|kind| {
        let path = format!("/proc/sys/net/bridge/bridge-nf-call-{kind}");
        std::fs::read_to_string(path).is_ok_and(|text| text.trim() == "1")
    })
}
