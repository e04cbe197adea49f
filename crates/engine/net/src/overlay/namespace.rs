//! One overlay network's namespace on this node: a bridge and a VXLAN device for each VNI.
//!
//! The namespace keeps bridged frames away from the host's firewall and lets subnets overlap. The sockets of the
//! VXLAN devices are in the host's namespace, those of encrypted networks and swarms in the tunnel's
//! ([`wireguard`](super::wireguard)), but for the devices that lead to dockerd nodes ([`ipsec`](super::ipsec)).

use std::path::{Path, PathBuf};

use skep_netlink::route::RouteSocket;
use skep_netlink::{Cidr, Mac, Netns, sysctl};

use super::segments::{Segments, Way};
use super::{OverlaySpec, Tunnel};
use crate::endpoint_table::{AddressLocations, Peers};
use crate::error::NetError;
use crate::vip::ServiceRouter;
use crate::warning::Warning;

/// The network namespace of an overlay network, with its devices.
#[derive(Debug)]
pub(crate) struct OverlayNamespace {
    pin: PathBuf,
    netns: Netns,
    pub route: RouteSocket,
    /// By [`Way`].
    ways: [Segments; 3],
    /// The ingress network has none, nor has any network on a kernel that cannot run one.
    pub router: Option<ServiceRouter>,
}

impl OverlayNamespace {
    /// Opens the namespace, or makes it with its bridges.
    pub fn open(
        pin: &Path,
        spec: &OverlaySpec,
        node_id: &str,
        mtu: u32,
    ) -> Result<OverlayNamespace, NetError> {
        let prepare = || -> Result<RouteSocket, NetError> {
            // Frames between containers bypass the firewall.
            for name in ["iptables", "ip6tables", "arptables"] {
                sysctl(&format!("bridge/bridge-nf-call-{name}"), "0")?;
            }
            RouteSocket::open().map_err(NetError::netlink("open rtnetlink socket"))
        };
        let existing = Netns::recover(pin)?;
        let is_fresh = existing.is_none();
        let (netns, mut route) = match existing {
            Some(netns) => {
                let route = netns.run(prepare)??;
                (netns, route)
            }
            None => Netns::create(pin, prepare)?,
        };
        let router = match spec.ingress {
            true => None,
            false => ServiceRouter::open(&netns, node_id, is_fresh)?,
        };
        Ok(OverlayNamespace {
            pin: pin.to_owned(),
            router,
            netns,
            ways: [
                Segments::open(spec, Way::Main, &mut route, mtu)?,
                Segments::open(spec, Way::Tunnel, &mut route, mtu)?,
                Segments::open(spec, Way::Ipsec, &mut route, mtu)?,
            ],
            route,
        })
    }

    /// Removes the VXLAN devices, whose numbers others may want at once, and the namespace.
    pub fn close(mut self) -> Result<(), NetError> {
        let disconnected = [Way::Main, Way::Tunnel, Way::Ipsec].map(|way| self.cut(way));
        let pin = self.pin.clone();
        drop(self);
        let unpinned = Netns::unpin(&pin).map_err(NetError::from);
        NetError::collect(disconnected.into_iter().chain([unpinned]))
    }

    /// The file name of the pin.
    pub fn pin_name(network_id: &str) -> String {
        format!("ov-{}", network_id.get(..16).unwrap_or(network_id))
    }

    /// Index of the bridge for an endpoint with these addresses.
    pub fn bridge_for(&self, addresses: &[Cidr]) -> Option<u32> {
        self.ways[Way::Main as usize].bridge_for(addresses.iter().map(|cidr| cidr.addr))
    }

    /// Has the load balancer route to these subnets.
    pub fn route_subnets(&mut self, subnets: impl Iterator<Item = Cidr>) -> Result<(), NetError> {
        let Some(router) = &mut self.router else {
            return Ok(());
        };
        let routed = subnets.filter_map(|subnet| self.ways[Way::Main as usize].routed(subnet));
        router.add_subnets(&mut self.route, routed.collect())
    }

    /// Registers the interface of a local endpoint. The bridge may have learned its address while that belonged
    /// to another node.
    pub fn add_local(&mut self, interface: &str, mac: Mac) -> Result<(), NetError> {
        let failed = || NetError::netlink(format!("add the forwarding entry of {interface}"));
        let Some(port) = self.route.link(interface).map_err(failed())? else {
            return Ok(());
        };
        self.route.pin_to_port(port.index, mac).map_err(failed())
    }

    /// Unregisters a local endpoint, because another node may use its address before the kernel has
    /// removed the interface.
    pub fn remove_local(&mut self, interface: &str, mac: Mac) -> Result<(), NetError> {
        let failed = || NetError::netlink(format!("remove the forwarding entry of {interface}"));
        let Some(port) = self.route.link(interface).map_err(failed())? else {
            return Ok(());
        };
        self.route
            .unpin_from_port(port.index, mac)
            .map_err(failed())
    }

    /// Creates missing VXLAN devices, with their sockets where `underlay` is. If that fails, the network works on
    /// this host only, and there is a warning.
    pub fn connect(
        &mut self,
        way: Way,
        network_id: &str,
        tunnel: &Tunnel,
        underlay: &mut RouteSocket,
    ) -> Result<Option<Warning>, NetError> {
        self.ways[way as usize].connect(network_id, tunnel, &self.netns, &mut self.route, underlay)
    }

    /// Marks the VXLAN devices as outdated after the tunnel's address changed. The next
    /// [`OverlayNamespace::connect`] creates them again.
    pub fn reconnect_later(&mut self) {
        self.ways.iter_mut().for_each(Segments::reconnect_later);
    }

    /// Removes the VXLAN devices: the network must not leave this host that way.
    pub fn cut(&mut self, way: Way) -> Result<(), NetError> {
        self.ways[way as usize].cut(&mut self.route)
    }

    /// The VNIs of the main path's devices. Another daemon may have those that are missing.
    pub fn connected_vnis(&self) -> impl Iterator<Item = u32> {
        self.ways[Way::Main as usize].connected_vnis()
    }

    /// Whether all devices of this way exist and their entries are known.
    pub fn is_settled(&self, way: Way) -> bool {
        self.ways[way as usize].is_settled()
    }

    /// Brings neighbours and forwarding entries to these.
    pub fn set_peers(&mut self, way: Way, peers: &Peers) -> Result<(), NetError> {
        let segments = &mut self.ways[way as usize];
        segments.set_peers(peers, &mut self.route)?;
        segments.set_learning(true, &mut self.route)
    }

    /// Keeps the devices of this way only to receive. The bridges first forget what is behind them, so that frames go
    /// to the other way's devices without a gap.
    pub fn receive_only(&mut self, way: Way) -> Result<(), NetError> {
        let segments = &mut self.ways[way as usize];
        segments.set_learning(false, &mut self.route)?;
        segments.set_peers(&Peers::default(), &mut self.route)
    }

    /// Like [`OverlayNamespace::set_peers`] for these addresses alone, where the devices are settled.
    pub fn move_peers(&mut self, way: Way, locations: &AddressLocations) -> Result<(), NetError> {
        self.ways[way as usize].move_peers(locations, &mut self.route)
    }
}
