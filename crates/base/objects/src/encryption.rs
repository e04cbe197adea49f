//! An encrypted swarm: its status in the API, and what follows from the description of a node's tunnel.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use crate::problems::Problem;
use crate::skep_v1::{TunnelMode, TunnelPeer, TunnelPlan, TunnelSettings};
use crate::swarmkit::ClusterSpec;
use crate::{ENCRYPT_LABEL, go_bool};

/// The gRPC metadata by which a joining node says that it supports an encrypted swarm.
pub const JOIN_METADATA: &str = "skep-encryption";
/// The MTU inside the tunnel over Ethernet and IPv4.
pub const MAX_TUNNEL_MTU: u32 = 1440;
/// The smallest MTU that is tried.
pub const MIN_TUNNEL_MTU: u32 = 960;
/// What VXLAN adds to a container's packet inside the tunnel.
pub const VXLAN_OVERHEAD: u32 = 70;

/// The port of a tunnel whose first port is closed or taken. Docker's instructions open it for gossip, which only dockerd needs.
pub const SPARE_PORT: u16 = 7946;

/// The answer of `GET /swarm/encryption`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct EncryptionStatus {
    pub state: EncryptionState,
    /// The largest packet between containers on different nodes. It is 0 while encryption is off.
    #[serde(rename = "MTU")]
    pub mtu: u32,
    pub paths: Vec<NodePath>,
    /// Of the whole swarm.
    pub problems: Vec<Problem>,
}

/// Whether the traffic between nodes is encrypted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EncryptionState {
    #[default]
    Off,
    /// It is being turned on or off.
    Switching,
    On,
}

/// How one node sends to another.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct NodePath {
    /// The host name of the sender.
    pub from: String,
    /// The host name of the receiver.
    pub to: String,
    pub state: PathState,
    /// The host name of the manager that relays.
    pub relay: String,
    pub round_trip_micros: u32,
    /// Why the path is not direct.
    pub reason: String,
}

/// The result of a path's last test.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PathState {
    #[default]
    Testing,
    Direct,
    Relayed,
    Unreachable,
}

impl NodePath {
    /// Such as `relayed by m1, 12.5 ms: both are behind NAT`.
    #[must_use]
    pub fn describe(&self) -> String {
        let millis = f64::from(self.round_trip_micros) / 1000.0;
        match self.state {
            PathState::Testing => "not tested yet".to_owned(),
            PathState::Direct => format!("direct, {millis:.1} ms"),
            PathState::Relayed => {
                format!("relayed by {}, {millis:.1} ms: {}", self.relay, self.reason)
            }
            PathState::Unreachable => format!("unreachable: {}", self.reason),
        }
    }
}

impl TunnelPeer {
    /// The node's own addresses.
    pub fn own_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().filter_map(|text| text.parse().ok())
    }

    /// The port of its tunnel, in a swarm with this data path port.
    #[must_use]
    pub fn tunnel_port(&self, data_path_port: u16) -> u16 {
        chosen_port(self.port, data_path_port)
    }

    /// Where the managers get its packets from.
    pub fn seen_at(&self) -> impl Iterator<Item = SocketAddr> {
        self.seen_endpoints
            .iter()
            .filter_map(|text| text.parse().ok())
    }

    /// The address of the router that translates the node's packets, if it is behind NAT.
    #[must_use]
    pub fn router(&self) -> Option<IpAddr> {
        let mut seen = self.seen_at().map(|endpoint| endpoint.ip());
        seen.find(|seen| self.own_addresses().all(|own| own != *seen))
    }

    /// Whether the data path addresses of the two nodes are both IPv4, or both IPv6.
    #[must_use]
    pub fn shares_family_with(&self, other: &Self) -> bool {
        let is_ipv4 = |peer: &Self| peer.own_addresses().next().map(|own| own.is_ipv4());
        is_ipv4(self) == is_ipv4(other)
    }

    /// Whether packets between the two nodes pass a NAT, whose mapping expires without traffic.
    #[must_use]
    pub fn has_nat_towards(&self, other: &Self) -> bool {
        self.router() != other.router()
    }
}

impl TunnelPlan {
    /// The plan of a node that knows only that its swarm is encrypted. It sends nothing to other nodes.
    #[must_use]
    pub fn without_peers() -> Self {
        let settings = TunnelSettings {
            mode: TunnelMode::Only.into(),
            mtu: MAX_TUNNEL_MTU,
            ..TunnelSettings::default()
        };
        Self {
            settings: Some(settings),
            ..Self::default()
        }
    }

    /// How the node uses the tunnel.
    #[must_use]
    pub fn mode(&self) -> TunnelMode {
        self.settings.unwrap_or_default().mode()
    }

    /// Whether the swarm uses the tunnel, and has another host to talk to. `peers` has this node too.
    #[must_use]
    pub fn needs_tunnel(&self) -> bool {
        let has_others = self.peers.len() > 1 || !self.guests.is_empty();
        self.mode() != TunnelMode::Off && has_others
    }

    /// The port of this node's tunnel, in a swarm with this data path port.
    #[must_use]
    pub fn own_port(&self, data_path_port: u16) -> u16 {
        chosen_port(self.port.unwrap_or_default().number, data_path_port)
    }
}

/// The ports that a firewall may open for the tunnel, the preferred one first.
#[must_use]
pub fn tunnel_ports(data_path_port: u16) -> [u16; 2] {
    [data_path_port.wrapping_add(1), SPARE_PORT]
}

fn chosen_port(number: u32, data_path_port: u16) -> u16 {
    match u16::try_from(number) {
        Ok(port @ 1..) => port,
        _ => tunnel_ports(data_path_port)[0],
    }
}

/// Whether the operator has chosen plain text. Every other swarm is encrypted as soon as it can be.
#[must_use]
pub fn is_plain_text_chosen(spec: &ClusterSpec) -> bool {
    let labels = spec.annotations.as_ref().map(|own| &own.labels);
    labels
        .and_then(|labels| labels.get(ENCRYPT_LABEL))
        .is_some_and(|value| go_bool::parse(value) == Some(false))
}

/// Whether the internet routes this address.
#[must_use]
pub fn is_public(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => {
            // RFC 6598, which VPNs use too, and RFC 2544.
            let is_reserved = matches!(v4.octets(), [100, 64..=127, ..] | [198, 18..=19, ..]);
            let is_local = v4.is_private() || v4.is_loopback() || v4.is_link_local();
            !(is_reserved || is_local || v4.is_documentation() || v4.is_unspecified())
        }
        IpAddr::V6(v6) => match v6.segments() {
            [0x2001, 0xdb8, ..] => false,
            [first, ..] => (0x2000..0x4000).contains(&first),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(address: &str, seen: &str) -> TunnelPeer {
        TunnelPeer {
            addresses: vec![address.to_owned()],
            seen_endpoints: vec![seen.to_owned()],
            ..TunnelPeer::default()
        }
    }

    #[test]
    fn nat_is_between_nodes_with_different_routers() {
        let public = peer("192.0.2.1", "192.0.2.1:4790");
        let other_public = peer("192.0.2.2", "192.0.2.2:4790");
        let home = peer("192.168.1.5", "198.51.100.1:4790");
        let same_home = peer("192.168.1.6", "198.51.100.1:31000");
        let office = peer("192.168.1.5", "198.51.100.2:4790");
        assert!(!public.has_nat_towards(&other_public));
        assert!(!home.has_nat_towards(&same_home));
        assert!(public.has_nat_towards(&home));
        assert!(home.has_nat_towards(&office));
    }

    #[test]
    fn private_and_reserved_addresses_are_not_public() {
        for address in [
            "10.0.0.1",
            "172.16.0.1",
            "100.64.0.1",
            "198.18.0.1",
            "127.0.0.1",
            "fd00::1",
        ] {
            assert!(!is_public(address.parse().unwrap()), "{address}");
        }
        for address in ["100.128.0.1", "172.32.0.1", "2a00::1"] {
            assert!(is_public(address.parse().unwrap()), "{address}");
        }
    }
}
