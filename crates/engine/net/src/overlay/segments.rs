//! The VXLAN devices of one overlay network that use the same transport.

use std::net::IpAddr;

use skep_netlink::route::RouteSocket;
use skep_netlink::{Cidr, Netns};

use super::segment::Segment;
use super::{OverlaySpec, Tunnel};
use crate::endpoint_table::{AddressLocations, Peers};
use crate::error::NetError;
use crate::vip::RoutedSubnet;
use crate::warning::Warning;

/// Which nodes the devices lead to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// All nodes; on an encrypted network those that have WireGuard.
    Main,
    /// All nodes of an encrypted swarm, on a network that is not encrypted itself.
    Tunnel,
    /// dockerd nodes on an encrypted network.
    Ipsec,
}

impl Way {
    /// What the names of the devices begin with.
    fn prefix(self) -> &'static str {
        match self {
            Self::Main => "vx",
            Self::Tunnel => "wg",
            Self::Ipsec => "esp",
        }
    }
}

#[derive(Debug)]
pub(super) struct Segments {
    list: Vec<Segment>,
    /// Whether VXLAN devices are missing, or do not fit the tunnel any more.
    is_incomplete: bool,
}

impl Segments {
    /// Makes the bridges, and no VXLAN device yet.
    pub fn open(
        spec: &OverlaySpec,
        way: Way,
        route: &mut RouteSocket,
        mtu: u32,
    ) -> Result<Segments, NetError> {
        Ok(Segments {
            list: Segment::open_all(spec, way.prefix(), route, mtu)?,
            is_incomplete: true,
        })
    }

    /// Index of the bridge for an endpoint with these addresses.
    pub fn bridge_for(&self, addresses: impl IntoIterator<Item = IpAddr>) -> Option<u32> {
        self.segment_for(addresses).map(|segment| segment.bridge)
    }

    /// A subnet with its bridge.
    pub fn routed(&self, subnet: Cidr) -> Option<RoutedSubnet> {
        Some(self.segment_for([subnet.addr])?.routed(subnet))
    }

    /// Subnets that were added later are on the first segment.
    fn segment_for(&self, addresses: impl IntoIterator<Item = IpAddr>) -> Option<&Segment> {
        let of = |ip: IpAddr| self.list.iter().find(|segment| segment.has(ip));
        addresses.into_iter().find_map(of).or(self.list.first())
    }

    /// Creates missing VXLAN devices, with their sockets where `underlay` is. If that fails, the network works on
    /// this host only, and there is a warning.
    pub fn connect(
        &mut self,
        network_id: &str,
        tunnel: &Tunnel,
        netns: &Netns,
        route: &mut RouteSocket,
        underlay: &mut RouteSocket,
    ) -> Result<Option<Warning>, NetError> {
        if !self.is_incomplete {
            return Ok(None);
        }
        let mut warning = None;
        for segment in &mut self.list {
            match segment.connect(tunnel, netns, route, underlay) {
                Ok(()) => {}
                Err(e) if e.exists() => {
                    warning = Some(Warning::VniTaken {
                        network_id: network_id.to_owned(),
                        vni: segment.vni,
                    });
                }
                Err(e) if e.is(libc::EADDRINUSE) => {
                    warning = Some(Warning::DataPathPortTaken { port: tunnel.port });
                }
                Err(e) if e.is_unknown_kind() => {
                    let reason = e.to_string();
                    warning = Some(Warning::VxlanUnavailable { reason });
                }
                Err(e) => {
                    let attempt = format!("make {}", segment.vxlan_name());
                    return Err(NetError::netlink(attempt)(e));
                }
            }
        }
        self.is_incomplete = warning.is_some();
        Ok(warning)
    }

    /// Sets whether the bridges learn which endpoints are behind the devices, and so send their frames there.
    pub fn set_learning(&mut self, learns: bool, route: &mut RouteSocket) -> Result<(), NetError> {
        let mut segments = self.list.iter_mut();
        segments.try_for_each(|segment| segment.set_learning(learns, route))
    }

    /// Marks the VXLAN devices as outdated.
    pub fn reconnect_later(&mut self) {
        self.is_incomplete = true;
    }

    /// Removes the VXLAN devices.
    pub fn cut(&mut self, route: &mut RouteSocket) -> Result<(), NetError> {
        self.is_incomplete = true;
        let segments = self.list.iter_mut();
        NetError::collect(segments.map(|segment| segment.disconnect(route)))
    }

    /// The VNIs of the devices that exist.
    pub fn connected_vnis(&self) -> impl Iterator<Item = u32> {
        let connected = self.list.iter().filter(|segment| segment.is_connected());
        connected.map(|segment| segment.vni)
    }

    /// Whether all devices exist and their entries are known.
    pub fn is_settled(&self) -> bool {
        !self.is_incomplete && self.list.iter().all(Segment::is_settled)
    }

    /// Brings neighbours and forwarding entries to these.
    pub fn set_peers(&mut self, peers: &Peers, route: &mut RouteSocket) -> Result<(), NetError> {
        let first = self.list.first().map_or(0, |s| s.vni);
        for segment in &mut self.list {
            let is_first = segment.vni == first;
            segment.set_peers(peers, is_first, route)?;
        }
        Ok(())
    }

    /// The same for these addresses alone, where the devices are settled.
    pub fn move_peers(
        &mut self,
        locations: &AddressLocations,
        route: &mut RouteSocket,
    ) -> Result<(), NetError> {
        let first = self.list.first().map_or(0, |s| s.vni);
        for segment in &mut self.list {
            let is_first = segment.vni == first;
            segment.move_peers(locations, is_first, route)?;
        }
        Ok(())
    }
}
