//! Connects encrypted networks to dockerd nodes, which have no WireGuard.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use skep_netlink::nft::Table;
use skep_objects::skep_v1::NetworkEndpoints;

use super::{SwarmNetworks, TunnelNodes};
use crate::endpoint_table::IsLocal;
use crate::endpoint_table::NetworkTable;
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::overlay::ipsec::{Ipsec, IpsecNeed};
use crate::overlay::{IpsecKey, SwarmSpec, Tunnel, Way};
use crate::warning::Warning;

const NO_ESP: &str =
    "the kernel has no ESP (modules esp4 and esp6), which dockerd uses for encryption";

/// The kernel's IPsec, which is not accessed until it is needed.
#[derive(Debug, Default)]
pub(super) enum KernelIpsec {
    #[default]
    Unasked,
    Missing,
    Open(Box<Ipsec>),
}

/// The nodes of a network that are reached by IPsec: dockerd nodes, and under dockerd's managers all, because these hand
/// out no keys of WireGuard.
pub(super) fn over_ipsec(
    table: &NetworkTable,
    own_id: &str,
    known: &TunnelNodes,
) -> BTreeMap<String, IpAddr> {
    let others = || table.places().filter(move |(id, ..)| *id != own_id);
    if !known.is_empty() && !others().any(|(_, _, is_dockerd)| is_dockerd) {
        return BTreeMap::new();
    }
    let others = others().filter(|(id, ..)| !known.contains_key(*id));
    let places = others.filter_map(|(id, addr, _)| Some((id.to_owned(), addr.parse().ok()?)));
    places.collect()
}

impl SwarmNetworks {
    /// Whether this node can share encrypted networks with dockerd nodes.
    pub fn has_ipsec(&mut self, host: &HostNamespace) -> bool {
        if matches!(self.ipsec, KernelIpsec::Unasked) {
            self.ipsec = match Ipsec::open(host) {
                Ok(Some(ipsec)) => KernelIpsec::Open(Box::new(ipsec)),
                Ok(None) => {
                    tracing::warn!(
                        error = NO_ESP,
                        "encrypted networks do not reach dockerd nodes"
                    );
                    KernelIpsec::Missing
                }
                Err(error) => {
                    tracing::warn!(%error, "encrypted networks do not reach dockerd nodes");
                    KernelIpsec::Missing
                }
            };
        }
        matches!(self.ipsec, KernelIpsec::Open(_))
    }

    /// The same without asking the kernel, and whether the managers have given out keys.
    pub(super) fn can_use_ipsec(&self) -> bool {
        matches!(self.ipsec, KernelIpsec::Open(_)) && !self.ipsec_keys.is_empty()
    }

    /// Takes over the keys that the managers give out. Returns the networks that they change.
    pub fn set_ipsec_keys(&mut self, keys: BTreeSet<IpsecKey>) -> Vec<String> {
        if self.ipsec_keys == keys {
            return Vec::new();
        }
        self.ipsec_keys = keys;
        let encrypted = self.overlays.iter().filter(|(_, it)| it.spec.encrypted);
        encrypted.map(|(id, _)| id.clone()).collect()
    }

    /// Adapts a message to this node: with IPsec, it can use tasks that are out of rotation for other nodes.
    pub(super) fn for_this_node(
        &mut self,
        host: &HostNamespace,
        message: &NetworkEndpoints,
    ) -> Option<NetworkEndpoints> {
        let is_concerned = message.set_tasks.iter().any(|task| task.ipsec_only);
        if !is_concerned || !self.has_ipsec(host) {
            return None;
        }
        let mut message = message.clone();
        for task in &mut message.set_tasks {
            task.in_rotation |= task.ipsec_only;
        }
        Some(message)
    }

    /// Syncs an encrypted network's paths to nodes without WireGuard with the endpoint table.
    pub(super) fn sync_ipsec(
        &mut self,
        host: &mut HostNamespace,
        swarm: &SwarmSpec,
        network_id: &str,
        local: IsLocal<'_>,
    ) -> Result<(), NetError> {
        let known = self.tunnel_nodes(&swarm.node_id);
        // After a restart, before the managers have sent the table, all stays as it is.
        let Some(table) = self.tables.get(network_id) else {
            return Ok(());
        };
        let others = over_ipsec(table, &swarm.node_id, &known);
        let has_dockerd = table.places().any(|(_, _, is_dockerd)| is_dockerd);
        let outer = |id: &str, addr| others.contains_key(id).then_some(addr);
        let peers = table.peers(&swarm.node_id, local, outer);
        if others.is_empty() {
            self.cut_ipsec(network_id)?;
            return self.follow_ipsec_need(host);
        }
        if let Some(reason) = self.ipsec_obstacle(host, swarm) {
            let warning = has_dockerd.then(|| Warning::IpsecUnavailable {
                network_id: network_id.to_owned(),
                reason: reason.to_owned(),
            });
            self.warn(network_id, warning);
            // Until the keys arrive, the state of the daemon's earlier run stays in use, including its rules.
            return match self.ipsec_keys.is_empty() {
                true => Ok(()),
                false => self.cut_ipsec(network_id),
            };
        }
        if let Err(error) = self.follow_ipsec_need(host) {
            return NetError::collect([Err(error), self.cut_ipsec(network_id)]);
        }
        let tunnel = Tunnel {
            mtu: self.tunnel_of(network_id)?.mtu,
            ..Tunnel::plain(swarm, self.underlay_mtu)
        };
        let overlay = self.overlays.get_mut(network_id);
        let Some(namespace) = overlay.and_then(|overlay| overlay.namespace.as_mut()) else {
            return Ok(());
        };
        let warning = namespace.connect(Way::Ipsec, network_id, &tunnel, &mut host.route)?;
        let synced = namespace.set_peers(Way::Ipsec, &peers);
        self.warn(network_id, warning);
        synced
    }

    /// Why this node cannot use IPsec, if so.
    fn ipsec_obstacle(&mut self, host: &HostNamespace, swarm: &SwarmSpec) -> Option<&'static str> {
        if !self.has_ipsec(host) {
            Some(NO_ESP)
        } else if self.ipsec_keys.is_empty() {
            Some("the managers have not distributed any keys yet")
        } else if swarm.data_path_addr.is_unspecified() {
            Some("this node is behind NAT, which IPsec cannot traverse")
        } else {
            None
        }
    }

    fn cut_ipsec(&mut self, network_id: &str) -> Result<(), NetError> {
        let overlay = self.overlays.get_mut(network_id);
        match overlay.and_then(|overlay| overlay.namespace.as_mut()) {
            Some(namespace) => namespace.cut(Way::Ipsec),
            None => Ok(()),
        }
    }

    /// Brings keys, policies and rules to what all networks together need. The rules go after the last device that they
    /// guard.
    pub(super) fn follow_ipsec_need(&mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        let need = self.ipsec_need();
        match (&mut self.ipsec, &self.spec) {
            (KernelIpsec::Open(ipsec), _) if need.vnis.is_empty() => {
                match ipsec.is_applied() && need.is_all {
                    true => ipsec.clear(host),
                    false => Ok(()),
                }
            }
            (KernelIpsec::Open(ipsec), Some(swarm)) => {
                ipsec.apply(host, swarm, &self.ipsec_keys, &need)
            }
            _ => Ok(()),
        }
    }

    /// All encrypted networks are guarded, and packets are accepted from all nodes on those that have any without
    /// WireGuard: such a node may not know this one's key yet.
    fn ipsec_need(&self) -> IpsecNeed {
        let mut need = IpsecNeed {
            is_all: self.is_swept,
            ..IpsecNeed::default()
        };
        let own_id = self.spec.as_ref().map_or("", |swarm| &swarm.node_id);
        let known = self.tunnel_nodes(own_id);
        let overlays = self.overlays.iter();
        let open = overlays.filter(|(_, it)| it.spec.encrypted && it.namespace.is_some());
        for (id, overlay) in open {
            let subnets = overlay.spec.subnets.iter();
            need.vnis.extend(subnets.map(|it| it.vni));
            let table = self.tables.get(id);
            let table = table.filter(|table| !over_ipsec(table, own_id, &known).is_empty());
            let places = table.into_iter().flat_map(NetworkTable::places);
            let others = places.filter(|(id, ..)| *id != own_id);
            let others = others.filter_map(|(_, addr, _)| addr.parse::<IpAddr>().ok());
            need.nodes.extend(others);
        }
        need
    }

    /// The table of the rules, if there are any.
    pub fn ipsec_table(&self, host: &HostNamespace) -> Option<Table> {
        match &self.ipsec {
            KernelIpsec::Open(ipsec) => ipsec.written_table(host),
            KernelIpsec::Unasked | KernelIpsec::Missing => None,
        }
    }

    /// Puts the rules back if their table is among these, which another program removed. Returns whether it was. If they
    /// cannot be written, nothing leaves this host that way.
    pub fn restore_ipsec(
        &mut self,
        host: &mut HostNamespace,
        gone: &[Table],
    ) -> Result<bool, NetError> {
        let table = self.ipsec_table(host);
        let is_gone = table.is_some_and(|table| gone.contains(&table));
        let KernelIpsec::Open(ipsec) = &mut self.ipsec else {
            return Ok(false);
        };
        if !is_gone {
            return Ok(false);
        }
        let Err(error) = ipsec.restore_rules(host) else {
            return Ok(true);
        };
        let namespaces = self.overlays.values_mut();
        let namespaces = namespaces.filter_map(|overlay| overlay.namespace.as_mut());
        let cut = namespaces.map(|namespace| namespace.cut(Way::Ipsec));
        NetError::collect([Err(error)].into_iter().chain(cut)).map(|()| true)
    }

    /// Removes what an earlier run left, unless this one has encrypted networks: then only their rules stay.
    pub fn sweep_ipsec(&mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        self.is_swept = true;
        if !self.ipsec_need().vnis.is_empty() {
            return match self.ipsec_table(host) {
                Some(_) => self.follow_ipsec_need(host),
                None => Ok(()),
            };
        }
        if !Ipsec::has_left(host)? || !self.has_ipsec(host) {
            return Ok(());
        }
        match &mut self.ipsec {
            KernelIpsec::Open(ipsec) => ipsec.clear(host),
            KernelIpsec::Unasked | KernelIpsec::Missing => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::overlay::wireguard::WantedPeer;
    use skep_objects::skep_v1::TaskEndpoint;

    /// Tasks on nodes `skep…` and `docker…`; this node is `skep1`.
    #[track_caller]
    fn check(nodes: &[&str], with_key: &[&str], expect: &[&str]) {
        let task = |(number, node): (usize, &&str)| TaskEndpoint {
            task_id: format!("t{number}"),
            node_id: (*node).to_owned(),
            node_addr: format!("192.0.2.{number}"),
            is_dockerd: node.starts_with("docker"),
            ..TaskEndpoint::default()
        };
        let mut table = NetworkTable::default();
        table.merge(&NetworkEndpoints {
            set_tasks: nodes.iter().enumerate().map(task).collect(),
            ..NetworkEndpoints::default()
        });
        let node = WantedPeer {
            key: [0; 32],
            advertised: ([192, 0, 2, 1], 4790).into(),
            allowed: Vec::new(),
            keepalive_seconds: 0,
        };
        let known = with_key
            .iter()
            .map(|id| ((*id).to_owned(), node.clone()))
            .collect();
        let found = over_ipsec(&table, "skep1", &known);
        assert_eq!(found.keys().collect::<Vec<_>>(), expect, "{nodes:?}");
    }

    #[test]
    fn dockerd_nodes_are_reached_by_ipsec_and_others_by_wireguard() {
        check(&["skep1", "skep2"], &["skep2"], &[]);
        check(&["skep1", "skep2", "docker1"], &["skep2"], &["docker1"]);
        check(&["skep1"], &[], &[]);
        // One that has just come, and whose key is on its way.
        check(&["skep1", "skep2", "skep3"], &["skep2"], &[]);
    }

    #[test]
    fn under_dockerd_s_managers_all_nodes_are_reached_by_ipsec() {
        check(&["skep1", "skep2", "docker1"], &[], &["docker1", "skep2"]);
        check(&["skep1", "skep2"], &[], &["skep2"]);
    }
}
