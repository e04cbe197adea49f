//! Finds out whether this host can have a tunnel, before it joins an encrypted swarm.

use std::net::IpAddr;

use super::SwarmNetworks;
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::overlay::wireguard::{TUNNEL_PIN, TunnelSetup, WireGuard};
use crate::overlay::{SwarmSpec, find_data_path};

impl SwarmNetworks {
    /// Sets up a tunnel without peers, and removes it with whatever an earlier swarm has left of one.
    pub fn try_tunnel(
        &mut self,
        host: &mut HostNamespace,
        address: IpAddr,
        data_path_port: u16,
    ) -> Result<(), NetError> {
        let (data_path_addr, _) = find_data_path(host, address)?;
        let swarm = SwarmSpec {
            // The node has no id yet.
            node_id: String::new(),
            data_path_addr,
            data_path_port,
        };
        let pin = self.pins.join(TUNNEL_PIN);
        // Any port will do, because a node takes another one if the usual ones are taken.
        let opened = WireGuard::open(host, &self.tunnel_process, &self.node_key, &swarm, 0, pin);
        let tried = opened.and_then(|tunnel| {
            self.wireguard
                .insert(tunnel)
                .configure(TunnelSetup::default())
        });
        NetError::collect([tried, self.forget_tunnel()])
    }
}
