//! What the leader has told this node, and what follows from it for each other node.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use skep_objects::skep_v1::{TunnelGuest, TunnelPeer, TunnelPlan, TunnelSettings, TunnelUpdate};

/// How often a path is tested that passes a NAT or a relay. It also keeps the NAT's mapping.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// All other paths of a swarm are tested with this pause between any two. So idle nodes cost the same however many there are.
const SWARM_PROBE_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Orders {
    pub settings: TunnelSettings,
    /// All nodes by id, also this one.
    pub peers: BTreeMap<String, TunnelPeer>,
    /// The last test of all paths that the leader has asked for.
    pub check: u64,
    pub guests: Vec<TunnelGuest>,
    /// The addresses of the nodes that this one is to greet.
    pub seekers: Vec<String>,
    /// The ids of the managers among `peers`.
    managers: Vec<String>,
}

/// What the tests of the paths to one node depend on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PeerFacts {
    /// Where its tunnel may be reached, the most likely endpoint first.
    pub candidates: Vec<SocketAddr>,
    /// The ids of the managers that may relay.
    pub relays: Vec<String>,
    pub public_key: Vec<u8>,
    pub has_nat: bool,
    pub is_down: bool,
}

impl Orders {
    /// The orders that an earlier daemon has applied last.
    pub fn from_plan(plan: &TunnelPlan) -> Self {
        Self {
            settings: plan.settings.unwrap_or_default(),
            peers: plan.peers.clone(),
            managers: managers_of(&plan.peers),
            ..Self::default()
        }
    }

    pub fn apply(&mut self, update: TunnelUpdate) {
        self.settings = update.settings.unwrap_or_default();
        if update.check != 0 {
            self.check = update.check;
        }
        self.peers.retain(|id, _| {
            let is_missing = update.complete && !update.set_peers.contains_key(id);
            !is_missing && !update.removed_peers.contains(id)
        });
        for (id, mut peer) in update.set_peers {
            // A new leader knows nothing of these until the nodes have reported to it.
            if let Some(known) = self.peers.remove(&id) {
                if peer.seen_endpoints.is_empty() {
                    peer.seen_endpoints = known.seen_endpoints;
                }
                if peer.node_addr.is_empty() {
                    peer.port = known.port;
                }
                if peer.node_addr.is_empty() && peer.addresses.first() == known.addresses.first() {
                    peer.addresses = known.addresses;
                    peer.node_addr = known.node_addr;
                }
            }
            self.peers.insert(id, peer);
        }
        self.managers = managers_of(&self.peers);
        self.guests = update.guests;
        self.seekers = update.seekers;
    }

    pub fn data_path_port(&self) -> u16 {
        u16::try_from(self.settings.data_path_port).unwrap_or_default()
    }

    /// The port of a node's tunnel.
    pub fn tunnel_port(&self, node_id: &str) -> Option<u16> {
        Some(self.peers.get(node_id)?.tunnel_port(self.data_path_port()))
    }

    /// How often a direct path without NAT is tested.
    pub fn idle_probe_interval(&self) -> Duration {
        let nodes = u32::try_from(self.peers.len()).unwrap_or(u32::MAX);
        let paths = nodes.saturating_mul(nodes.saturating_sub(1));
        PROBE_INTERVAL.max(SWARM_PROBE_PAUSE * paths)
    }

    /// `None` if one of the two nodes is no member. `translated` is an address at which this node has reached a manager.
    pub fn facts(
        &self,
        own_id: &str,
        node_id: &str,
        translated: Option<IpAddr>,
    ) -> Option<PeerFacts> {
        let own = self.peers.get(own_id)?;
        let peer = self.peers.get(node_id)?;
        let has_nat = own.has_nat_towards(peer);
        let port = peer.tunnel_port(self.data_path_port());
        let advertised = translated
            .filter(|_| peer.is_manager)
            .into_iter()
            .chain(peer.own_addresses())
            .map(|address| SocketAddr::new(address, port));
        // Behind the same router, the node's own addresses avoid the detour through it.
        let ordered: Vec<SocketAddr> = if has_nat {
            peer.seen_at().chain(advertised).collect()
        } else {
            advertised.chain(peer.seen_at()).collect()
        };
        let mut candidates = Vec::new();
        for endpoint in ordered {
            if !candidates.contains(&endpoint) {
                candidates.push(endpoint);
            }
        }
        let relays = self
            .managers
            .iter()
            .filter(|id| *id != own_id && *id != node_id);
        Some(PeerFacts {
            candidates,
            relays: relays.cloned().collect(),
            public_key: peer.public_key.clone(),
            has_nat,
            is_down: peer.is_down,
        })
    }
}

fn managers_of(peers: &BTreeMap<String, TunnelPeer>) -> Vec<String> {
    let managers = peers.iter().filter(|(_, peer)| peer.is_manager);
    managers.map(|(id, _)| id.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update(peers: &[(&str, &str, &str)]) -> TunnelUpdate {
        let peer = |(id, address, seen): &(&str, &str, &str)| {
            let peer = TunnelPeer {
                is_manager: id.starts_with('m'),
                addresses: vec![(*address).to_owned()],
                seen_endpoints: seen.split_whitespace().map(str::to_owned).collect(),
                ..TunnelPeer::default()
            };
            ((*id).to_owned(), peer)
        };
        let settings = TunnelSettings {
            data_path_port: 4789,
            ..TunnelSettings::default()
        };
        TunnelUpdate {
            settings: Some(settings),
            complete: true,
            set_peers: peers.iter().map(peer).collect(),
            ..TunnelUpdate::default()
        }
    }

    fn candidates(orders: &Orders, from: &str, to: &str) -> String {
        format!("{:?}", orders.facts(from, to, None).unwrap().candidates)
    }

    #[test]
    fn the_lan_comes_first_only_behind_the_same_router() {
        let mut orders = Orders::default();
        orders.apply(update(&[
            ("m", "192.0.2.1", "192.0.2.1:4790"),
            ("a", "10.0.0.2", "198.51.100.1:4790"),
            ("b", "10.0.0.3", "198.51.100.1:1024"),
        ]));
        assert_eq!(
            candidates(&orders, "a", "b"),
            "[10.0.0.3:4790, 198.51.100.1:1024]"
        );
        assert_eq!(
            candidates(&orders, "m", "b"),
            "[198.51.100.1:1024, 10.0.0.3:4790]"
        );
        assert_eq!(candidates(&orders, "b", "m"), "[192.0.2.1:4790]");
        assert_eq!(orders.facts("a", "b", None).unwrap().relays, ["m"]);
        assert!(orders.facts("a", "m", None).unwrap().relays.is_empty());
    }

    #[test]
    fn a_new_leader_removes_nodes_but_no_endpoints() {
        let mut orders = Orders::default();
        orders.apply(update(&[
            ("a", "10.0.0.2", "198.51.100.1:4790"),
            ("b", "10.0.0.3", ""),
        ]));
        orders.apply(update(&[("a", "10.0.0.2", "")]));
        assert_eq!(Vec::from_iter(orders.peers.keys()), ["a"]);
        assert_eq!(orders.peers["a"].seen_endpoints, ["198.51.100.1:4790"]);
    }

    #[test]
    fn an_idle_swarm_sends_at_most_ten_probes_a_second() {
        for nodes in [2_u32, 5, 20, 150, 500] {
            let peers = (0..nodes).map(|number| (number.to_string(), TunnelPeer::default()));
            let orders = Orders {
                peers: peers.collect(),
                ..Orders::default()
            };
            let rate = f64::from(nodes * (nodes - 1)) / orders.idle_probe_interval().as_secs_f64();
            assert!(rate <= 10.001, "{nodes}: {rate}");
        }
    }
}
