//! All peers of the tunnel, looked up by the fields of a packet.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use super::peer::{MAX_NODES, Peer};
use crate::overlay::wireguard::addresses::RELAY_PREFIX_BITS;
use crate::overlay::wireguard::key::NodeKey;
use crate::overlay::wireguard::setup::WantedPeers;

/// The nodes that packets are exchanged with.
#[derive(Default)]
pub(super) struct Peers {
    /// By their own addresses in the tunnel.
    pub by_address: BTreeMap<Ipv6Addr, Arc<Peer>>,
    pub by_key: BTreeMap<[u8; 32], Arc<Peer>>,
    pub by_number: BTreeMap<u32, Arc<Peer>>,
    /// By the first address of each of their allowed IPs.
    by_allowed: BTreeMap<u128, Arc<Peer>>,
    next_number: u32,
}

impl Peers {
    /// Replaces the peers with these; sessions with those that remain are kept.
    pub fn set(&mut self, wanted: &WantedPeers, own: &NodeKey) {
        self.by_address
            .retain(|address, _| wanted.contains_key(address));
        self.by_key.clear();
        self.by_allowed.clear();
        for (address, settings) in wanted {
            let peer = match self.by_address.get(address) {
                Some(peer) => Arc::clone(peer),
                None => Arc::new(Peer::new(self.free_number(), settings, own)),
            };
            peer.update(settings, own);
            for key in peer.keys() {
                self.by_key.insert(key, Arc::clone(&peer));
            }
            for allowed in &settings.allowed {
                if let IpAddr::V6(first) = allowed.addr {
                    self.by_allowed.insert(first.to_bits(), Arc::clone(&peer));
                }
            }
            self.by_address.insert(*address, peer);
        }
        let all = self.by_address.values();
        self.by_number = all.map(|peer| (peer.number, Arc::clone(peer))).collect();
    }

    /// The peer whose allowed IPs have this address.
    pub fn owner_of(&self, address: Ipv6Addr) -> Option<&Arc<Peer>> {
        let bits = address.to_bits();
        let relay_subnet = bits & !(u128::MAX >> RELAY_PREFIX_BITS);
        self.by_allowed
            .get(&bits)
            .or_else(|| self.by_allowed.get(&relay_subnet))
    }

    fn free_number(&mut self) -> u32 {
        loop {
            self.next_number = (self.next_number + 1) % MAX_NODES;
            if !self.by_number.contains_key(&self.next_number) {
                return self.next_number;
            }
        }
    }
}
