//! `swarm move`: changes the addresses of this node.

use skep_objects::api::swarm::InitRequest;

use crate::address::Addresses;
use crate::address_change::{current_addresses, moved, note_interfaces};
use crate::error::SwarmError;
use crate::member;
use crate::membership::{MembershipState, resume};
use crate::state::Settings;
use crate::swarm_node::{SwarmNode, unshared};

impl SwarmNode {
    /// Changes this node's addresses; empty ones are unchanged. Tasks keep running, and the other managers are notified.
    pub async fn move_to(&self, asked: InitRequest) -> Result<(), SwarmError> {
        let _change = self.inner.change.lock().await;
        let Some(mut settings) = self.inner.dir.settings()? else {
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
        if !asked.listen_addr.is_empty() {
            settings.listen_addr = addresses.listen(&asked.listen_addr)?;
        }
        if !asked.advertise_addr.is_empty() {
            let listen = settings.listen_addr;
            settings.advertise_addr = addresses.advertise(&asked.advertise_addr, None, listen)?;
        }
        if !asked.data_path_addr.is_empty() {
            settings.data_path_addr = addresses.data_path(&asked.data_path_addr)?;
        }
        let told = note_told(&settings, &addresses);
        // Before anything is changed, check that the unchanged addresses exist too.
        let told = moved(&told, &addresses)?;
        self.replace(MembershipState::Inactive).await;
        self.inner.dir.save_settings(&told)?;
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

/// Updates the interfaces of addresses that exist. Those of missing addresses are kept for the report.
fn note_told(settings: &Settings, addresses: &Addresses) -> Settings {
    let mut noted = settings.clone();
    note_interfaces(&mut noted, addresses);
    noted.known_addresses.clone_from(&settings.known_addresses);
    noted.listen_interface = noted
        .listen_interface
        .or_else(|| settings.listen_interface.clone());
    noted.data_path_interface = noted
        .data_path_interface
        .or_else(|| settings.data_path_interface.clone());
    noted
}
