//! The addresses of nodes inside the tunnel. They follow from node ids, so a new key changes no address.
//!
//! ```text
//! a node's own address:           fd53:6b70 | 12 bytes of the hash of its id
//! its address through a relay:    fd53:6b71 | 4 bytes of the relay's hash | 8 bytes of its own
//! ```
//! A relay's /64 is among its allowed IPs on all other nodes. So the sender chooses the path by the destination address, all
//! paths work at the same time, and the two ends need not agree on one.

use std::net::Ipv6Addr;

use sha2::{Digest, Sha256};
use skep_netlink::Cidr;

const DIRECT_PREFIX: [u8; 4] = [0xfd, 0x53, 0x6b, 0x70];
const RELAYED_PREFIX: [u8; 4] = [0xfd, 0x53, 0x6b, 0x71];
/// The length of the prefix that all addresses through one relay share.
pub(crate) const RELAY_PREFIX_BITS: u8 = 64;

/// The address at which a node is reached directly, or through the manager `relay`.
pub fn tunnel_address(node_id: &str, relay: Option<&str>) -> Ipv6Addr {
    let node = Sha256::digest(node_id);
    let mut bytes = [0; 16];
    match relay {
        None => {
            bytes[..4].copy_from_slice(&DIRECT_PREFIX);
            bytes[4..].copy_from_slice(&node[..12]);
        }
        Some(relay) => {
            bytes[..4].copy_from_slice(&RELAYED_PREFIX);
            bytes[4..8].copy_from_slice(&Sha256::digest(relay)[..4]);
            bytes[8..].copy_from_slice(&node[..8]);
        }
    }
    Ipv6Addr::from(bytes)
}

/// The addresses of all nodes through this relay.
pub(crate) fn relay_subnet(relay: &str) -> Cidr {
    Cidr::new(tunnel_address("", Some(relay)).into(), RELAY_PREFIX_BITS).network()
}

/// All addresses inside the tunnel.
pub(super) fn network() -> Cidr {
    let mut bytes = [0; 16];
    bytes[..4].copy_from_slice(&DIRECT_PREFIX);
    Cidr::new(Ipv6Addr::from(bytes).into(), 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_has_an_address_for_each_path() {
        let direct = tunnel_address("one", None);
        let relayed = tunnel_address("one", Some("m1"));
        // Earlier releases compute the same.
        assert_eq!(direct.to_string(), "fd53:6b70:7692:c3ad:3540:bb80:3c02:b3a");
        assert_ne!(relayed, tunnel_address("two", Some("m1")));
        assert!(relay_subnet("m1").contains(relayed.into()));
        assert!(!relay_subnet("m2").contains(relayed.into()));
        assert!(network().contains(direct.into()) && network().contains(relayed.into()));
    }
}
