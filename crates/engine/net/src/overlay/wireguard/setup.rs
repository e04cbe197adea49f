//! What the tunnel is to be set to, whichever implementation serves it.

use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddr};

use skep_netlink::Cidr;

/// Another node at the other end of the tunnel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WantedPeer {
    pub key: [u8; 32],
    /// Where its packets are sent until an authenticated one comes from elsewhere.
    pub advertised: SocketAddr,
    /// The source addresses that it may use, and the destinations that lead to it: single addresses, and a relay's subnet.
    pub allowed: Vec<Cidr>,
    /// 0 for no keepalives.
    pub keepalive_seconds: u16,
}

/// By their own addresses in the tunnel.
pub(crate) type WantedPeers = BTreeMap<Ipv6Addr, WantedPeer>;

/// Where each peer's packets are sent, by its own address in the tunnel.
pub type PeerEndpoints = BTreeMap<Ipv6Addr, SocketAddr>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TunnelSetup {
    pub peers: WantedPeers,
    /// This node's addresses through each relay.
    pub relayed_addresses: Vec<Cidr>,
    /// Whether this node forwards the packets of others.
    pub is_relay: bool,
    /// The MTU of an encrypted swarm. `None` if only encrypted networks use the tunnel.
    pub swarm_mtu: Option<u32>,
}
