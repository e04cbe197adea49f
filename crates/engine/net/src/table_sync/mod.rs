//! Syncs the kernel and DNS with the endpoint tables, in a fixed order: overlay networks, then the routing mesh,
//! then DNS. So a name resolves to addresses that are served already.

mod service_addresses;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Instant;

use skep_objects::skep_v1::NetworkEndpoints;

use crate::containers::Containers;
use crate::dns::{Directory, NetworkNames};
use crate::endpoint::EndpointSpec;
use crate::endpoint_table::{TableChange, parse_ips};
use crate::error::NetError;
use crate::host_namespace::HostNamespace;
use crate::ingress::TaskInterface;
use crate::swarm_networks::SwarmNetworks;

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
        let changed = self.swarm.merge(self.host, message);
        // First, so that a new node's answers are accepted as soon as packets go there.
        let filtered = self.swarm.sync_filter(self.host);
        let synced = match changed {
            // The kernel may have refused an earlier change. Names always follow the table.
            Some(changed) if message.complete => self.whole_kernel_state(id, &changed),
            Some(changed) => self.change(id, &changed),
            None => self.network(id),
        };
        if message.gone {
            self.swarm.drop_empty_table(id);
        }
        tracing::debug!(network.id = %id, duration = ?start.elapsed(), "endpoint table of a network applied");
        NetError::collect([filtered, synced])
    }

    /// Brings a network to its whole table.
    pub fn network(&mut self, network_id: &str) -> Result<(), NetError> {
        let synced = self.kernel(network_id);
        self.names(network_id);
        synced
    }

    fn whole_kernel_state(
        &mut self,
        network_id: &str,
        changed: &TableChange,
    ) -> Result<(), NetError> {
        let synced = self.kernel(network_id);
        self.changed_names(network_id, changed);
        synced
    }

    fn kernel(&mut self, network_id: &str) -> Result<(), NetError> {
        let mut results = vec![
            self.link_subnets(network_id),
            self.peers(network_id, None),
            self.service_addresses(network_id, None),
        ];
        if self.swarm.is_ingress(network_id) {
            results.push(self.mesh_tasks(network_id, None));
            results.push(self.swarm.sync_ingress(self.host, None));
        }
        NetError::collect(results)
    }

    /// For a table that was already applied. The cost is proportional to the change.
    fn change(&mut self, network_id: &str, changed: &TableChange) -> Result<(), NetError> {
        if changed.subnets || changed.dockerds {
            return self.whole_kernel_state(network_id, changed);
        }
        let mut results = Vec::new();
        if changed.nodes || !changed.addresses.is_empty() {
            results.push(self.peers(network_id, Some(&changed.addresses)));
        }
        let services = Some(&changed.services);
        if changed.services.is_empty() {
            // Only nodes have changed.
        } else if self.swarm.is_ingress(network_id) {
            results.push(self.mesh_tasks(network_id, Some(changed)));
            results.push(self.swarm.sync_ingress(self.host, services));
        } else {
            results.push(self.service_addresses(network_id, services));
        }
        self.changed_names(network_id, changed);
        NetError::collect(results)
    }

    /// Brings the tables to an endpoint on this node that was added or removed.
    pub fn endpoint(&mut self, spec: &EndpointSpec) -> Result<(), NetError> {
        let network_id = &spec.network_id;
        let mut results = Vec::new();
        let is_overlay = self.swarm.overlays.contains_key(network_id);
        if is_overlay {
            let addresses = spec.addresses.iter().map(|cidr| cidr.addr).collect();
            results.push(self.peers(network_id, Some(&addresses)));
            let unchanged = Some(&BTreeSet::new());
            results.push(self.swarm.sync_router(self.host, network_id, unchanged));
            results.push(self.mesh_ports(&spec.endpoint_id));
        }
        // A restart attaches a container's networks one by one. Its rules for all of them serve on meanwhile.
        let sandbox = self.containers.sandboxes.get(&spec.netns);
        let is_restoring =
            !self.swarm.has_current_tables && sandbox.is_some_and(|it| it.vips.is_unknown());
        if !is_restoring && (is_overlay || self.swarm.has_service_addresses(network_id)) {
            results.push(self.service_addresses_of(&spec.netns, &mut BTreeMap::new()));
        }
        self.endpoint_names(spec);
        NetError::collect(results)
    }

    /// Brings the entries for endpoints on other nodes to the table, or to what it now says of these addresses.
    pub fn peers(
        &mut self,
        network_id: &str,
        at: Option<&BTreeSet<IpAddr>>,
    ) -> Result<(), NetError> {
        let of_host = self.swarm.host_addresses_on(network_id).to_vec();
        let local = |ip| {
            let of_container = self.containers.endpoint_at(network_id, ip);
            of_container.is_some() || of_host.iter().any(|own| own.addr == ip)
        };
        match at {
            Some(at) => self.swarm.sync_peers_at(self.host, network_id, &local, at),
            None => self.swarm.sync_peers(self.host, network_id, &local),
        }
    }

    /// Gives the containers on a network that has grown their routes to all its subnets.
    fn link_subnets(&mut self, network_id: &str) -> Result<(), NetError> {
        if self.swarm.link_subnets(network_id).len() < 2 {
            return Ok(());
        }
        let endpoints: Vec<_> = self.containers.endpoints_on(network_id).cloned().collect();
        NetError::collect(endpoints.iter().map(|attached| {
            let sandbox = self.containers.sandbox(&attached.spec.netns)?;
            self.swarm.route_other_subnets(sandbox, attached)
        }))
    }

    /// Opens the ports of this node's tasks on the ingress network, or of those that have changed.
    fn mesh_tasks(
        &mut self,
        network_id: &str,
        changed: Option<&TableChange>,
    ) -> Result<(), NetError> {
        let ids: BTreeSet<String> = match (changed, self.swarm.tables.get(network_id)) {
            (Some(changed), Some(table)) => {
                let tasks = changed.named_tasks.iter().filter_map(|id| table.task(id));
                let addresses = tasks.flat_map(|task| parse_ips(&task.addresses));
                let addresses = addresses.chain(changed.addresses.iter().copied());
                let local = addresses.filter_map(|ip| self.containers.endpoint_at(network_id, ip));
                local.cloned().collect()
            }
            _ => {
                let endpoints = self.containers.endpoints_on(network_id);
                endpoints.map(|it| it.spec.endpoint_id.clone()).collect()
            }
        };
        NetError::collect(ids.iter().map(|id| self.mesh_ports(id)))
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
            subnets: &self.swarm.link_subnets(&spec.network_id),
            addresses: &spec.addresses,
            mtu: self.swarm.mtu_of(&spec.network_id)?.path,
        };
        let applied = sandbox.mesh.apply(
            &mut sandbox.nft,
            &mut sandbox.route,
            interface,
            ports,
            forwarded,
        );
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
