//! The services of a network, and its load balancer on this node.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::SwarmNetworks;
use crate::endpoint_table::NetworkTable;
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::vip::{ServiceChanges, ServiceRouter, Services};

impl SwarmNetworks {
    /// These services of a network as they are now, in both families.
    pub fn service_changes(&self, network_id: &str, ids: &BTreeSet<String>) -> [ServiceChanges; 2] {
        let short = network_id.get(..12).unwrap_or(network_id);
        let table = self.tables.get(network_id);
        [true, false].map(|v4| {
            let services = ids.iter().map(|id| {
                let balanced = table.and_then(|table| table.balanced(id, v4));
                (format!("{short}-{id}"), balanced.map(Arc::new))
            });
            services.collect()
        })
    }

    /// All services of a network, in both families.
    pub fn services_of(&self, network_id: &str) -> [Services; 2] {
        let table = self.tables.get(network_id);
        let ids = table.map(NetworkTable::service_ids).unwrap_or_default();
        self.service_changes(network_id, &ids).map(|services| {
            let existing = services.into_iter();
            existing.filter_map(|(id, it)| Some((id, it?))).collect()
        })
    }

    /// The network's load balancer. Without one, each container needs rules of its own.
    pub fn router_of(&self, network_id: &str) -> Option<&ServiceRouter> {
        let namespace = self.overlays.get(network_id)?.namespace.as_ref()?;
        namespace.router.as_ref()
    }

    /// Brings the network's load balancer to its table, or to what that now says of these services.
    pub fn sync_router(
        &mut self,
        host: &mut HostNamespace,
        network_id: &str,
        services: Option<&BTreeSet<String>>,
    ) -> Result<(), NetError> {
        // After a restart, before the managers have sent the table, the rules in the kernel serve on.
        let router = self.router_of(network_id);
        let Some(router) = router.filter(|_| self.tables.contains_key(network_id)) else {
            return Ok(());
        };
        let changes = services.filter(|_| !router.is_unknown());
        let changes = changes.map(|ids| self.service_changes(network_id, ids));
        let (mut subnets, mut all) = (BTreeSet::new(), [Services::new(), Services::new()]);
        if changes.is_none() {
            subnets = self.link_subnets(network_id);
            let overlay = self.overlays.get(network_id).into_iter();
            subnets.extend(overlay.flat_map(|it| &it.spec.subnets).map(|it| it.subnet));
            subnets.retain(|subnet| subnet.is_ipv4() || host.has_ipv6);
            all = self.services_of(network_id);
        }
        let overlay = self.overlays.get_mut(network_id);
        let Some(namespace) = overlay.and_then(|overlay| overlay.namespace.as_mut()) else {
            return Ok(());
        };
        namespace.route_subnets(subnets.into_iter())?;
        let Some(router) = &mut namespace.router else {
            return Ok(());
        };
        let stale = match changes {
            Some(changes) => router.change(&mut namespace.route, &changes),
            None => router.set(&mut namespace.route, all),
        };
        let failed = NetError::netlink(format!("set service addresses of network {network_id}"));
        host.stale.extend(stale.map_err(failed)?);
        Ok(())
    }
}
