//! A certificate for what this node serves to users.

use std::net::IpAddr;

use skep_manager::SignError;
use skep_rpc::ServerCertificate;
use time::OffsetDateTime;

use crate::SwarmNode;
use crate::membership::MembershipState;

impl SwarmNode {
    /// This host's address in its swarm; none outside one.
    pub fn address(&self) -> Option<IpAddr> {
        match &*self.membership() {
            MembershipState::Member(member) => Some(member.settings.advertise_addr.ip()),
            MembershipState::Inactive | MembershipState::Locked | MembershipState::Broken(..) => {
                None
            }
        }
    }

    /// A new certificate by the swarm's root, for a server that is reached by these names and addresses. None
    /// on a node that is not a manager.
    pub fn certify_server(&self, names: &[String]) -> Option<Result<ServerCertificate, SignError>> {
        let view = self.view().ok()?;
        let cluster = view.the_cluster()?;
        let now = OffsetDateTime::now_utc();
        Some(skep_manager::certify_server(cluster, names, now))
    }
}
