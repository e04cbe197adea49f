//! What an overlay network and this node's part in it are.

use std::net::IpAddr;

use skep_netlink::Cidr;

/// One subnet of an overlay network, with its VXLAN number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverlaySubnet {
    pub subnet: Cidr,
    /// VXLAN network identifier.
    pub vni: u32,
}

/// An overlay network as the managers describe it. Nothing is made in the kernel until the first
/// endpoint on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverlaySpec {
    pub network_id: String,
    /// Name of the network: reverse DNS answers `<container>.<network>`.
    pub name: String,
    /// Subnets. Those that share a VNI are on one link.
    pub subnets: Vec<OverlaySubnet>,
    /// `com.docker.network.driver.mtu`: MTU of the network beneath; 0 takes that of the
    /// data path's interface, 1500 at most.
    pub underlay_mtu: u32,
    /// Carried by WireGuard between the nodes, or not at all.
    pub encrypted: bool,
    /// The routing mesh's network.
    pub ingress: bool,
    /// Endpoints get no second interface to the outside (kept for the caller; nothing here).
    pub internal: bool,
}

/// This node's place in the swarm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SwarmSpec {
    /// Id of this node: its own endpoints are recognised by it.
    pub node_id: String,
    /// Address that other nodes send VXLAN packets to.
    pub data_path_addr: IpAddr,
    /// UDP port of VXLAN (4789 unless the swarm says otherwise).
    pub data_path_port: u16,
}
