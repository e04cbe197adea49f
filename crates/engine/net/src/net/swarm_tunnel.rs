//! [`SwarmTunnel`]: what the node of an encrypted swarm does with the tunnel.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use skep_netlink::Netns;
use skep_objects::skep_v1::TunnelPlan;

use super::Inner;
use crate::error::NetError;
use crate::overlay::wireguard::{PeerEndpoints, tunnel_address};
use crate::swarm_networks::tunnel_plan;

/// Its methods block, like those of [`Net`](super::Net). Cheap to clone.
#[derive(Clone, Debug)]
pub struct SwarmTunnel(pub(super) Arc<Inner>);

impl SwarmTunnel {
    /// The current plan, which may be that of an earlier daemon.
    pub fn plan(&self) -> Option<TunnelPlan> {
        self.0.state().swarm.plan.clone()
    }

    /// Stores a plan, and brings the tunnel and all overlay networks to it. `is_repair` repeats the steps that an
    /// earlier call may have failed in.
    pub fn set_plan(&self, plan: TunnelPlan, is_repair: bool) -> Result<(), NetError> {
        let path = self.0.state().swarm.plan_path.clone();
        // It is applied even on a full disk, because a removed node must lose its access.
        let stored = tunnel_plan::store(&path, &plan);
        let key = self.0.state().swarm.node_key();
        let key_stored = tunnel_plan::store_key(&path, &plan, &key);
        let applied = self
            .0
            .change(|state| state.set_tunnel_plan(plan, is_repair));
        NetError::collect([applied, stored, key_stored])
    }

    /// Opens the tunnel and closes it again, for a node that is about to join.
    pub fn try_out(&self, data_path_addr: IpAddr, data_path_port: u16) -> Result<(), NetError> {
        self.0.change(|state| {
            state
                .swarm
                .try_tunnel(&mut state.host, data_path_addr, data_path_port)
        })
    }

    /// The namespace in which other nodes are reached by their tunnel addresses.
    pub fn netns(&self) -> Option<Netns> {
        Some(self.0.state().swarm.wireguard().ok()?.netns.clone())
    }

    /// Tries to reach a node at this endpoint.
    pub fn reconnect(&self, node_id: &str, endpoint: SocketAddr) -> Result<(), NetError> {
        let address = tunnel_address(node_id, None);
        self.0
            .state()
            .swarm
            .wireguard()?
            .reconnect(address, endpoint)
    }

    /// Where each peer's packets are sent.
    pub fn endpoints(&self) -> Result<PeerEndpoints, NetError> {
        self.0.state().swarm.wireguard()?.endpoints()
    }
}
