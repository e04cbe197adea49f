//! Making and removing veth pairs.

use std::os::fd::AsFd;

use skep_netlink::route::{BridgePort, Link, LinkKind, NewLink, Route, RouteSocket};
use skep_netlink::{Mac, sysctl};

use super::{Endpoint, EndpointSpec};
use crate::endpoint_table::mac_for;
use crate::error::NetError;
use crate::ingress::LAST_RESORT_METRIC;
use crate::interface_names::{alias, peer_name};
use crate::sandbox::Sandbox;

/// The place of a veth pair's outer end.
#[derive(Debug)]
pub(crate) struct OuterEnd<'a> {
    /// rtnetlink of the namespace that the bridge is in.
    pub route: &'a mut RouteSocket,
    pub bridge: u32,
    /// MTU of the network.
    pub mtu: u32,
    /// Through a hairpin a container reaches its own published port.
    pub port: BridgePort,
}

/// An endpoint in the kernel.
#[derive(Debug, Clone)]
pub(crate) struct AttachedEndpoint {
    pub spec: EndpointSpec,
    pub endpoint: Endpoint,
    /// Index of the inner interface.
    pub index: u32,
}

pub(crate) fn mac_of(spec: &EndpointSpec) -> Mac {
    let derived = || mac_for(spec.addresses.iter().map(|c| c.addr));
    spec.mac.or_else(derived).unwrap_or_else(|| {
        let [a, b, c, d] = rand::random::<[u8; 4]>();
        Mac([0x02, 0x42, a, b, c, d])
    })
}

/// Connects a sandbox to a bridge with a new veth pair, or adopts the existing one.
pub(crate) fn attach(
    instance: &str,
    spec: &EndpointSpec,
    sandbox: &mut Sandbox,
    outer: &mut OuterEnd<'_>,
) -> Result<AttachedEndpoint, NetError> {
    let peer = peer_name(instance, &spec.endpoint_id);
    let failed = NetError::netlink(format!("look for interface {peer}"));
    let existing = outer.route.link(&peer).map_err(failed)?;
    let inner = match &existing {
        Some(existing) => inner_end_of(sandbox, existing)?,
        None => None,
    };
    if existing.is_some() && inner.is_none() {
        // It belongs to a namespace that is being deleted.
        let failed = NetError::netlink(format!("remove interface {peer}"));
        outer.route.delete_link(&peer).map_err(failed)?;
    }
    let attached = match inner {
        Some((ifname, mac, index)) => AttachedEndpoint::new(spec, ifname, peer, mac, index),
        None => create(instance, spec, sandbox, outer, peer)?,
    };
    configure(spec, sandbox, attached.index).inspect_err(|_| {
        // The first failure is the one to report.
        let _ = outer.route.delete_link(&attached.endpoint.peer_ifname);
    })?;
    Ok(attached)
}

impl AttachedEndpoint {
    pub fn new(
        spec: &EndpointSpec,
        ifname: String,
        peer_ifname: String,
        mac: Mac,
        index: u32,
    ) -> AttachedEndpoint {
        let endpoint = Endpoint {
            endpoint_id: spec.endpoint_id.clone(),
            ifname,
            peer_ifname,
            mac,
        };
        AttachedEndpoint {
            spec: spec.clone(),
            endpoint,
            index,
        }
    }
}

/// The name, hardware address and index of the inner end, if it is in this sandbox. Indexes are per namespace:
/// each end must name the other.
fn inner_end_of(
    sandbox: &mut Sandbox,
    outer: &Link,
) -> Result<Option<(String, Mac, u32)>, NetError> {
    let failed = NetError::netlink("list interfaces");
    let links = sandbox.route.links().map_err(failed)?;
    let is_inner_end =
        |l: &Link| l.kind == "veth" && Some(l.index) == outer.peer && l.peer == Some(outer.index);
    let link = links.into_iter().find(is_inner_end);
    Ok(link.and_then(|l| Some((l.name, l.mac?, l.index))))
}

/// The name for a new interface: the one asked for, or the first free one of the prefix.
pub(crate) fn first_free_name(
    instance: &str,
    spec: &EndpointSpec,
    sandbox: &mut Sandbox,
) -> Result<String, NetError> {
    let links = sandbox
        .route
        .links()
        .map_err(NetError::netlink("list interfaces"))?;
    let taken = |name: &str| links.iter().any(|l| l.name == name);
    match &spec.ifname {
        Some(name) if taken(name) => Err(NetError::InterfaceNamed {
            interface: peer_name(instance, &spec.endpoint_id),
            name: name.clone(),
        }),
        Some(name) => Ok(name.clone()),
        None => {
            let mut names = (0..=links.len()).map(|n| format!("{}{n}", spec.ifname_prefix));
            names.find(|name| !taken(name)).ok_or(NetError::Invalid {
                what: "number of interfaces",
                value: links.len().to_string(),
            })
        }
    }
}

fn create(
    instance: &str,
    spec: &EndpointSpec,
    sandbox: &mut Sandbox,
    outer: &mut OuterEnd<'_>,
    peer: String,
) -> Result<AttachedEndpoint, NetError> {
    let ifname = first_free_name(instance, spec, sandbox)?;
    let mac = mac_of(spec);
    let netns = sandbox.netns.clone();
    let kind = LinkKind::Veth {
        peer: ifname.clone(),
        peer_mac: Some(mac),
        peer_netns: Some(netns.as_fd()),
    };
    let alias = alias(instance, &spec.endpoint_id);
    let new = NewLink {
        mtu: Some(if spec.mtu == 0 { outer.mtu } else { spec.mtu }),
        master: Some(outer.bridge),
        up: true,
        alias: Some(&alias),
        port: outer.port,
        ..NewLink::new(&peer, kind)
    };
    let failed = || {
        NetError::netlink(format!(
            "create interface {ifname} of endpoint {}",
            spec.endpoint_id
        ))
    };
    outer.route.create_link(&new).map_err(failed())?;
    let inner = sandbox.route.link(&ifname).map_err(failed())?;
    let index = inner.map_or(0, |l| l.index);
    Ok(AttachedEndpoint::new(spec, ifname, peer, mac, index))
}

/// Sets an interface up with its addresses and routes.
pub(crate) fn configure(
    spec: &EndpointSpec,
    sandbox: &mut Sandbox,
    index: u32,
) -> Result<(), NetError> {
    let route = &mut sandbox.route;
    let failed = || NetError::netlink(format!("set up interface of endpoint {}", spec.endpoint_id));
    if spec.addresses.iter().any(|a| !a.is_ipv4()) {
        route.set_up(index, true).map_err(failed())?;
    } else {
        route.set_up_without_ipv6(index).map_err(failed())?;
    }
    for address in spec.addresses.iter().chain(&spec.link_local) {
        let failed = NetError::netlink(format!("set address {address} of {}", spec.endpoint_id));
        route.add_address(index, *address).map_err(failed)?;
    }
    // Next hops may be among the destinations on the link.
    let (on_link, beyond): (Vec<_>, Vec<_>) = spec
        .routes
        .iter()
        .copied()
        .partition(|(_, hop)| hop.is_none());
    for (to, gateway) in on_link.into_iter().chain(beyond) {
        let wanted = Route {
            to: Some(to),
            gateway,
            ..Route::default_by(index, to.is_ipv4())
        };
        let failed = NetError::netlink(format!("set route to {to} of {}", spec.endpoint_id));
        route.set_route(&wanted).map_err(failed)?;
    }
    if spec.sysctls.is_empty() {
        return Ok(());
    }
    let link = sandbox.route.links().map_err(failed())?;
    let name = link.into_iter().find(|l| l.index == index);
    let name = name.map(|l| l.name).unwrap_or_default();
    let set = |(key, value): &(String, String)| sysctl(&key.replace("IFNAME", &name), value);
    sandbox
        .netns
        .run(|| spec.sysctls.iter().try_for_each(set))??;
    Ok(())
}

/// Removes a container's addresses when its interfaces disappear with the namespace. The kernel deletes
/// the namespace later, and nothing must answer at these addresses until then.
pub(crate) fn remove_addresses(
    sandbox: &mut Sandbox,
    attached: &AttachedEndpoint,
) -> Result<(), NetError> {
    for address in &attached.spec.addresses {
        let failed = NetError::netlink(format!("remove address {address}"));
        sandbox
            .route
            .delete_address(attached.index, *address)
            .map_err(failed)?;
    }
    Ok(())
}

/// The default route through an endpoint.
fn default_route(attached: &AttachedEndpoint, v4: bool) -> Option<Route> {
    let (spec, index) = (&attached.spec, attached.index);
    let gateway = spec.default_gateways.iter().find(|g| g.is_ipv4() == v4);
    let by_link = || {
        let has_family = spec.addresses.iter().any(|a| a.is_ipv4() == v4);
        (spec.default_link && has_family).then(|| Route::default_by(index, v4))
    };
    gateway
        .map(|gateway| Route::default_via(*gateway, index))
        .or_else(by_link)
}

/// Sets the default routes of a sandbox to those of its last endpoint that has gateways.
pub(crate) fn set_default_routes(
    sandbox: &mut Sandbox,
    attached: &[&AttachedEndpoint],
) -> Result<(), NetError> {
    let failed = || NetError::netlink("set default route");
    for v4 in [true, false] {
        let mut ways = attached.iter().rev();
        let Some(wanted) = ways.find_map(|a| default_route(a, v4)) else {
            continue;
        };
        let index = wanted.index;
        let routes = sandbox.route.routes_of(v4).map_err(failed())?;
        let is_default =
            |r: &&Route| r.to.is_none() && r.table == 0 && r.metric != LAST_RESORT_METRIC;
        let old: Vec<&Route> = routes.iter().filter(is_default).collect();
        if old
            .iter()
            .any(|r| r.gateway == wanted.gateway && r.index == index)
        {
            continue;
        }
        sandbox.route.set_route(&wanted).map_err(failed())?;
        for stale in old.into_iter().filter(|r| !v4 && r.gateway.is_some()) {
            // IPv6 keeps one route for each gateway where IPv4 replaces.
            sandbox.route.delete_route(stale).map_err(failed())?;
        }
    }
    Ok(())
}
