//! The plan of an encrypted swarm's tunnel: its file, and the WireGuard peers that follow from it.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};

use prost::Message as _;
use skep_files::{Durability, FileError};
use skep_netlink::Cidr;
use skep_objects::encryption::tunnel_ports;
use skep_objects::skep_v1::{TunnelGuest, TunnelMode, TunnelPlan};

use crate::error::NetError;
use crate::overlay::Way;
use crate::overlay::wireguard::{
    NodeKey, RELAY_PREFIX_BITS, TunnelSetup, WantedPeer, relay_subnet, tunnel_address,
};

/// Keeps the mappings of a NAT while the daemon, which probes these paths, is down.
const NAT_KEEPALIVE_SECONDS: u16 = 10;

/// Reads the plan. One that cannot be read may have been that of an encrypted swarm, so nothing is sent in plain text then.
pub(super) fn load(path: &Path) -> Option<TunnelPlan> {
    let decoded = match std::fs::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return None,
        read => read.and_then(|bytes| decode(&bytes)),
    };
    Some(decoded.unwrap_or_else(|error| {
        tracing::warn!(%error, path = %path.display(), "reading the plan of the tunnel failed: overlay networks wait for the managers");
        TunnelPlan::without_peers()
    }))
}

/// An empty file is valid protobuf, but every stored plan has its settings.
fn decode(bytes: &[u8]) -> std::io::Result<TunnelPlan> {
    let plan = TunnelPlan::decode(bytes).map_err(std::io::Error::other)?;
    match plan.settings {
        Some(_) => Ok(plan),
        None => Err(std::io::Error::other("the file has no settings")),
    }
}

pub(crate) fn store(path: &Path, plan: &TunnelPlan) -> Result<(), NetError> {
    let written = skep_files::replace(path, &plan.encode_to_vec(), 0o600, Durability::Full);
    Ok(written.map_err(FileError::on("write", path))?)
}

/// Stores the node's key beside the plan at `path`, or removes it there, as the plan says.
pub(crate) fn store_key(path: &Path, plan: &TunnelPlan, key: &NodeKey) -> Result<(), NetError> {
    if plan.stores_key {
        key.store(&key_path(path))
    } else {
        remove_file(&key_path(path))
    }
}

/// Removes the plan and the stored key.
pub(super) fn remove(path: &Path) -> Result<(), NetError> {
    NetError::collect([remove_file(path), remove_file(&key_path(path))])
}

fn remove_file(path: &Path) -> Result<(), NetError> {
    let removed = skep_files::ignore_not_found(std::fs::remove_file(path));
    Ok(removed.map_err(FileError::on("remove", path))?)
}

/// Where the node's key is stored, beside its plan.
pub(super) fn key_path(plan_path: &Path) -> PathBuf {
    plan_path.with_file_name("tunnel-key")
}

/// The way on which a network without its own encryption sends, and the other one.
pub(super) fn ways(mode: TunnelMode) -> (Way, Way) {
    match mode {
        TunnelMode::Off | TunnelMode::Accepting => (Way::Main, Way::Tunnel),
        TunnelMode::Sending | TunnelMode::Only => (Way::Tunnel, Way::Main),
    }
}

/// The address inside the tunnel at which this node reaches another.
pub(super) fn path_to(plan: Option<&TunnelPlan>, node_id: &str) -> IpAddr {
    let relay = plan.and_then(|plan| plan.relays.get(node_id));
    tunnel_address(node_id, relay.map(String::as_str)).into()
}

/// All other nodes are peers. Each manager may also send for the nodes that it relays.
pub(super) fn setup(plan: &TunnelPlan, own_id: &str, data_path_port: u16) -> TunnelSetup {
    let own = plan.peers.get(own_id).cloned().unwrap_or_default();
    let mut setup = TunnelSetup {
        is_relay: own.is_manager,
        swarm_mtu: plan.settings.map(|settings| settings.mtu),
        ..TunnelSetup::default()
    };
    // A host that has left and joined again under an earlier release is listed twice, with one key.
    let up = plan.peers.values().filter(|peer| !peer.is_down);
    let keys_in_use = std::collections::HashSet::<_>::from_iter(up.map(|peer| &peer.public_key));
    let others = plan.peers.iter().filter(|(id, _)| *id != own_id);
    for (id, peer) in
        others.filter(|(_, peer)| !(peer.is_down && keys_in_use.contains(&peer.public_key)))
    {
        let (Ok(key), Some(advertised)) = (
            peer.public_key.as_slice().try_into(),
            peer.own_addresses().next(),
        ) else {
            continue;
        };
        let address = tunnel_address(id, None);
        let mut allowed = vec![Cidr::host(address.into())];
        if own.is_manager {
            allowed.push(Cidr::host(tunnel_address(id, Some(own_id)).into()));
        }
        if peer.is_manager {
            allowed.push(relay_subnet(id));
            let relayed = tunnel_address(own_id, Some(id));
            setup
                .relayed_addresses
                .push(Cidr::new(relayed.into(), RELAY_PREFIX_BITS));
        }
        let wanted = WantedPeer {
            key,
            advertised: SocketAddr::new(advertised, peer.tunnel_port(data_path_port)),
            allowed,
            keepalive_seconds: if own.has_nat_towards(peer) {
                NAT_KEEPALIVE_SECONDS
            } else {
                0
            },
        };
        setup.peers.insert(address, wanted);
    }
    for guest in &plan.guests {
        // With a member's key, a guest would take that member's place.
        let mut members = plan.peers.values();
        if members.all(|member| member.public_key != guest.public_key) {
            setup.peers.extend(guest_peer(guest, data_path_port));
        }
    }
    setup
}

/// A guest has no allowed IPs, so the tunnel answers its handshakes and drops its packets.
fn guest_peer(guest: &TunnelGuest, data_path_port: u16) -> Option<(Ipv6Addr, WantedPeer)> {
    let key: [u8; 32] = guest.public_key.as_slice().try_into().ok()?;
    let wanted = WantedPeer {
        key,
        advertised: SocketAddr::new(guest.address.parse().ok()?, tunnel_ports(data_path_port)[0]),
        allowed: Vec::new(),
        keepalive_seconds: 0,
    };
    Some((tunnel_address(&format!("guest {key:?}"), None), wanted))
}

#[cfg(test)]
mod tests {
    use skep_objects::skep_v1::{TunnelPeer, TunnelSettings};

    use super::*;

    fn plan(ids: &[&str]) -> TunnelPlan {
        let peer = |id: &&str| {
            let peer = TunnelPeer {
                public_key: vec![0; 32],
                is_manager: id.starts_with('m'),
                addresses: vec!["192.0.2.1".to_owned()],
                ..TunnelPeer::default()
            };
            ((*id).to_owned(), peer)
        };
        TunnelPlan {
            peers: ids.iter().map(peer).collect(),
            ..TunnelPlan::without_peers()
        }
    }

    /// The peers of a node whose allowed IPs have this address.
    fn owners(
        plan: &TunnelPlan,
        node: &str,
        address: std::net::Ipv6Addr,
    ) -> Vec<std::net::Ipv6Addr> {
        let peers = setup(plan, node, 4789).peers.into_iter();
        let owning = peers.filter(|(_, peer)| {
            peer.allowed
                .iter()
                .any(|cidr| cidr.contains(address.into()))
        });
        owning.map(|(own_address, _)| own_address).collect()
    }

    #[test]
    fn a_relayed_address_leads_to_the_manager_and_from_there_to_the_node() {
        let plan = plan(&["m1", "m2", "w1", "w2"]);
        let relayed = tunnel_address("w2", Some("m1"));
        assert_eq!(owners(&plan, "w1", relayed), [tunnel_address("m1", None)]);
        assert_eq!(owners(&plan, "m2", relayed), [tunnel_address("m1", None)]);
        assert_eq!(owners(&plan, "m1", relayed), [tunnel_address("w2", None)]);
    }

    #[test]
    fn a_worker_cannot_send_for_others() {
        let plan = plan(&["m1", "w1", "w2"]);
        assert!(owners(&plan, "w1", tunnel_address("m1", Some("w2"))).is_empty());
        assert!(!setup(&plan, "w1", 4789).is_relay);
    }

    #[test]
    fn a_guest_may_send_nothing_and_replaces_no_member() {
        let mut plan = plan(&["m1", "w1"]);
        plan.guests = Vec::from([0, 1].map(|byte| TunnelGuest {
            public_key: vec![byte; 32],
            address: "192.0.2.9".to_owned(),
        }));
        let peers = setup(&plan, "m1", 4789).peers.into_values();
        let mut allowed = Vec::from_iter(peers.map(|peer| (peer.key[0], peer.allowed.len())));
        allowed.sort_unstable();
        assert_eq!(allowed, [(0, 2), (1, 0)]);
    }

    #[test]
    fn a_damaged_file_allows_no_plain_text() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("plan");
        assert_eq!(load(&path), None);
        store(&path, &plan(&["m1"])).unwrap();
        assert_eq!(load(&path), Some(plan(&["m1"])));
        for damaged in [&[0xff; 3][..], &[0; 8], &[]] {
            std::fs::write(&path, damaged).unwrap();
            assert_eq!(load(&path).unwrap().mode(), TunnelMode::Only);
        }
        let unencrypted = TunnelPlan {
            settings: Some(TunnelSettings::default()),
            ..TunnelPlan::default()
        };
        store(&path, &unencrypted).unwrap();
        assert_eq!(load(&path).unwrap().mode(), TunnelMode::Off);
    }
}
