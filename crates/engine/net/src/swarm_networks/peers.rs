//! Syncs a network's tunnels, and the entries for its endpoints on other nodes, with the endpoint table.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::SwarmNetworks;
use crate::endpoint_table::IsLocal;
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::overlay::{SwarmSpec, Way};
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
        let others = match is_encrypted {
            true => self.sync_ipsec(host, &node, network_id, local),
            false => Ok(()),
        };
        let synced = NetError::collect([
            self.sync_main(host, &node, network_id, local, is_encrypted),
            others,
            self.sync_filter(host),
        ]);
        if synced.is_err() {
            self.incomplete.entry(network_id.to_owned()).or_default();
        }
        synced
    }

    /// The same for nodes that are reached directly or, on an encrypted network, by WireGuard.
    fn sync_main(
        &mut self,
        host: &mut HostNamespace,
        node: &SwarmSpec,
        network_id: &str,
        local: IsLocal<'_>,
        is_encrypted: bool,
    ) -> Result<(), NetError> {
        let nodes = match is_encrypted.then(|| self.sync_wireguard(host, node)) {
            None => None,
            Some(Ok(nodes)) => Some(nodes),
            Some(Err(error)) => return self.cut(network_id, &error),
        };
        if let Some(nodes) = &nodes {
            let missing = self.missing_key(network_id, &node.node_id, nodes);
            self.warn(network_id, missing);
        }
        let tunnel = self.tunnel_of(network_id)?;
        let overlay = self.overlays.get_mut(network_id);
        let Some(namespace) = overlay.and_then(|overlay| overlay.namespace.as_mut()) else {
            return Ok(());
        };
        // The sockets of the VXLAN devices are where the devices are made.
        let underlay = match &mut self.wireguard {
            Some(wireguard) if is_encrypted => &mut wireguard.route,
            _ => &mut host.route,
        };
        let warning = namespace.connect(Way::Main, network_id, &tunnel, underlay)?;
        // After a restart, before the managers have sent the table, the peers in the kernel remain.
        let table = self.tables.get(network_id);
        let outer_address = |id: &str, data_path_addr| match &nodes {
            Some(nodes) => nodes.get(id).map(|node| node.address.into()),
            None => Some(data_path_addr),
        };
        let peers = table.map(|table| table.peers(&node.node_id, local, outer_address));
        let synced = peers.map_or(Ok(()), |peers| namespace.set_peers(Way::Main, &peers));
        self.warn(network_id, warning);
        synced
    }

    /// The same if only these addresses may have moved, appeared or disappeared. The cost depends on them, not
    /// on the size of the network.
    pub fn sync_peers_at(
        &mut self,
        host: &mut HostNamespace,
        network_id: &str,
        local: IsLocal<'_>,
        addresses: &BTreeSet<IpAddr>,
    ) -> Result<(), NetError> {
        let overlay = self.overlays.get_mut(network_id);
        let overlay = overlay.filter(|overlay| !overlay.spec.encrypted);
        let namespace = overlay.and_then(|overlay| overlay.namespace.as_mut());
        let namespace = namespace.filter(|namespace| namespace.is_settled());
        match (&self.spec, namespace, self.tables.get(network_id)) {
            (Some(node), Some(namespace), Some(table)) => {
                namespace.move_peers(&table.locations(&node.node_id, local, addresses))
            }
            _ => self.sync_peers(host, network_id, local),
        }
    }

    /// Limits an encrypted network without a tunnel to this host.
    fn cut(&mut self, network_id: &str, reason: &NetError) -> Result<(), NetError> {
        let warning = Warning::EncryptionUnavailable {
            network_id: network_id.to_owned(),
            reason: reason.to_string(),
        };
        self.warn(network_id, Some(warning));
        let overlay = self.overlays.get_mut(network_id);
        match overlay.and_then(|overlay| overlay.namespace.as_mut()) {
            Some(namespace) => namespace.cut(Way::Main),
            None => Ok(()),
        }
    }
}
