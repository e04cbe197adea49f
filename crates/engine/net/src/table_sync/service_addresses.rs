//! Brings service addresses to the network's load balancer, and to the containers that have rules of their own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::TableSync;
use crate::error::NetError;
use crate::vip::{ServiceChanges, Services};

impl TableSync<'_> {
    /// Brings the service addresses on a network to its table, or to what that now says of these services.
    pub(super) fn service_addresses(
        &mut self,
        network_id: &str,
        services: Option<&BTreeSet<String>>,
    ) -> Result<(), NetError> {
        if self.swarm.is_ingress(network_id) {
            return Ok(());
        }
        let routed = self.swarm.sync_router(self.host, network_id, services);
        let sandboxes = match self.swarm.router_of(network_id) {
            Some(_) => BTreeSet::new(),
            None => self.containers.sandboxes_on(network_id),
        };
        let services = services.filter(|_| !sandboxes.is_empty());
        let changes = services.map(|ids| self.swarm.service_changes(network_id, ids));
        let mut known = BTreeMap::new();
        let own = sandboxes.iter().map(|netns| match &changes {
            Some(changes) => self.change_service_addresses(netns, changes),
            None => self.service_addresses_of(netns, &mut known),
        });
        NetError::collect(own.chain([routed]))
    }

    /// Brings a container's own rules to the tables of all its networks that need them. `known` has the services of
    /// networks that were looked up for other containers.
    pub(super) fn service_addresses_of(
        &mut self,
        netns: &str,
        known: &mut BTreeMap<String, [Services; 2]>,
    ) -> Result<(), NetError> {
        let networks = self.containers.networks_of(netns);
        let networks: BTreeSet<&str> = networks
            .filter(|id| self.swarm.has_service_addresses(id))
            .filter(|id| self.swarm.router_of(id).is_none())
            .collect();
        let mut wanted = [Services::new(), Services::new()];
        for id in &networks {
            let services = known.entry((*id).to_owned());
            let services = services.or_insert_with(|| self.swarm.services_of(id));
            for (wanted, services) in wanted.iter_mut().zip(services) {
                wanted.extend(services.iter().map(|(id, s)| (id.clone(), Arc::clone(s))));
            }
        }
        let has_tables = !networks.is_empty();
        let Some(sandbox) = self.containers.sandboxes.get_mut(netns) else {
            return Ok(());
        };
        if !has_tables && sandbox.vips.is_unknown() {
            // After a restart, before the managers have sent a table, the rules in the kernel serve on.
            return Ok(());
        }
        let applied = sandbox.vips.set(&mut sandbox.nft, wanted);
        self.host
            .stale
            .extend(applied.map_err(failed(netns))?.stale);
        Ok(())
    }

    fn change_service_addresses(
        &mut self,
        netns: &str,
        changes: &[ServiceChanges; 2],
    ) -> Result<(), NetError> {
        let Some(sandbox) = self.containers.sandboxes.get_mut(netns) else {
            return Ok(());
        };
        if sandbox.vips.is_unknown() {
            return self.service_addresses_of(netns, &mut BTreeMap::new());
        }
        let applied = sandbox.vips.change(&mut sandbox.nft, changes);
        self.host
            .stale
            .extend(applied.map_err(failed(netns))?.stale);
        Ok(())
    }
}

fn failed(netns: &str) -> impl FnOnce(skep_netlink::NetlinkError) -> NetError {
    NetError::netlink(format!("set service addresses of {netns}"))
}
