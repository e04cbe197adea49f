//! What `swarm init` and `swarm join` warn about. These checks are fast, and also work outside a swarm.

use skep_objects::encryption::is_public;
use skep_rpc::NodeDialer;

use super::finding::Finding;
use super::firewall;
use crate::SwarmNode;
use crate::membership::MembershipState;

impl SwarmNode {
    /// What this host's firewall must allow, and whether its traffic to other nodes is exposed.
    pub async fn setup_warnings(&self) -> Vec<Finding> {
        if let Some(dialer) = self.dialer() {
            dialer.settle(None).await;
        }
        let mut found = Vec::from_iter(self.firewall_finding().await);
        let exposed = self
            .swarm_ports()
            .addr
            .filter(|addr| is_public(*addr) && !self.is_encrypted());
        found
            .extend(exposed.map(|addr| Finding::plain_text(&format!("the public address {addr}"))));
        found
    }

    /// Whether this node sends to other nodes only through the tunnel.
    pub fn is_encrypted(&self) -> bool {
        self.dialer().is_some_and(|dialer| dialer.uses_tunnel())
    }

    /// Nothing without a firewall.
    pub(super) async fn firewall_finding(&self) -> Option<Finding> {
        let ports = self.swarm_ports();
        skep_async::spawn_blocking(move || firewall::examine(&ports))
            .await
            .ok()
            .flatten()
    }

    fn dialer(&self) -> Option<NodeDialer> {
        let MembershipState::Member(member) = &*self.membership() else {
            return None;
        };
        let status = member.status.borrow();
        Some(status.identity.as_ref()?.dialer().clone())
    }

    fn swarm_ports(&self) -> firewall::SwarmPorts {
        let is_encrypted = self.is_encrypted();
        let MembershipState::Member(member) = &*self.membership() else {
            return firewall::SwarmPorts::default();
        };
        let status = member.status.borrow();
        let node = status.session.node.as_ref();
        firewall::SwarmPorts {
            managers: firewall::SwarmPorts::ports_of(&status.remotes),
            data_path: node.map_or(0, |node| node.vxlanudp_port),
            addr: Some(member.settings.overlay_addr()),
            is_encrypted,
        }
    }
}
