//! Opens and closes the tunnel of encrypted networks, and replaces this node's key.

use skep_objects::skep_v1::TaskEndpoint;

use super::SwarmNetworks;
use super::ipsec::over_ipsec;
use crate::endpoint_table::NetworkTable;
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::overlay::SwarmSpec;
use crate::overlay::wireguard::{
    self, NodeKey, TUNNEL_PIN, TunnelNode, TunnelNodes, WireGuard, address_of,
};
use crate::warning::Warning;

impl SwarmNetworks {
    /// Opens the tunnel if need be and connects it to the other nodes; returns these.
    pub(super) fn sync_wireguard(
        &mut self,
        host: &mut HostNamespace,
        swarm: &SwarmSpec,
    ) -> Result<TunnelNodes, NetError> {
        let nodes = self.tunnel_nodes(&swarm.node_id);
        let open = self.wireguard.take().filter(|it| it.serves(swarm));
        let wireguard = match open {
            Some(wireguard) => wireguard,
            None => {
                let pin = self.pins.join(TUNNEL_PIN);
                WireGuard::open(host, &self.runtime, &self.node_key, swarm, pin)?
            }
        };
        self.wireguard.insert(wireguard).set_peers(&nodes)?;
        Ok(nodes)
    }

    /// Closes the tunnel when no encrypted network is in the kernel.
    pub(super) fn close_wireguard_if_unused(
        &mut self,
        host: &mut HostNamespace,
    ) -> Result<(), NetError> {
        let mut overlays = self.overlays.values();
        if overlays.any(|overlay| overlay.spec.encrypted && overlay.namespace.is_some()) {
            return Ok(());
        }
        match self.wireguard.take() {
            Some(wireguard) => {
                wireguard.close()?;
                wireguard::remove_old_rules(&host.instance, &mut host.nft)
            }
            None => Ok(()),
        }
    }

    /// Removes what earlier runs left of tunnels, unless there is one.
    pub fn sweep_wireguard(&self, host: &mut HostNamespace) -> Result<(), NetError> {
        match self.wireguard {
            Some(_) => Ok(()),
            None => wireguard::sweep(host),
        }
    }

    /// Every other node whose key is known.
    pub(super) fn tunnel_nodes(&self, own_id: &str) -> TunnelNodes {
        let nodes = self.tables.values().flat_map(NetworkTable::nodes);
        let others = nodes.filter(|node| node.node_id != own_id);
        let known = others.filter_map(|node| {
            let tunnel_node = TunnelNode {
                public_key: node.wireguard_public_key.as_slice().try_into().ok()?,
                address: address_of(&node.node_id),
                data_path_addr: node.node_addr.parse().ok()?,
            };
            Some((node.node_id.clone(), tunnel_node))
        });
        known.collect()
    }

    /// This node's public key, for `NodeEndpoint.wireguard_public_key`.
    pub fn public_key(&self) -> Vec<u8> {
        self.node_key.public.as_bytes().to_vec()
    }

    /// Replaces this node's key if an open tunnel can have two. Nodes that do not know the new one yet keep
    /// using the old until it is retired.
    pub fn rotate_key(&mut self) -> Result<(), NetError> {
        let wireguard = self.wireguard.as_ref();
        if let Some(wireguard) = wireguard.filter(|it| it.can_rotate_key()) {
            self.node_key = NodeKey::create(&self.key_path)?;
            wireguard.add_key(self.node_key.clone());
        }
        Ok(())
    }

    /// Refuses this node's keys before the current one.
    pub fn retire_keys(&self) {
        if let Some(wireguard) = &self.wireguard {
            wireguard.retire_keys();
        }
    }

    /// Replaces an old key, and retires replaced keys: all nodes had time to learn the new one.
    pub fn maintain_key(&mut self) {
        self.retire_keys();
        if self.node_key.is_old()
            && let Err(error) = self.rotate_key()
        {
            tracing::warn!(%error, "replacing this node's key for encrypted networks failed: the old one stays in use");
        }
    }

    /// Why an encrypted network does not reach every node that it ought to, if so.
    pub(super) fn missing_key(
        &self,
        network_id: &str,
        own_id: &str,
        known: &TunnelNodes,
    ) -> Option<Warning> {
        let table = self.tables.get(network_id)?;
        let over_ipsec = over_ipsec(table, own_id, known);
        let has_ipsec = self.can_use_ipsec();
        // Of dockerd nodes there is another warning.
        let is_reached = |task: &TaskEndpoint| {
            let id = &task.node_id;
            known.contains_key(id) || task.is_dockerd || has_ipsec && over_ipsec.contains_key(id)
        };
        let unreached = table
            .tasks()
            .filter(|task| task.node_id != own_id && !is_reached(task));
        let node = unreached.map(|task| &task.node_id).min()?;
        Some(Warning::EncryptionUnavailable {
            network_id: network_id.to_owned(),
            reason: format!("node {node} has published no WireGuard key"),
        })
    }
}
