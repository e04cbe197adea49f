//! Opens and closes the tunnel, and replaces this node's key.

use std::net::SocketAddr;

use skep_netlink::Cidr;
use skep_netlink::route::Keep;
use skep_objects::skep_v1::{TaskEndpoint, TunnelMode, TunnelPlan};

use super::ipsec::over_ipsec;
use super::{SwarmNetworks, TunnelNodes, tunnel_plan};
use crate::endpoint_table::NetworkTable;
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::overlay::SwarmSpec;
use crate::overlay::wireguard::{
    NodeKey, TUNNEL_PIN, TunnelSetup, WantedPeer, WireGuard, tunnel_address, wireguard_port,
};
use crate::warning::Warning;

/// Without an encrypted swarm nobody knows which nodes are behind NAT, so all peers get keepalives.
const KEEPALIVE_SECONDS: u16 = 25;

impl SwarmNetworks {
    pub fn tunnel_mode(&self) -> TunnelMode {
        self.plan.as_ref().map_or(TunnelMode::Off, TunnelPlan::mode)
    }

    /// The plan, while the swarm is encrypted or switches.
    fn active_plan(&self) -> Option<&TunnelPlan> {
        self.plan
            .as_ref()
            .filter(|plan| plan.mode() != TunnelMode::Off)
    }

    /// This node's place in the swarm, as the tunnel uses it. A starting daemon knows the swarm's port only from the plan.
    pub(super) fn tunnel_place(&self) -> Result<SwarmSpec, NetError> {
        let mut swarm = self.spec.clone().ok_or(NetError::NoSwarm)?;
        let settings = self.active_plan().and_then(|plan| plan.settings);
        if let Some(port @ 1..) =
            settings.and_then(|settings| u16::try_from(settings.data_path_port).ok())
        {
            swarm.data_path_port = port;
        }
        Ok(swarm)
    }

    /// Opens the tunnel if need be. Its peers are all nodes of an encrypted swarm, or else those in the endpoint tables.
    pub fn sync_wireguard(&mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        let swarm = self.tunnel_place()?;
        let setup = match self.active_plan() {
            Some(plan) => tunnel_plan::setup(plan, &swarm.node_id, swarm.data_path_port),
            None => {
                let nodes = self.tunnel_nodes(&swarm.node_id).into_iter();
                TunnelSetup {
                    peers: nodes
                        .map(|(id, peer)| (tunnel_address(&id, None), peer))
                        .collect(),
                    ..TunnelSetup::default()
                }
            }
        };
        let port = match self.active_plan() {
            Some(plan) => plan.own_port(swarm.data_path_port),
            None => wireguard_port(&swarm),
        };
        let open = self.wireguard.take();
        if open.as_ref().is_some_and(WireGuard::is_lost) {
            tracing::warn!("the tunnel process has ended or does not respond; replacing it");
        }
        let wireguard = match open.filter(|open| open.serves(&swarm, port)) {
            Some(wireguard) => wireguard,
            None => {
                let pin = self.pins.join(TUNNEL_PIN);
                WireGuard::open(
                    host,
                    &self.tunnel_process,
                    &self.node_key,
                    &swarm,
                    port,
                    pin,
                )?
            }
        };
        let wireguard = self.wireguard.insert(wireguard);
        wireguard.route.keep(Keep::AllRouting);
        wireguard.configure(setup)
    }

    /// The same for a change of a network's table, on which the peers of an encrypted swarm do not depend.
    pub(super) fn sync_wireguard_for_table(
        &mut self,
        host: &mut HostNamespace,
    ) -> Result<(), NetError> {
        if self.active_plan().is_some() && !self.is_tunnel_broken() {
            return Ok(());
        }
        self.sync_wireguard(host)
    }

    /// Whether the swarm is encrypted and has other nodes, or else a network in the kernel is encrypted.
    pub fn needs_tunnel(&self) -> bool {
        let mut overlays = self.overlays.values();
        match self.active_plan() {
            Some(plan) => plan.needs_tunnel(),
            None => overlays.any(|overlay| overlay.spec.encrypted && overlay.namespace.is_some()),
        }
    }

    /// Whether this node knows no other node of its encrypted swarm, and so has no tunnel.
    pub(super) fn is_alone(&self) -> bool {
        self.active_plan().is_some_and(|plan| !plan.needs_tunnel())
    }

    /// Whether the tunnel is needed, and could not be set up or has lost its process.
    pub fn is_tunnel_broken(&self) -> bool {
        match &self.wireguard {
            Some(wireguard) => wireguard.is_lost() || !wireguard.is_configured(),
            None => self.spec.is_some() && self.active_plan().is_some_and(TunnelPlan::needs_tunnel),
        }
    }

    pub fn wireguard(&mut self) -> Result<&mut WireGuard, NetError> {
        self.wireguard.as_mut().ok_or(NetError::NoSwarm)
    }

    pub fn close_wireguard_if_unused(&mut self) -> Result<(), NetError> {
        if self.needs_tunnel() {
            return Ok(());
        }
        match self.wireguard.take() {
            Some(wireguard) => wireguard.close(&self.tunnel_process),
            None => Ok(()),
        }
    }

    /// Stops the process that an earlier run left of a tunnel that is not needed.
    pub fn sweep_wireguard(&self) {
        if !self.needs_tunnel() {
            self.tunnel_process.stop();
        }
    }

    /// Forgets the plan, and removes the tunnel, also one that this daemon has not taken over.
    pub fn forget_tunnel(&mut self) -> Result<(), NetError> {
        // The swarm that it leaves may still list the old key, and this host may join it again.
        let renewed = match self.plan.take() {
            Some(_) => NodeKey::create(&self.key_path).map(|key| self.node_key = key),
            None => Ok(()),
        };
        let removed = tunnel_plan::remove(&self.plan_path);
        let closed = self.close_wireguard_if_unused();
        self.sweep_wireguard();
        NetError::collect([
            renewed,
            removed,
            closed,
            skep_netlink::Netns::unpin(&self.pins.join(TUNNEL_PIN)).map_err(NetError::from),
        ])
    }

    /// Every other node in the endpoint tables whose key is known.
    pub(super) fn tunnel_nodes(&self, own_id: &str) -> TunnelNodes {
        let port = self.spec.as_ref().map_or(0, wireguard_port);
        let nodes = self.tables.values().flat_map(NetworkTable::nodes);
        let others = nodes.filter(|node| node.node_id != own_id);
        let known = others.filter_map(|node| {
            let peer = WantedPeer {
                key: node.wireguard_public_key.as_slice().try_into().ok()?,
                advertised: SocketAddr::new(node.node_addr.parse().ok()?, port),
                allowed: vec![Cidr::host(tunnel_address(&node.node_id, None).into())],
                keepalive_seconds: KEEPALIVE_SECONDS,
            };
            Some((node.node_id.clone(), peer))
        });
        known.collect()
    }

    pub fn node_key(&self) -> NodeKey {
        self.node_key.clone()
    }

    /// This node's public key, for `NodeEndpoint.wireguard_public_key`.
    pub fn public_key(&self) -> Vec<u8> {
        self.node_key.public.as_bytes().to_vec()
    }

    /// Replaces this node's key if an open tunnel can have two. Nodes that do not know the new one yet keep
    /// using the old until it is retired.
    pub fn rotate_key(&mut self) -> Result<(), NetError> {
        if let Some(process) = self.wireguard.as_ref().and_then(WireGuard::process) {
            self.node_key = NodeKey::create(&self.key_path)?;
            process.add_key(&self.node_key)?;
        }
        Ok(())
    }

    /// Refuses this node's keys before the current one.
    pub fn retire_keys(&self) -> Result<(), NetError> {
        let process = self.wireguard.as_ref().and_then(WireGuard::process);
        process.map_or(Ok(()), |process| process.retire_keys())
    }

    /// Replaces an old key, and retires replaced keys: all nodes had time to learn the new one. A node of an encrypted swarm
    /// keeps its key, because without a quorum the others could not learn a new one.
    pub fn maintain_key(&mut self) {
        let mut maintained = self.retire_keys();
        if self.node_key.is_old() && self.active_plan().is_none() {
            maintained = self.rotate_key();
        }
        if let Err(error) = maintained {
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
