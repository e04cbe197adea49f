//! WireGuard in the kernel: the tunnel device is the kernel's own, and packets never leave it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv6Addr, SocketAddr};
use std::os::fd::AsFd;

use skep_netlink::route::{LinkKind, NewLink, RouteSocket};
use skep_netlink::wireguard::{Peer, WireGuardSocket};

use super::TunnelPlace;
use super::key::NodeKey;
use super::setup::{PeerEndpoints, WantedPeer, WantedPeers};
use crate::error::NetError;

/// The peers that the kernel has, by their keys, with their endpoints.
type KernelPeers = BTreeMap<[u8; 32], Option<SocketAddr>>;

/// A device of the kernel. It serves on without a daemon, until it is removed.
pub(super) struct KernelTunnel {
    interface: String,
    socket: WireGuardSocket,
    /// What this daemon has set.
    peers: WantedPeers,
}

impl KernelTunnel {
    /// Creates the device, or takes over that of an earlier daemon with its sessions. Returns `None` if the kernel has no
    /// WireGuard, or if another program uses the port on another address, which the device cannot exclude.
    pub fn open(
        place: &TunnelPlace<'_>,
        key: &NodeKey,
        route: &mut RouteSocket,
        host_route: &mut RouteSocket,
    ) -> Result<Option<Self>, NetError> {
        let interface = place.interface;
        let failed = || NetError::netlink(format!("create tunnel device {interface}"));
        let opened = place
            .netns
            .run(|| WireGuardSocket::open().map_err(failed()))??;
        let Some(mut socket) = opened else {
            return Ok(None);
        };
        if route.link(interface).map_err(failed())?.is_none() {
            // Its socket stays in the namespace where it is created, even if the device is in another.
            let new = NewLink {
                netns: Some(place.netns.as_fd()),
                ..NewLink::new(interface, LinkKind::WireGuard)
            };
            match host_route.create_link(&new) {
                Err(e) if e.is_unknown_kind() => return Ok(None),
                made => made.map_err(failed())?,
            }
        }
        let set = socket.set_device(interface, &key.secret.to_bytes(), place.address.port());
        // The port is taken when the device is set up.
        let index = route
            .link(interface)
            .map_err(failed())?
            .map_or(0, |l| l.index);
        match set.and_then(|()| route.set_up_without_ipv6(index)) {
            Ok(()) => {}
            // The device is that of a tunnel process.
            Err(e) if e.is(libc::EOPNOTSUPP) => return Ok(None),
            Err(e) => {
                route.delete_link(interface).map_err(failed())?;
                if e.is(libc::EADDRINUSE) {
                    return Ok(None);
                }
                return Err(failed()(e));
            }
        }
        Ok(Some(Self {
            interface: interface.to_owned(),
            socket,
            peers: WantedPeers::new(),
        }))
    }

    /// Exchanges packets with exactly these nodes.
    pub fn set_peers(&mut self, wanted: &WantedPeers) -> Result<(), NetError> {
        let in_kernel = self.read_peers()?;
        let (set, removed) = changes(&self.peers, &in_kernel, wanted);
        self.change_peers(&set, &removed)?;
        self.peers.clone_from(wanted);
        Ok(())
    }

    /// Sends a peer's packets to this endpoint from now on. The kernel repeats its handshake every five seconds.
    pub fn reconnect(&mut self, address: Ipv6Addr, endpoint: SocketAddr) -> Result<(), NetError> {
        let peer = self.peers.get(&address);
        let set = Vec::from_iter(peer.map(|peer| kernel_peer(peer, Some(endpoint))));
        self.change_peers(&set, &[])
    }

    pub fn endpoints(&mut self) -> Result<PeerEndpoints, NetError> {
        let in_kernel = self.read_peers()?;
        let peers = self.peers.iter();
        let known =
            peers.filter_map(|(address, peer)| Some((*address, (*in_kernel.get(&peer.key)?)?)));
        Ok(known.collect())
    }

    fn read_peers(&mut self) -> Result<KernelPeers, NetError> {
        let failed = NetError::netlink(format!("read the peers of {}", self.interface));
        let peers = self.socket.peers(&self.interface).map_err(failed)?;
        Ok(peers.into_iter().collect())
    }

    fn change_peers(&mut self, set: &[Peer], removed: &[[u8; 32]]) -> Result<(), NetError> {
        let failed = NetError::netlink(format!("set peers of {}", self.interface));
        let changed = self.socket.change_peers(&self.interface, set, removed);
        changed.map_err(failed)
    }
}

fn kernel_peer(peer: &WantedPeer, endpoint: Option<SocketAddr>) -> Peer {
    Peer {
        key: peer.key,
        endpoint,
        allowed: peer.allowed.clone(),
        keepalive_seconds: peer.keepalive_seconds,
    }
}

/// Peers to be set, and keys of those to be removed.
fn changes(
    had: &WantedPeers,
    in_kernel: &KernelPeers,
    wanted: &WantedPeers,
) -> (Vec<Peer>, Vec<[u8; 32]>) {
    let mut set = Vec::new();
    for (address, peer) in wanted {
        let before = had.get(address);
        if before == Some(peer) {
            continue;
        }
        // The endpoint that the kernel has learned differs from the advertised one behind NAT.
        let has_moved = before.is_some_and(|before| before.advertised != peer.advertised);
        let is_known = in_kernel.get(&peer.key).is_some_and(Option::is_some);
        let endpoint = (has_moved || !is_known).then_some(peer.advertised);
        set.push(kernel_peer(peer, endpoint));
    }
    let keys: BTreeSet<[u8; 32]> = wanted.values().map(|peer| peer.key).collect();
    let removed = in_kernel.keys().filter(|key| !keys.contains(*key));
    (set, removed.copied().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(number: u8, key: u8) -> (Ipv6Addr, WantedPeer) {
        let peer = WantedPeer {
            key: [key; 32],
            advertised: SocketAddr::from(([192, 0, 2, number], 4790)),
            allowed: Vec::new(),
            keepalive_seconds: 0,
        };
        (Ipv6Addr::new(0xfd53, 0, 0, 0, 0, 0, 0, number.into()), peer)
    }

    fn in_kernel(peers: &WantedPeers) -> KernelPeers {
        let learned = "198.51.100.1:40000".parse().ok();
        peers.values().map(|peer| (peer.key, learned)).collect()
    }

    #[test]
    fn only_what_changed_is_sent_to_the_kernel() {
        let had: WantedPeers = [node(1, 1), node(2, 2), node(3, 3)].into();
        // One stays, one has another key, one is gone, one is new.
        let wanted: WantedPeers = [node(1, 1), node(2, 9), node(4, 4)].into();
        let (set, removed) = changes(&had, &in_kernel(&had), &wanted);
        let keys: Vec<u8> = set.iter().map(|peer| peer.key[0]).collect();
        assert_eq!(keys, [9, 4]);
        assert_eq!(set[0].endpoint, "192.0.2.2:4790".parse().ok());
        assert_eq!(removed, [[2; 32], [3; 32]]);
        assert_eq!(changes(&had, &in_kernel(&had), &had), (vec![], vec![]));
    }

    #[test]
    fn a_new_daemon_keeps_the_learned_endpoints_and_removes_former_peers() {
        let left: WantedPeers = [node(1, 1), node(2, 2)].into();
        let (set, removed) = changes(&WantedPeers::new(), &in_kernel(&left), &[node(1, 1)].into());
        assert_eq!(set[0].endpoint, None);
        assert_eq!(removed, [[2; 32]]);
    }
}
