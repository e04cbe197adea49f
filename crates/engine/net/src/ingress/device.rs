//! The host's interface on the ingress network.

use std::os::fd::AsFd;

use skep_netlink::route::{LinkKind, NewLink, Route};
use skep_netlink::sysctl;

use super::{IngressSpec, routing};
use crate::endpoint_table::mac_for;
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::interface_names::alias;
use crate::overlay::{Mtu, OverlayNamespace};

/// Name of the end inside the network's namespace.
const INNER: &str = "host";

/// Name of the end in the host's namespace.
pub(crate) fn name(instance: &str) -> String {
    format!("ing-{instance}")
}

/// Makes the interface with this node's addresses, or keeps it.
pub(crate) fn ensure_interface(
    host: &mut HostNamespace,
    spec: &IngressSpec,
    namespace: &mut OverlayNamespace,
    mtu: Mtu,
) -> Result<(), NetError> {
    let name = name(&host.instance);
    let failed = || NetError::netlink(format!("create ingress interface {name}"));
    let mac = mac_for(spec.node_addresses.iter().map(|c| c.addr));
    let bridge = namespace.bridge_for(&spec.node_addresses);
    // The hardware address tells tasks who to answer: another one needs another interface.
    let outer = host.route.link(&name).map_err(failed())?;
    let outer = outer.filter(|link| link.mac == mac);
    let inner = namespace.route.link(INNER).map_err(failed())?;
    if let (Some(outer), Some(inner)) = (outer, inner.filter(|link| link.master == bridge)) {
        for (route, link) in [(&mut host.route, outer), (&mut namespace.route, inner)] {
            if link.mtu != mtu.link {
                route.set_mtu(link.index, mtu.link).map_err(failed())?;
            }
        }
    } else {
        host.route.delete_link(&name).map_err(failed())?;
        namespace.route.delete_link(INNER).map_err(failed())?;
        let kind = LinkKind::Veth {
            peer: name.clone(),
            peer_mac: mac,
            peer_netns: Some(host.netns.as_fd()),
        };
        let new = NewLink {
            mtu: Some(mtu.link),
            master: bridge,
            up: true,
            ..NewLink::new(INNER, kind)
        };
        namespace.route.create_link(&new).map_err(failed())?;
        let mark = alias(&host.instance, &spec.network_id);
        host.route.set_alias(&name, &mark).map_err(failed())?;
    }
    configure(&name, spec, host, mtu)
}

fn configure(
    name: &str,
    spec: &IngressSpec,
    host: &mut HostNamespace,
    mtu: Mtu,
) -> Result<(), NetError> {
    let v6 = spec.node_addresses.iter().any(|a| !a.is_ipv4());
    host.netns.run(|| {
        if v6 {
            sysctl(&format!("ipv6/conf/{name}/disable_ipv6"), "0")?;
            // Nothing is forwarded during duplicate address detection of the link-local address.
            sysctl(&format!("ipv6/conf/{name}/accept_dad"), "0")?;
        }
        // Answers of tasks come from a subnet that the main table does not route here.
        sysctl(&format!("ipv4/conf/{name}/rp_filter"), "2")?;
        sysctl(&format!("ipv4/conf/{name}/src_valid_mark"), "1")?;
        // Connections from 127.0.0.1 to a published port; the raw chain guards what this opens.
        sysctl(&format!("ipv4/conf/{name}/route_localnet"), "1")
    })??;
    let route = &mut host.route;
    let failed = || NetError::netlink(format!("set up ingress interface {name}"));
    let index = route.link(name).map_err(failed())?.map_or(0, |l| l.index);
    route.set_up(index, true).map_err(failed())?;
    for address in &spec.node_addresses {
        let added = match address.is_ipv4() {
            true => routing::ensure(route, &host.instance, index, *address, mtu.path),
            // The subnet is unique to the swarm.
            false => route
                .add_address(index, *address)
                .and_then(|()| route.set_route(&mtu.route_to(*address, index))),
        };
        added.map_err(failed())?;
    }
    if v6 {
        // Connections from ::1.
        let loopback = Route::loopback_v6_at(index);
        route.set_route(&loopback).map_err(failed())?;
    }
    Ok(())
}
