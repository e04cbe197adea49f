//! Overlay networks: VXLAN between nodes, one network namespace for each network on a node.

mod data_path;
pub(crate) mod ipsec;
mod journal;
mod namespace;
mod segment;
mod segments;
mod spec;
mod tunnel;
mod vxlan_filter;
pub(crate) mod wireguard;

pub use data_path::source_towards;
pub(crate) use data_path::{ETHERNET_MTU, find_data_path, raise_neighbour_limits};
pub use ipsec::IpsecKey;
pub(crate) use journal::Journal;
pub(crate) use namespace::OverlayNamespace;
pub(crate) use segments::Way;
pub use spec::{OverlaySpec, OverlaySubnet, SwarmSpec};
pub(crate) use tunnel::{MIN_IPV6_MTU, Mtu, Tunnel};
pub(crate) use vxlan_filter::{FilteredPackets, InheritedFilter, VxlanFilter};

/// An overlay network that the managers described.
#[derive(Debug)]
pub(crate) struct Overlay {
    pub spec: OverlaySpec,
    /// In the kernel from the first endpoint to the last.
    pub namespace: Option<OverlayNamespace>,
}
