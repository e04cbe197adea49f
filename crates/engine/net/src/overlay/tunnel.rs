//! Where the VXLAN tunnels of a network start on this node.

use std::net::IpAddr;

use super::SwarmSpec;

/// VXLAN's part of a packet over IPv4 and over IPv6.
const OVERHEAD_V4: u32 = 50;
const OVERHEAD_V6: u32 = 70;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tunnel {
    pub local: IpAddr,
    pub port: u16,
    /// MTU of the network that it carries.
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
