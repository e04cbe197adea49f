//! The endpoint table of one network: its endpoints, their nodes and their names, as the managers
//! describe them. Pure.

mod backends;
mod locations;
mod peers;
mod sources;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;

use skep_netlink::{Cidr, Mac};
use skep_objects::skep_v1::{NetworkEndpoints, NodeEndpoint, ServiceEndpoint, TaskEndpoint};

pub(crate) use self::backends::BalancedService;
pub(crate) use self::peers::{AddressLocations, PeerChange, Peers};
use self::sources::Sources;

/// The endpoint table of one network.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct NetworkTable {
    services: BTreeMap<String, ServiceEndpoint>,
    tasks: HashMap<String, TaskEndpoint>,
    nodes: BTreeMap<String, NodeEndpoint>,
    tasks_by_service: HashMap<String, BTreeSet<String>>,
    task_by_address: HashMap<IpAddr, String>,
    node_by_address: BTreeMap<IpAddr, String>,
    /// Ids of the nodes that run dockerd.
    dockerds: BTreeSet<String>,
    /// The IPv4 subnets, if the network has grown.
    subnets: BTreeSet<Cidr>,
    sources: Sources,
}

/// The parts of a table that a message changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TableChange {
    /// Services whose addresses, ports or backends may have changed.
    pub services: BTreeSet<String>,
    /// Services and tasks whose names may have changed.
    pub named_services: BTreeSet<String>,
    pub named_tasks: BTreeSet<String>,
    /// Addresses that were added, moved or removed.
    pub addresses: BTreeSet<IpAddr>,
    /// Whether the address or key of a node changed.
    pub nodes: bool,
    /// Whether a dockerd node did.
    pub dockerds: bool,
    /// Whether a subnet was added.
    pub subnets: bool,
    /// Addresses of nodes that were added or removed.
    pub sources: BTreeSet<IpAddr>,
}

/// Whether an address belongs to an endpoint on this node.
pub(crate) type IsLocal<'a> = &'a dyn Fn(IpAddr) -> bool;

/// The parsed addresses; invalid ones are skipped.
pub(crate) fn parse_ips(texts: &[String]) -> impl Iterator<Item = IpAddr> + '_ {
    texts
        .iter()
        .filter_map(|t| t.split('/').next()?.parse().ok())
}

/// The hardware address of an endpoint with these addresses: its first IPv4 address decides.
pub(crate) fn mac_for(addresses: impl IntoIterator<Item = IpAddr>) -> Option<Mac> {
    let all: Vec<IpAddr> = addresses.into_iter().collect();
    all.iter()
        .find(|a| a.is_ipv4())
        .or(all.first())
        .map(|a| Mac::from_ip(*a))
}

impl NetworkTable {
    /// Applies a change or a complete new table, and returns what changed.
    pub fn merge(&mut self, change: &NetworkEndpoints) -> TableChange {
        let mut changed = TableChange::default();
        if change.complete {
            self.retain(change, &mut changed);
        }
        for subnet in change.subnets.iter().filter_map(|it| it.parse().ok()) {
            changed.subnets |= self.subnets.insert(subnet);
        }
        for id in &change.removed_services {
            self.remove_service(id, &mut changed);
        }
        for id in &change.removed_tasks {
            self.remove_task(id, &mut changed);
        }
        for id in &change.removed_nodes {
            self.remove_node(id, &mut changed);
        }
        for service in &change.set_services {
            self.set_service(service, &mut changed);
        }
        for task in &change.set_tasks {
            self.set_task(task, &mut changed);
        }
        for node in &change.set_nodes {
            self.set_node(node, &mut changed);
        }
        changed
    }

    /// Removes what the whole table does not have.
    fn retain(&mut self, whole: &NetworkEndpoints, changed: &mut TableChange) {
        let services: BTreeSet<&str> = ids(&whole.set_services, |s| &s.service_id);
        let tasks: BTreeSet<&str> = ids(&whole.set_tasks, |t| &t.task_id);
        let nodes: BTreeSet<&str> = ids(&whole.set_nodes, |n| &n.node_id);
        let gone = |id: &&String, kept: &BTreeSet<&str>| !kept.contains(id.as_str());
        let gone_services = self.services.keys().filter(|id| gone(id, &services));
        for id in gone_services.cloned().collect::<Vec<_>>() {
            self.remove_service(&id, changed);
        }
        let gone_tasks = self.tasks.keys().filter(|id| gone(id, &tasks));
        for id in gone_tasks.cloned().collect::<Vec<_>>() {
            self.remove_task(&id, changed);
        }
        let gone_nodes = self.nodes.keys().filter(|id| gone(id, &nodes));
        for id in gone_nodes.cloned().collect::<Vec<_>>() {
            self.remove_node(&id, changed);
        }
    }

    /// Forgets everything.
    pub fn clear(&mut self) -> TableChange {
        self.subnets.clear();
        self.merge(&NetworkEndpoints {
            complete: true,
            ..NetworkEndpoints::default()
        })
    }

    fn set_node(&mut self, node: &NodeEndpoint, changed: &mut TableChange) {
        if self.nodes.get(&node.node_id) == Some(node) {
            return;
        }
        self.remove_node(&node.node_id, changed);
        for ip in parse_ips(&node.addresses) {
            self.node_by_address.insert(ip, node.node_id.clone());
            changed.addresses.insert(ip);
        }
        changed.dockerds |= node.is_dockerd && self.dockerds.insert(node.node_id.clone());
        self.sources.add_node(node, &mut changed.sources);
        self.nodes.insert(node.node_id.clone(), node.clone());
        changed.nodes = true;
    }

    fn remove_node(&mut self, id: &str, changed: &mut TableChange) {
        let Some(node) = self.nodes.remove(id) else {
            return;
        };
        changed.dockerds |= self.dockerds.remove(id);
        self.sources.remove_node(&node, &mut changed.sources);
        for ip in parse_ips(&node.addresses) {
            changed.addresses.insert(ip);
            if self
                .node_by_address
                .get(&ip)
                .is_some_and(|owner| owner == id)
            {
                self.node_by_address.remove(&ip);
            }
        }
        changed.nodes = true;
    }

    fn set_service(&mut self, service: &ServiceEndpoint, changed: &mut TableChange) {
        let id = &service.service_id;
        if self.services.get(id) == Some(service) {
            return;
        }
        self.services.insert(id.clone(), service.clone());
        self.note_service(id, changed);
    }

    fn remove_service(&mut self, id: &str, changed: &mut TableChange) {
        if self.services.remove(id).is_some() {
            self.note_service(id, changed);
        }
    }

    /// The names of a service's tasks follow from its own.
    fn note_service(&self, id: &str, changed: &mut TableChange) {
        changed.services.insert(id.to_owned());
        changed.named_services.insert(id.to_owned());
        let tasks = self.tasks_by_service.get(id).into_iter().flatten();
        changed.named_tasks.extend(tasks.cloned());
    }

    fn set_task(&mut self, task: &TaskEndpoint, changed: &mut TableChange) {
        let id = &task.task_id;
        let old = self.tasks.get(id);
        if old == Some(task) {
            return;
        }
        let has_moved = |old: &TaskEndpoint| {
            let node = (&old.node_id, &old.node_addr);
            node != (&task.node_id, &task.node_addr) || old.addresses != task.addresses
        };
        if old.is_none_or(has_moved) {
            let before = old.map(|old| old.addresses.as_slice()).unwrap_or_default();
            changed.addresses.extend(parse_ips(before));
            changed.addresses.extend(parse_ips(&task.addresses));
        }
        let is_other = |old: &TaskEndpoint| {
            old.service_id != task.service_id || old.addresses != task.addresses
        };
        if old.is_some_and(is_other) {
            self.remove_task(id, changed);
        }
        changed.services.insert(task.service_id.clone());
        changed.named_tasks.insert(id.clone());
        let tasks_by_service = self
            .tasks_by_service
            .entry(task.service_id.clone())
            .or_default();
        tasks_by_service.insert(id.clone());
        for ip in parse_ips(&task.addresses) {
            self.task_by_address.insert(ip, id.clone());
        }
        // A task may come before the entry of its node.
        self.sources.add(&task.node_addr, &mut changed.sources);
        if let Some(old) = self.tasks.insert(id.clone(), task.clone()) {
            self.sources.remove(&old.node_addr, &mut changed.sources);
        }
    }

    fn remove_task(&mut self, id: &str, changed: &mut TableChange) {
        let Some(task) = self.tasks.remove(id) else {
            return;
        };
        changed.addresses.extend(parse_ips(&task.addresses));
        changed.named_tasks.insert(id.to_owned());
        if let Some(tasks_by_service) = self.tasks_by_service.get_mut(&task.service_id) {
            tasks_by_service.remove(id);
            if tasks_by_service.is_empty() {
                self.tasks_by_service.remove(&task.service_id);
            }
        }
        for ip in parse_ips(&task.addresses) {
            if self
                .task_by_address
                .get(&ip)
                .is_some_and(|owner| owner == id)
            {
                self.task_by_address.remove(&ip);
            }
        }
        self.sources.remove(&task.node_addr, &mut changed.sources);
        changed.services.insert(task.service_id);
    }

    /// The whole table as a message.
    pub fn to_message(&self, network_id: &str) -> NetworkEndpoints {
        let mut set_tasks: Vec<_> = self.tasks.values().cloned().collect();
        set_tasks.sort_unstable_by(|one, other| one.task_id.cmp(&other.task_id));
        NetworkEndpoints {
            network_id: network_id.to_owned(),
            complete: true,
            set_services: self.services.values().cloned().collect(),
            set_tasks,
            set_nodes: self.nodes.values().cloned().collect(),
            subnets: self.subnets.iter().map(Cidr::to_string).collect(),
            ..NetworkEndpoints::default()
        }
    }

    /// All services' ids: also of those that only tasks know.
    pub fn service_ids(&self) -> BTreeSet<String> {
        let known = self.services.keys();
        known.chain(self.tasks_by_service.keys()).cloned().collect()
    }

    pub fn subnets(&self) -> &BTreeSet<Cidr> {
        &self.subnets
    }

    pub fn sources(&self) -> &Sources {
        &self.sources
    }

    pub fn service(&self, id: &str) -> Option<&ServiceEndpoint> {
        self.services.get(id)
    }

    pub fn task(&self, id: &str) -> Option<&TaskEndpoint> {
        self.tasks.get(id)
    }

    pub fn task_at(&self, ip: IpAddr) -> Option<&TaskEndpoint> {
        self.tasks.get(self.task_by_address.get(&ip)?)
    }

    pub fn tasks(&self) -> impl Iterator<Item = &TaskEndpoint> {
        self.tasks.values()
    }

    pub fn nodes(&self) -> impl Iterator<Item = &NodeEndpoint> {
        self.nodes.values()
    }
}

fn ids<T>(items: &[T], id: impl Fn(&T) -> &String) -> BTreeSet<&str> {
    items.iter().map(|item| id(item).as_str()).collect()
}
