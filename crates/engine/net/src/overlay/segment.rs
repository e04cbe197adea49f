//! One VXLAN segment of an overlay network: a bridge, and the device that leads to other nodes.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::os::fd::AsFd;

use skep_netlink::route::{LinkKind, Neighbour, NewLink, RouteSocket, Vxlan};
use skep_netlink::{Cidr, NetlinkError, Netns};

use super::{OverlaySpec, Tunnel};
use crate::endpoint_table::{AddressLocations, PeerChange, Peers};
use crate::error::NetError;
use crate::vip::RoutedSubnet;

#[derive(Debug)]
pub(super) struct Segment {
    /// What the name of the VXLAN device begins with.
    prefix: &'static str,
    /// Whether another device in the same bridge leads to other nodes: an endpoint may move from one to the other.
    has_twin: bool,
    pub vni: u32,
    subnets: Vec<Cidr>,
    pub bridge: u32,
    vxlan: Option<u32>,
    /// What the kernel has; `None` until read.
    known: Option<Peers>,
    /// Whether the bridge learns from the device; `None` until set.
    learns: Option<bool>,
}

impl Segment {
    /// Makes the bridges of a network, one for each VNI. IPv6 subnets go with the first IPv4 one.
    pub fn open_all(
        spec: &OverlaySpec,
        prefix: &'static str,
        route: &mut RouteSocket,
        mtu: u32,
    ) -> Result<Vec<Segment>, NetError> {
        let subnets_by_vni = subnets_by_vni(spec).into_iter();
        let open = |(vni, subnets)| {
            Ok(Segment {
                prefix,
                has_twin: spec.encrypted,
                vni,
                subnets,
                bridge: ensure_bridge(route, &bridge_name(vni), mtu)?,
                vxlan: None,
                known: None,
                learns: None,
            })
        };
        subnets_by_vni.map(open).collect()
    }

    pub fn has(&self, ip: IpAddr) -> bool {
        self.subnets.iter().any(|s| s.contains(ip))
    }

    /// A subnet on this segment's bridge.
    pub fn routed(&self, subnet: Cidr) -> RoutedSubnet {
        RoutedSubnet {
            subnet,
            bridge: self.bridge,
            bridge_name: bridge_name(self.vni),
        }
    }

    pub fn vxlan_name(&self) -> String {
        format!("{}{}", self.prefix, self.vni)
    }

    /// Makes the VXLAN device, or adopts the one that is there. Its socket is where `underlay` is.
    pub fn connect(
        &mut self,
        tunnel: &Tunnel,
        netns: &Netns,
        route: &mut RouteSocket,
        underlay: &mut RouteSocket,
    ) -> Result<(), NetlinkError> {
        let name = self.vxlan_name();
        let mark = tunnel.mark();
        if let Some(link) = route.link(&name)? {
            if link.alias == mark && link.is_up {
                if link.mtu != tunnel.mtu {
                    route.set_mtu(link.index, tunnel.mtu)?;
                }
                self.vxlan = Some(link.index);
                return Ok(());
            }
            route.delete_link(&name)?;
        }
        (self.vxlan, self.known) = (None, None);
        self.learns = Some(true);
        let vxlan = Vxlan {
            vni: self.vni,
            port: tunnel.port,
            local: tunnel.local,
        };
        let new = NewLink {
            mtu: Some(tunnel.mtu),
            master: Some(self.bridge),
            netns: Some(netns.as_fd()),
            ..NewLink::new(&name, LinkKind::Vxlan(vxlan))
        };
        underlay.create_link(&new)?;
        let made = route.link(&name)?.ok_or(NetlinkError::Malformed)?;
        // The socket is bound when the device is set up.
        if let Err(e) = route.set_up_without_ipv6(made.index) {
            route.delete_link(&name)?;
            return Err(e);
        }
        route.set_alias(&name, &mark)?;
        self.vxlan = Some(made.index);
        Ok(())
    }

    pub fn disconnect(&mut self, route: &mut RouteSocket) -> Result<(), NetError> {
        let name = self.vxlan_name();
        let failed = NetError::netlink(format!("remove {name}"));
        route.delete_link(&name).map_err(failed)?;
        (self.vxlan, self.known) = (None, None);
        Ok(())
    }

    pub fn set_learning(&mut self, learns: bool, route: &mut RouteSocket) -> Result<(), NetError> {
        if let Some(index) = self.vxlan.filter(|_| self.learns != Some(learns)) {
            let failed = NetError::netlink(format!("set up {}", self.vxlan_name()));
            route.set_port_learning(index, learns).map_err(failed)?;
            self.learns = Some(learns);
        }
        Ok(())
    }

    pub fn is_connected(&self) -> bool {
        self.vxlan.is_some()
    }

    /// Whether the device exists and its entries are known.
    pub fn is_settled(&self) -> bool {
        self.vxlan.is_some() && self.known.is_some()
    }

    /// Brings neighbours and forwarding entries to those of the network that belong to this segment. The first
    /// one also has the addresses that are in no subnet.
    pub fn set_peers(
        &mut self,
        peers: &Peers,
        is_first: bool,
        route: &mut RouteSocket,
    ) -> Result<(), NetError> {
        let Some(index) = self.vxlan else {
            return Ok(());
        };
        let is_here = |n: &&Neighbour| self.has(n.ip) || is_first;
        let neighbours = peers.neighbours.iter().filter(is_here);
        let neighbours: BTreeSet<Neighbour> = neighbours.copied().collect();
        let macs: BTreeSet<_> = neighbours.iter().map(|n| n.mac).collect();
        let fdb = peers.fdb.iter().filter(|e| macs.contains(&e.mac));
        let wanted = Peers {
            fdb: fdb.copied().collect(),
            neighbours,
        };
        // Until this succeeds the kernel's state is unknown.
        let known = match self.known.take() {
            Some(known) => known,
            None => read_peers(route, index)?,
        };
        let change = known.change_to(&wanted);
        apply(&change, index, route)?;
        if self.has_twin {
            forget(&change, index, route)?;
        }
        self.known = Some(wanted);
        Ok(())
    }

    /// The same for these addresses alone, where the device is settled.
    pub fn move_peers(
        &mut self,
        locations: &AddressLocations,
        is_first: bool,
        route: &mut RouteSocket,
    ) -> Result<(), NetError> {
        let locations = locations
            .iter()
            .filter(|(ip, _)| self.has(**ip) || is_first);
        let locations: AddressLocations = locations.map(|(ip, at)| (*ip, *at)).collect();
        let (Some(index), Some(mut known)) = (self.vxlan, self.known.take()) else {
            return Ok(());
        };
        let change = known.change_at(&locations);
        apply(&change, index, route)?;
        known.apply(&change);
        self.known = Some(known);
        Ok(())
    }
}

fn subnets_by_vni(spec: &OverlaySpec) -> Vec<(u32, Vec<Cidr>)> {
    let mut out: Vec<(u32, Vec<Cidr>)> = Vec::new();
    let (v4, v6): (Vec<_>, Vec<_>) = spec.subnets.iter().partition(|s| s.subnet.is_ipv4());
    for s in v4 {
        match out.iter_mut().find(|(vni, _)| *vni == s.vni) {
            Some((_, subnets)) => subnets.push(s.subnet),
            None => out.push((s.vni, vec![s.subnet])),
        }
    }
    for s in v6 {
        match out.first_mut() {
            Some((_, subnets)) => subnets.push(s.subnet),
            None => out.push((s.vni, vec![s.subnet])),
        }
    }
    out
}

fn bridge_name(vni: u32) -> String {
    format!("br{vni}")
}

fn ensure_bridge(route: &mut RouteSocket, name: &str, mtu: u32) -> Result<u32, NetError> {
    let failed = || NetError::netlink(format!("create bridge {name} of an overlay network"));
    if route.link(name).map_err(failed())?.is_none() {
        let new = NewLink {
            mtu: Some(mtu),
            ..NewLink::new(name, LinkKind::Bridge)
        };
        route.create_link(&new).map_err(failed())?;
    }
    let link = route.link(name).map_err(failed())?.unwrap_or_default();
    if !link.is_up {
        route.set_up_without_ipv6(link.index).map_err(failed())?;
    }
    Ok(link.index)
}

fn read_peers(route: &mut RouteSocket, index: u32) -> Result<Peers, NetError> {
    let failed = || NetError::netlink("read peers of an overlay network");
    let neighbours = route.neighbours(index).map_err(failed())?;
    let fdb = route.fdb(index).map_err(failed())?;
    Ok(Peers {
        neighbours: neighbours.into_iter().collect(),
        fdb: fdb.into_iter().collect(),
    })
}

/// Has the bridge forget what it learned from the packets of endpoints that are not behind the device any more.
fn forget(change: &PeerChange, index: u32, route: &mut RouteSocket) -> Result<(), NetError> {
    let mut gone = change.stale_fdb.iter();
    let forgotten = gone.try_for_each(|entry| route.unpin_from_port(index, entry.mac));
    forgotten.map_err(NetError::netlink("remove peers of an overlay network"))
}

fn apply(change: &PeerChange, index: u32, route: &mut RouteSocket) -> Result<(), NetError> {
    let mut apply = || {
        route.delete_neighbours(index, &change.stale_neighbours)?;
        route.delete_fdb(index, &change.stale_fdb)?;
        route.set_fdb(index, &change.new_fdb)?;
        route.set_neighbours(index, &change.new_neighbours)
    };
    apply().map_err(NetError::netlink("set peers of an overlay network"))
}
