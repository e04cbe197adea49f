//! `swarm move`: changes the addresses of this node.

use skep_objects::api::swarm::InitRequest;

use crate::address_change::{current_addresses, moved, with_requested};
use crate::error::SwarmError;
use crate::member;
use crate::membership::{MembershipState, resume};
use crate::swarm_node::{SwarmNode, unshared};

impl SwarmNode {
    /// Changes this node's addresses; empty ones are unchanged. Tasks keep running, and the other managers are notified.
    pub async fn move_to(&self, asked: InitRequest) -> Result<(), SwarmError> {
        let _change = self.inner.change.lock().await;
        let Some(settings) = self.inner.dir.settings()? else {
            return Err(SwarmError::NotMember);
        };
        let kek = match &*self.membership() {
            MembershipState::Locked => return Err(SwarmError::Locked),
            membership => membership.kek(),
        };
        let config = &self.inner.config;
        let addresses = current_addresses(config)?;
        let told = [
            &asked.listen_addr,
            &asked.advertise_addr,
            &asked.data_path_addr,
        ];
        if told.iter().all(|addr| addr.is_empty()) {
            let text =
                "at least one of --advertise-addr, --listen-addr and --data-path-addr is needed";
            return Err(SwarmError::Invalid(text.to_owned()));
        }
        // Before anything is changed, check that the unchanged addresses exist too.
        let settings = moved(&with_requested(&settings, &asked, &addresses)?, &addresses)?;
        self.replace(MembershipState::Inactive).await;
        self.inner.dir.save_settings(&settings)?;
        self.replace(resume(config, &self.inner.dir, kek, false))
            .await;
        let status = match &*self.membership() {
            MembershipState::Member(member) => member.status.clone(),
            MembershipState::Broken(_, error) => return Err(SwarmError::Shared(error.clone())),
            MembershipState::Inactive | MembershipState::Locked => return Ok(()),
        };
        let ready = member::ready(status);
        match tokio::time::timeout(config.connect_timeout, ready).await {
            Ok(ready) => ready.map_err(unshared),
            // The node keeps trying; `info` shows the reason.
            Err(_) => Err(SwarmError::Ended(
                "the addresses are changed, and no manager was reached in time: see docker info"
                    .to_owned(),
            )),
        }
    }
}
