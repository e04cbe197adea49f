//! Syncs the kernel and DNS with the endpoint tables, in a fixed order: overlay networks, then the routing mesh,
//! then DNS. So a name resolves to addresses that are served already.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use skep_objects::skep_v1::NetworkEndpoints;

use crate::containers::Containers;
use crate::dns::{Directory, NetworkNames};
use crate::endpoint::EndpointSpec;
use crate::endpoint_table::TableChange;
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::ingress::TaskInterface;
use crate::swarm_networks::SwarmNetworks;
use crate::vip::{ServiceChanges, Services, VipTable};

/// Everything that follows the endpoint tables.
#[derive(Debug)]
pub(crate) struct TableSync<'a> {
    pub host: &'a mut HostNamespace,
    pub containers: &'a mut Containers,
    pub swarm: &'a mut SwarmNetworks,
    pub directory: &'a Directory,
}

impl TableSync<'_> {
    /// Takes over what a message says of a network.
    pub fn apply(&mut self, message: &NetworkEndpoints) -> Result<(), NetError> {
        let start = Instant::now();
        let id = &message.network_id;
        let synced = match self.swarm.merge(self.host, message) {
            Some(changed) => self.change(id, &changed),
            None => self.network(id),
        };
        if message.gone {
            self.swarm.drop_empty_table(id);
        }
        tracing::debug!(network.id = %id, duration = ?start.elapsed(), "endpoint table of a network applied");
        synced
    }

    /// Brings a network to its whole table.
    pub fn network(&mut self, network_id: &str) -> Result<(), NetError> {
        let local = self.addresses_on(network_id);
        let overlay = [
            self.swarm.sync_peers(self.host, network_id, &local),
            self.service_addresses(network_id),
        ];
        let ingress = self.ingress(network_id, None);
        self.names(network_id);
        NetError::collect(overlay.into_iter().chain([ingress]))
    }

    /// The same for a table that was already applied; the cost is proportional to the change.
    fn change(&mut self, network_id: &str, changed: &TableChange) -> Result<(), NetError> {
        let mut results = Vec::new();
        if changed.nodes || !changed.addresses.is_empty() {
            let local = self.addresses_on(network_id);
            results.push(if changed.nodes {
                self.swarm.sync_peers(self.host, network_id, &local)
            } else {
                let addresses = &changed.addresses;
                self.swarm
                    .sync_peers_at(self.host, network_id, &local, addresses)
            });
        }
        if !changed.services.is_empty() {
            results.push(self.changed_service_addresses(network_id, &changed.services));
            results.push(self.ingress(network_id, Some(&changed.services)));
        }
        if changed.nodes {
            results.push(self.mesh_tasks(network_id, None));
        }
        self.changed_names(network_id, changed);
        NetError::collect(results)
    }

    /// Brings the tables to an endpoint on this node that was added or removed.
    pub fn endpoint(&mut self, spec: &EndpointSpec) -> Result<(), NetError> {
        let (network_id, netns) = (&spec.network_id, &spec.netns);
        let mut results = Vec::new();
        if self.swarm.overlays.contains_key(network_id) {
            let local = self.addresses_on(network_id);
            let addresses = spec.addresses.iter().map(|cidr| cidr.addr).collect();
            let moved = self
                .swarm
                .sync_peers_at(self.host, network_id, &local, &addresses);
            results.push(moved);
            results.push(self.service_addresses_of(netns, &mut BTreeMap::new()));
            results.push(self.mesh_ports(&spec.endpoint_id));
        } else if self.swarm.has_service_addresses(network_id) {
            results.push(self.service_addresses_of(netns, &mut BTreeMap::new()));
        }
        self.endpoint_names(spec);
        NetError::collect(results)
    }

    /// The addresses of this node on a network.
    fn addresses_on(&self, network_id: &str) -> BTreeSet<IpAddr> {
        let mut addresses = self.containers.addresses_on(network_id);
        let host = self.swarm.host_addresses_on(network_id);
        addresses.extend(host.iter().map(|cidr| cidr.addr));
        addresses
    }

    fn service_addresses(&mut self, network_id: &str) -> Result<(), NetError> {
        let mut known = BTreeMap::new();
        let sandboxes = self.containers.sandboxes_on(network_id).into_iter();
        NetError::collect(sandboxes.map(|netns| self.service_addresses_of(&netns, &mut known)))
    }

    /// Brings the service addresses of a namespace to the tables of all its networks. `known` has the services of
    /// networks that were looked up for other namespaces.
    fn service_addresses_of(
        &mut self,
        netns: &str,
        known: &mut BTreeMap<String, [Services; 2]>,
    ) -> Result<(), NetError> {
        let networks = self.containers.networks_of(netns);
        let networks: BTreeSet<&str> = networks
            .filter(|id| self.swarm.has_service_addresses(id))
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
        if !has_tables && sandbox.vips.iter().any(VipTable::is_unknown) {
            // After a restart, before the managers have sent a table, the rules in the kernel serve on.
            return Ok(());
        }
        let stale = sandbox.set_services(wanted);
        let failed = NetError::netlink(format!("set service addresses of {netns}"));
        self.host.stale.extend(stale.map_err(failed)?);
        Ok(())
    }

    /// Brings the service addresses on a network to what its table now says of these services.
    fn changed_service_addresses(
        &mut self,
        network_id: &str,
        services: &BTreeSet<String>,
    ) -> Result<(), NetError> {
        if self.swarm.is_ingress(network_id) {
            return Ok(());
        }
        let [v4, v6] = [true, false].map(|v4| self.swarm.service_changes(network_id, services, v4));
        let sandboxes = self.containers.sandboxes_on(network_id).into_iter();
        NetError::collect(sandboxes.map(|netns| self.change_service_addresses(&netns, [&v4, &v6])))
    }

    fn change_service_addresses(
        &mut self,
        netns: &str,
        changes: [&ServiceChanges; 2],
    ) -> Result<(), NetError> {
        let Some(sandbox) = self.containers.sandboxes.get_mut(netns) else {
            return Ok(());
        };
        if sandbox.vips.iter().any(VipTable::is_unknown) {
            return self.service_addresses_of(netns, &mut BTreeMap::new());
        }
        let stale = sandbox.change_services(changes);
        let failed = NetError::netlink(format!("set service addresses of {netns}"));
        self.host.stale.extend(stale.map_err(failed)?);
        Ok(())
    }

    /// Brings the routing mesh to the ingress network's table, or to what it now says of these services.
    fn ingress(
        &mut self,
        network_id: &str,
        services: Option<&BTreeSet<String>>,
    ) -> Result<(), NetError> {
        if !self.swarm.is_ingress(network_id) {
            return Ok(());
        }
        let tasks = self.mesh_tasks(network_id, services);
        NetError::collect([tasks, self.swarm.sync_ingress(self.host, services)])
    }

    /// Opens the ports of this node's tasks on the ingress network, or of those of these services.
    fn mesh_tasks(
        &mut self,
        network_id: &str,
        services: Option<&BTreeSet<String>>,
    ) -> Result<(), NetError> {
        let table = self.swarm.tables.get(network_id);
        let is_changed = |spec: &EndpointSpec| {
            let mut addresses = spec.addresses.iter();
            let task = addresses.find_map(|cidr| table?.task_at(cidr.addr));
            let service = task.map(|task| &task.service_id);
            services.is_none_or(|services| service.is_none_or(|id| services.contains(id)))
        };
        let endpoints = self.containers.endpoints_on(network_id);
        let changed = endpoints.filter(|endpoint| is_changed(&endpoint.spec));
        let changed: Vec<String> = changed.map(|it| it.spec.endpoint_id.clone()).collect();
        NetError::collect(changed.iter().map(|id| self.mesh_ports(id)))
    }

    /// Opens the ports of a task on the ingress network that the mesh may reach.
    fn mesh_ports(&mut self, endpoint_id: &str) -> Result<(), NetError> {
        let Some(attached) = self.containers.endpoints.get(endpoint_id) else {
            return Ok(());
        };
        let (spec, ifname) = (&attached.spec, &attached.endpoint.ifname);
        if !self.swarm.is_ingress(&spec.network_id) {
            return Ok(());
        }
        let sandbox = self.containers.sandboxes.get_mut(&spec.netns);
        // After a restart, before the managers have sent the table, the rules in the kernel serve on.
        let (Some(sandbox), Some(ports)) = (sandbox, self.swarm.mesh_ports_of(spec)) else {
            return Ok(());
        };
        let forwarded = self.swarm.forwarded_ports_of(spec);
        let interface = TaskInterface {
            name: ifname,
            addresses: &spec.addresses,
            mtu: self.swarm.mtu_of(&spec.network_id)?.path,
        };
        let applied = sandbox
            .mesh
            .apply(&mut sandbox.nft, interface, ports, forwarded);
        applied.map_err(|error| {
            let needs = match error.is(libc::EOPNOTSUPP) {
                true => " (published ports of services need Linux 5.16 with CONFIG_NETFILTER_EGRESS and CONFIG_NF_TABLES_NETDEV)",
                false => "",
            };
            NetError::netlink(format!("set mesh rules of {}{needs}", spec.netns))(error)
        })
    }

    /// Rewrites all names of a network.
    pub fn names(&mut self, network_id: &str) {
        let table = self.swarm.tables.get(network_id);
        let endpoints = self.containers.endpoints_on(network_id);
        self.directory.rebuild(network_id, |names| {
            for endpoint in endpoints {
                set_endpoint(names, &endpoint.spec);
            }
            if let Some(table) = table {
                for id in table.service_ids() {
                    names.sync_service(table, &id);
                }
                for task in table.tasks() {
                    names.sync_task(table, &task.task_id);
                }
            }
        });
    }

    fn changed_names(&mut self, network_id: &str, changed: &TableChange) {
        let Some(table) = self.swarm.tables.get(network_id) else {
            return;
        };
        self.directory.change(network_id, |names| {
            for id in &changed.named_services {
                names.sync_service(table, id);
            }
            for id in &changed.named_tasks {
                names.sync_task(table, id);
            }
        });
    }

    /// Rewrites the names of an endpoint, or removes them with it, and has its name server know its networks.
    pub fn endpoint_names(&mut self, spec: &EndpointSpec) {
        let endpoint = self.containers.endpoints.get(&spec.endpoint_id);
        self.directory
            .change(&spec.network_id, |names| match endpoint {
                Some(endpoint) => set_endpoint(names, &endpoint.spec),
                None => names.remove_endpoint(&spec.endpoint_id),
            });
        let networks = self.named_networks(&spec.netns);
        let sandbox = self.containers.sandboxes.get(&spec.netns);
        if let Some(server) = sandbox.and_then(|sandbox| sandbox.dns.as_ref()) {
            server.set_networks(networks);
        }
    }

    /// The networks whose names a namespace sees, in order. Names are never resolved on the ingress network.
    pub fn named_networks(&self, netns: &str) -> Vec<String> {
        let networks = self.containers.networks_of(netns);
        let named = networks.filter(|id| !self.swarm.is_ingress(id));
        named.map(str::to_owned).collect()
    }
}

fn set_endpoint(names: &mut NetworkNames, spec: &EndpointSpec) {
    let addresses: Vec<IpAddr> = spec.addresses.iter().map(|cidr| cidr.addr).collect();
    names.set_endpoint(&spec.endpoint_id, &spec.names, &addresses);
}
