//! Syncs a network's tunnels, and the entries for its endpoints on other nodes, with the endpoint table.

use std::collections::BTreeSet;
use std::net::IpAddr;

use skep_objects::skep_v1::{TunnelMode, TunnelPlan};

use super::{SwarmNetworks, tunnel_plan};
use crate::endpoint_table::IsLocal;
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::overlay::wireguard::tunnel;
use crate::overlay::{ETHERNET_MTU, Tunnel, Way};
use crate::warning::Warning;

impl SwarmNetworks {
    /// Brings a network to its whole table.
    pub fn sync_peers(
        &mut self,
        host: &mut HostNamespace,
        network_id: &str,
        local: IsLocal<'_>,
    ) -> Result<(), NetError> {
        let overlay = self.overlays.get(network_id);
        let open = overlay.filter(|overlay| overlay.namespace.is_some());
        let (Some(node), Some(overlay)) = (self.spec.clone(), open) else {
            return Ok(());
        };
        let is_encrypted = overlay.spec.encrypted;
        // From now on the network's devices decide whether its packets are filtered.
        for subnet in &overlay.spec.subnets {
            self.inherited.vnis.remove(&subnet.vni);
        }
        self.incomplete.remove(network_id);
        let devices = if is_encrypted {
            NetError::collect([
                self.sync_ipsec(host, &node, network_id, local),
                self.sync_way(host, network_id, Way::Main, Some(local)),
            ])
        } else {
            self.sync_both_ways(host, network_id, local)
        };
        let synced = NetError::collect([devices, self.sync_filter(host)]);
        if synced.is_err() {
            self.incomplete.entry(network_id.to_owned()).or_default();
        }
        synced
    }

    /// A network without its own encryption sends one way. While the swarm switches, it also receives the other way.
    fn sync_both_ways(
        &mut self,
        host: &mut HostNamespace,
        network_id: &str,
        local: IsLocal<'_>,
    ) -> Result<(), NetError> {
        let mode = self.tunnel_mode();
        let (sending, other) = tunnel_plan::ways(mode);
        let sends = self.sync_way(host, network_id, sending, Some(local));
        let receives = match mode {
            TunnelMode::Accepting | TunnelMode::Sending => {
                self.sync_way(host, network_id, other, None)
            }
            TunnelMode::Off | TunnelMode::Only => self.open_namespace(network_id)?.cut(other),
        };
        NetError::collect([sends, receives])
    }

    /// Connects the devices of one way, and gives them the endpoints on other nodes. Without `local` they only receive.
    fn sync_way(
        &mut self,
        host: &mut HostNamespace,
        network_id: &str,
        way: Way,
        local: Option<IsLocal<'_>>,
    ) -> Result<(), NetError> {
        let node = self.tunnel_place()?;
        let mut start = self.tunnel_of(network_id)?;
        let is_in_tunnel = way == Way::Tunnel || start.is_encrypted;
        if is_in_tunnel && self.is_alone() {
            return self.open_namespace(network_id)?.cut(way);
        }
        // dockerd nodes and those without a key are not reached through the tunnel of an encrypted network.
        let nodes = start.is_encrypted.then(|| self.tunnel_nodes(&node.node_id));
        if let Some(nodes) = &nodes {
            let missing = self.missing_key(network_id, &node.node_id, nodes);
            self.warn(network_id, missing);
        }
        if is_in_tunnel {
            start = Tunnel {
                mtu: start.mtu,
                ..tunnel(&node, ETHERNET_MTU)
            };
            if let Err(error) = self.sync_wireguard_for_table(host) {
                return self.cut(network_id, way, &error);
            }
        }
        let overlay = self.overlays.get_mut(network_id);
        let Some(namespace) = overlay.and_then(|overlay| overlay.namespace.as_mut()) else {
            return Ok(());
        };
        // The sockets of the VXLAN devices are where the devices are made.
        let underlay = match &mut self.wireguard {
            Some(wireguard) if start.is_encrypted => &mut wireguard.route,
            _ => &mut host.route,
        };
        let warning = namespace.connect(way, network_id, &start, underlay)?;
        let outer_address = |id: &str, data_path_addr| {
            let is_known = nodes.as_ref().is_none_or(|nodes| nodes.contains_key(id));
            is_known
                .then(|| outer_address(self.plan.as_ref(), start.is_encrypted, id, data_path_addr))
        };
        let synced = match (local, self.tables.get(network_id)) {
            (None, _) => namespace.receive_only(way),
            (Some(local), Some(table)) => {
                namespace.set_peers(way, &table.peers(&node.node_id, local, outer_address))
            }
            // After a restart, before the managers have sent the table, the peers in the kernel remain.
            (Some(_), None) => Ok(()),
        };
        self.warn(network_id, warning);
        synced
    }

    /// Like [`SwarmNetworks::sync_peers`] if only these addresses may have moved, appeared or disappeared. The cost depends
    /// on them, not on the size of the network.
    pub fn sync_peers_at(
        &mut self,
        host: &mut HostNamespace,
        network_id: &str,
        local: IsLocal<'_>,
        addresses: &BTreeSet<IpAddr>,
    ) -> Result<(), NetError> {
        if self.tunnel_mode() == TunnelMode::Only && self.is_alone() {
            return Ok(());
        }
        let (way, _) = tunnel_plan::ways(self.tunnel_mode());
        let overlay = self.overlays.get_mut(network_id);
        let overlay = overlay.filter(|overlay| !overlay.spec.encrypted);
        let namespace = overlay.and_then(|overlay| overlay.namespace.as_mut());
        let namespace = namespace.filter(|namespace| namespace.is_settled(way));
        match (&self.spec, namespace, self.tables.get(network_id)) {
            (Some(node), Some(namespace), Some(table)) => {
                let outer = |id: &str, data_path_addr| {
                    Some(outer_address(
                        self.plan.as_ref(),
                        way == Way::Tunnel,
                        id,
                        data_path_addr,
                    ))
                };
                namespace.move_peers(
                    way,
                    &table.locations(&node.node_id, local, addresses, outer),
                )
            }
            _ => self.sync_peers(host, network_id, local),
        }
    }

    /// Removes the devices that need the tunnel, which could not be set up.
    fn cut(&mut self, network_id: &str, way: Way, reason: &NetError) -> Result<(), NetError> {
        let warning = Warning::EncryptionUnavailable {
            network_id: network_id.to_owned(),
            reason: reason.to_string(),
        };
        self.warn(network_id, Some(warning));
        self.open_namespace(network_id)?.cut(way)
    }
}

/// Where the VXLAN packets for a node's endpoints are sent.
fn outer_address(
    plan: Option<&TunnelPlan>,
    is_in_tunnel: bool,
    node_id: &str,
    data_path_addr: IpAddr,
) -> IpAddr {
    if is_in_tunnel {
        tunnel_plan::path_to(plan, node_id)
    } else {
        data_path_addr
    }
}
