//! Where the VXLAN tunnels of a network start on this node, and how large its packets are.

use std::net::IpAddr;

use skep_netlink::Cidr;
use skep_netlink::route::Route;

use super::SwarmSpec;

/// VXLAN's part of a packet over IPv4 and over IPv6.
const OVERHEAD_V4: u32 = 50;
const OVERHEAD_V6: u32 = 70;

/// The smallest MTU with which a device can have an IPv6 address.
pub(crate) const MIN_IPV6_MTU: u32 = 1280;

/// The packet sizes of a network on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Mtu {
    /// Of its devices. It is the same on all nodes, because a device drops larger packets without an error.
    pub link: u32,
    /// What fits this node's data path. Routes have this size.
    pub path: u32,
}

impl Mtu {
    /// Whether routes have to be limited.
    pub fn is_reduced(self) -> bool {
        self.path < self.link
    }

    /// The MTU of routes. If the path is narrower than IPv6 allows, the tunnel's packets are fragmented.
    pub fn of_routes(self, v4: bool) -> u32 {
        if v4 {
            self.path
        } else {
            self.path.max(MIN_IPV6_MTU)
        }
    }

    /// The route to a subnet that replaces the kernel's own, or for IPv6 comes before it.
    pub fn route_to(self, subnet: Cidr, index: u32) -> Route {
        Route {
            mtu: self.of_routes(subnet.is_ipv4()),
            metric: u32::from(!subnet.is_ipv4()),
            ..Route::on_link(subnet, index)
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tunnel {
    pub local: IpAddr,
    pub port: u16,
    /// MTU of the devices of the network that it carries.
    pub mtu: u32,
    pub is_encrypted: bool,
}

impl Tunnel {
    /// Plain VXLAN over the data path.
    pub fn plain(swarm: &SwarmSpec, underlay_mtu: u32) -> Tunnel {
        let local = swarm.data_path_addr;
        let overhead = if local.is_ipv4() {
            OVERHEAD_V4
        } else {
            OVERHEAD_V6
        };
        Tunnel {
            local,
            port: swarm.data_path_port,
            mtu: underlay_mtu.saturating_sub(overhead),
            is_encrypted: false,
        }
    }

    /// The alias of a device that starts here, by which the next daemon knows whether it still fits.
    pub fn mark(&self) -> String {
        let suffix = if self.is_encrypted { "#tunnel" } else { "" };
        format!("{}#{}{suffix}", self.local, self.port)
    }
}
