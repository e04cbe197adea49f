//! Makes and removes networks.

use std::collections::BTreeSet;

use super::State;
use crate::bridge::BridgeSpec;
use crate::error::NetError;
use crate::ingress::IngressSpec;
use crate::macvlan::MacvlanSpec;
use crate::overlay::{IpsecKey, OverlaySpec, SwarmSpec};

impl State {
    pub fn ensure_bridge(&mut self, spec: &BridgeSpec) -> Result<(), NetError> {
        self.local.ensure_bridge(&mut self.host, spec)?;
        self.serve_names(&spec.network_id, &spec.name);
        Ok(())
    }

    /// Removes a bridge network. Returns the name of its bridge, if there was one.
    pub fn remove_bridge(&mut self, network_id: &str) -> Result<Option<String>, NetError> {
        let removed = self.local.remove_bridge(&mut self.host, network_id)?;
        if removed.is_some() {
            self.dns.directory.remove(network_id);
        }
        Ok(removed)
    }

    pub fn ensure_macvlan(&mut self, spec: &MacvlanSpec) -> Result<(), NetError> {
        self.local.macvlans.ensure(&mut self.host, spec)?;
        self.serve_names(&spec.network_id, &spec.name);
        Ok(())
    }

    pub fn remove_macvlan(&mut self, network_id: &str) -> Result<(), NetError> {
        if self.local.macvlans.remove(&mut self.host, network_id)? {
            self.dns.directory.remove(network_id);
        }
        Ok(())
    }

    pub fn ensure_overlay(&mut self, spec: &OverlaySpec) -> Result<(), NetError> {
        self.swarm.ensure(spec)?;
        if !spec.ingress {
            self.serve_names(&spec.network_id, &spec.name);
        }
        Ok(())
    }

    /// Removes an overlay network with its remaining endpoints.
    pub fn remove_overlay(&mut self, network_id: &str) -> Result<(), NetError> {
        let endpoints = self.containers.endpoints_on(network_id);
        let endpoints: Vec<String> = endpoints.map(|it| it.spec.endpoint_id.clone()).collect();
        let detached = NetError::collect(endpoints.iter().map(|id| self.detach(id)));
        let removed = self.swarm.remove(&mut self.host, network_id);
        self.dns.directory.remove(network_id);
        NetError::collect([detached, removed])
    }

    /// Sets this node's place in the swarm.
    pub fn join_swarm(&mut self, spec: SwarmSpec) -> Result<(), NetError> {
        if !self.swarm.join(&mut self.host, spec)? {
            return Ok(());
        }
        // The retry repeats it. A broken tunnel must not keep the node from its managers.
        if let Err(error) = self.sync_tunnel() {
            tracing::warn!(%error, "setting up the tunnel between nodes failed");
        }
        let ids: Vec<String> = self.swarm.overlays.keys().cloned().collect();
        NetError::collect(ids.iter().map(|id| self.sync().network(id)))
    }

    /// Sets the keys that the managers give out for encrypted networks with dockerd nodes.
    pub fn set_ipsec_keys(&mut self, keys: BTreeSet<IpsecKey>) -> Result<(), NetError> {
        let changed = self.swarm.set_ipsec_keys(keys);
        NetError::collect(changed.iter().map(|id| self.sync().network(id)))
    }

    /// Removes all overlay networks and what the managers said of them.
    pub fn leave_overlays(&mut self) -> Result<(), NetError> {
        let ids: Vec<String> = self.swarm.overlays.keys().cloned().collect();
        let removed = NetError::collect(ids.iter().map(|id| self.remove_overlay(id)));
        self.swarm.forget_tables();
        NetError::collect([removed, self.swarm.sweep_filter(&mut self.host)])
    }

    /// Puts this node on the ingress network and serves published ports on it. A changed address is a move.
    pub fn ensure_ingress(&mut self, spec: &IngressSpec) -> Result<(), NetError> {
        let joined = self.join_ingress(spec);
        self.swarm.failed_ingress = joined.is_err().then(|| spec.clone());
        joined
    }

    fn join_ingress(&mut self, spec: &IngressSpec) -> Result<(), NetError> {
        let spec = &IngressSpec {
            network_id: spec.network_id.clone(),
            node_addresses: self.host.usable(&spec.node_addresses),
        };
        for v4 in [true, false] {
            if spec.node_addresses.iter().any(|a| a.is_ipv4() == v4) {
                self.local.turn_forwarding_on(&mut self.host, v4)?;
            }
        }
        let ingress = self.swarm.ingress.as_ref();
        if ingress.is_some_and(|ingress| ingress.network_id() != spec.network_id) {
            self.remove_ingress()?;
        }
        let rules = [true, false].map(|v4| self.local.rules.is_on(v4));
        self.swarm.ensure_ingress(&mut self.host, spec, rules)?;
        self.local.ingress_interface = self.swarm.ingress.as_ref().map(|it| it.interface.clone());
        let own = spec.own_v4().map(|own| own.addr);
        self.local.rules.ingress = self.local.ingress_interface.clone().zip(own);
        self.local.write_rules(&mut self.host)?;
        self.sync().network(&spec.network_id)
    }

    /// Tries again what could not be set up.
    pub fn retry(&mut self) -> Result<(), NetError> {
        let mut tunnel = Ok(());
        if self.swarm.is_tunnel_broken() {
            tunnel = self.sync_tunnel();
        }
        let failed_ingress = self.swarm.failed_ingress.clone();
        let joined = failed_ingress.map_or(Ok(()), |spec| self.ensure_ingress(&spec));
        let ids: Vec<String> = self.swarm.incomplete.keys().cloned().collect();
        let connected = NetError::collect(ids.iter().map(|id| self.sync().peers(id, None)));
        let ingress = self.swarm.ingress.as_mut();
        let reserved = ingress.map_or(Ok(()), |ingress| ingress.reserve_ports(&self.host));
        NetError::collect([tunnel, joined, connected, reserved])
    }

    /// Takes this node off the ingress network.
    pub fn remove_ingress(&mut self) -> Result<(), NetError> {
        self.swarm.failed_ingress = None;
        let Some(ingress) = &self.swarm.ingress else {
            return Ok(());
        };
        let network_id = ingress.network_id().to_owned();
        self.local.ingress_interface = None;
        self.local.rules.ingress = None;
        NetError::collect([
            self.swarm.remove_ingress(&mut self.host),
            self.local.write_rules(&mut self.host),
            self.close_namespace_if_unused(&network_id),
        ])
    }
}
