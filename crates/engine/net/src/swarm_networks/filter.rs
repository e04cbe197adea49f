//! Syncs the filter of VXLAN packets with this node's networks and the nodes in its endpoint tables.

use std::collections::BTreeSet;
use std::net::IpAddr;

use skep_netlink::NetlinkError;
use skep_netlink::nft::Table;

use super::SwarmNetworks;
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::overlay::{FilteredPackets, InheritedFilter, SwarmSpec};

impl SwarmNetworks {
    /// Updates the filter. The cost does not depend on the number of nodes, unless this node's networks have changed.
    pub fn sync_filter(&mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        let synced = self.apply_filter(host);
        synced.map_err(NetError::netlink("write the filter of VXLAN packets"))
    }

    fn apply_filter(&mut self, host: &mut HostNamespace) -> Result<(), NetlinkError> {
        let changed = std::mem::take(&mut self.changed_sources);
        let Some(node) = &self.spec else {
            // After a restart, the rules in the kernel serve on until the swarm is known.
            if self.inherited.vnis.is_empty() {
                self.filter.remove(host)?;
            }
            return Ok(());
        };
        let Some(packets) = self.filtered_packets(node) else {
            return self.filter.remove(host);
        };
        if self.filter.written.as_ref() == Some(&packets) {
            let is_accepted = |address: IpAddr| {
                let mut tables = self.tables.values();
                self.inherited.sources.contains(&address)
                    || self.routers.contains(&address)
                    || tables.any(|table| table.sources().contains(address))
            };
            match self.filter.update(host, &changed, is_accepted) {
                // Another program has removed the table.
                Err(error) if error.missing() => {}
                updated => return updated,
            }
        }
        // Until this succeeds, the changed addresses are missing in the kernel.
        self.filter.written = None;
        self.routers = translating_routers(host, node)?;
        let mut sources = &self.inherited.sources | &self.routers;
        for table in self.tables.values() {
            sources.extend(table.sources().addresses());
        }
        self.filter.write(host, packets, sources)
    }

    /// `None` if there is nothing to filter, or if a filter could cut a node off.
    fn filtered_packets(&self, node: &SwarmSpec) -> Option<FilteredPackets> {
        let is_ipv4 = node.data_path_addr.is_ipv4();
        let mut tables = self.tables.values();
        let knows_all_nodes = tables.all(|table| table.sources().is_complete());
        if !knows_all_nodes || !self.has_rules[usize::from(!is_ipv4)] {
            return None;
        }
        let mut vnis = self.inherited.vnis.clone();
        // Encrypted networks accept no plain packets anyway.
        for overlay in self.overlays.values() {
            if let Some(namespace) = &overlay.namespace
                && !overlay.spec.encrypted
            {
                vnis.extend(namespace.connected_vnis());
            }
        }
        (!vnis.is_empty()).then_some(FilteredPackets {
            is_ipv4,
            port: node.data_path_port,
            vnis,
        })
    }

    /// Removes what the filter has from an earlier daemon, and this one does not need.
    pub fn sweep_filter(&mut self, host: &mut HostNamespace) -> Result<(), NetError> {
        self.changed_sources.append(&mut self.inherited.sources);
        self.inherited = InheritedFilter::default();
        self.sync_filter(host)
    }

    /// The filter's table, if it ought to be in the kernel.
    pub fn filter_table(&self) -> Option<Table> {
        self.filter.table.clone()
    }

    /// Writes the filter again if its table is among those that are gone.
    pub fn restore_filter(
        &mut self,
        host: &mut HostNamespace,
        gone: &[Table],
    ) -> Result<(), NetError> {
        if self
            .filter_table()
            .is_some_and(|table| gone.contains(&table))
        {
            self.filter.written = None;
        }
        self.sync_filter(host)
    }
}

/// The default gateways of a node behind NAT. A router that forwards a port may replace the packets' source with its
/// own address, and usually does for hosts on its inner side.
fn translating_routers(
    host: &mut HostNamespace,
    node: &SwarmSpec,
) -> Result<BTreeSet<IpAddr>, NetlinkError> {
    if !node.data_path_addr.is_unspecified() {
        return Ok(BTreeSet::new());
    }
    let routes = host.route.routes_of(node.data_path_addr.is_ipv4())?;
    let defaults = routes.iter().filter(|route| route.to.is_none());
    Ok(defaults.filter_map(|route| route.gateway).collect())
}
