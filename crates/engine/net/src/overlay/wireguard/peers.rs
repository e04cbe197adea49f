//! All peers of the tunnel, looked up by the fields of a packet.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv6Addr, SocketAddr};
use std::sync::Arc;

use super::key::NodeKey;
use super::peer::{MAX_NODES, Peer};

/// A node by its tunnel address: its key, and where it is.
pub(super) type WantedPeers = BTreeMap<Ipv6Addr, ([u8; 32], SocketAddr)>;

/// The nodes that packets are exchanged with.
#[derive(Default)]
pub(super) struct Peers {
    pub by_address: BTreeMap<Ipv6Addr, Arc<Peer>>,
    pub by_key: BTreeMap<[u8; 32], Arc<Peer>>,
    pub by_number: BTreeMap<u32, Arc<Peer>>,
    next_number: u32,
}

impl Peers {
    /// Replaces the peers with these; sessions with those that remain are kept.
    pub fn set(&mut self, wanted: &WantedPeers, own: &NodeKey) {
        self.by_address.retain(|address, peer| {
            let wanted = wanted.get(address);
            wanted.is_some_and(|(_, endpoint)| *endpoint == peer.advertised)
        });
        for (address, (theirs, endpoint)) in wanted {
            if let Some(peer) = self.by_address.get(address) {
                peer.learn(own, *theirs);
                continue;
            }
            let number = self.free_number();
            let peer = Peer::new(number, *address, *endpoint, own, *theirs);
            self.by_address.insert(*address, Arc::new(peer));
        }
        self.index();
    }

    fn free_number(&mut self) -> u32 {
        let taken: BTreeSet<u32> = self.by_address.values().map(|p| p.number).collect();
        loop {
            self.next_number = (self.next_number + 1) % MAX_NODES;
            if !taken.contains(&self.next_number) {
                return self.next_number;
            }
        }
    }

    fn index(&mut self) {
        let all = || self.by_address.values();
        let keys = all().flat_map(|p| p.keys().into_iter().map(|key| (key, p.clone())));
        let by_key = keys.collect();
        self.by_number = all().map(|p| (p.number, p.clone())).collect();
        self.by_key = by_key;
    }
}
