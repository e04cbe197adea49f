//! The allocator. Networks get subnets and VNIs from it, services virtual addresses and published
//! ports, tasks and nodes addresses.
//!
//! A new leader first reads from the stored objects what is taken. Existing objects keep their
//! addresses; only then does the allocator give out new ones.

mod address_waiters;
pub mod cidr;
mod growth;
mod host_subnets;
mod leases;
mod networks;
mod nodes;
mod pools;
pub mod ports;
mod services;
mod subnet;
mod tasks;
mod vni;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use skep_objects::swarmkit::{Network, NetworkAttachmentConfig, ServiceSpec, TaskSpec, TaskState};
use skep_store::{Event, Object, TxError, View};

use self::address_waiters::AddressWaiters;
use self::growth::FullNetworks;
use self::leases::Leases;
use self::networks::Networks;
pub(crate) use self::pools::Pools;
use self::ports::PortTable;
pub(crate) use self::subnet::POOL_IS_FULL;
use crate::clock::Moment;
use crate::named::changes_readers;
use crate::oversized;
use crate::pass::{Pass, Stage};
use crate::plugin_records::{Grant, needs_plugins};

pub(crate) use self::growth::{grown_subnets, may_grow, nodes_against_growth};
pub use self::host_subnets::{HostSubnets, hidden_subnet};
pub use self::networks::{is_overlay, leave_to_nodes, local_v6, spans_nodes};
pub use self::vni::VXLAN_IDS;

/// A network's id and an address on it.
type NetworkAddress = (String, String);

/// The allocator's stage.
#[derive(Debug)]
pub struct Allocator {
    networks: Networks,
    ports: PortTable,
    /// Addresses that services hold. An entry is removed when its addresses are released, so none
    /// is released twice.
    services: HashMap<String, Vec<NetworkAddress>>,
    /// Tasks that hold addresses. The addresses themselves are in the tasks' attachments.
    tasks: HashSet<Box<str>>,
    nodes: HashMap<String, Vec<NetworkAddress>>,
    pending: ObjectIds,
    /// Objects that could not be allocated. The allocator retries them when something is released.
    blocked: ObjectIds,
    /// Blocked nodes that are retried. One without an ingress address serves no port, so it comes before services.
    retried_nodes: BTreeSet<String>,
    /// Tasks that a freed address is for. They go before services: a virtual IP is of no use without a task.
    retried_tasks: BTreeSet<String>,
    /// Tasks that wait for an address of a full network. Each released address goes to one of them.
    address_waiters: AddressWaiters,
    leases: Leases,
    full: FullNetworks,
    /// Why services did not get their addresses or ports.
    refused: HashMap<String, String>,
}

/// Ids of objects to allocate.
#[derive(Debug, Default)]
struct ObjectIds {
    networks: BTreeSet<String>,
    services: BTreeSet<String>,
    tasks: BTreeSet<String>,
    nodes: BTreeSet<String>,
}

impl Default for Allocator {
    fn default() -> Self {
        Self {
            networks: Networks::new(Pools::new(&[], 0)),
            ports: PortTable::default(),
            services: HashMap::new(),
            tasks: HashSet::new(),
            nodes: HashMap::new(),
            pending: ObjectIds::default(),
            blocked: ObjectIds::default(),
            address_waiters: AddressWaiters::default(),
            leases: Leases::default(),
            full: FullNetworks::default(),
            retried_nodes: BTreeSet::new(),
            retried_tasks: BTreeSet::new(),
            refused: HashMap::new(),
        }
    }
}

impl Allocator {
    fn is_blocked_task(&self, task: &str) -> bool {
        self.blocked.tasks.contains(task) || self.address_waiters.contains(task)
    }

    fn retry_blocked(&mut self) {
        let ObjectIds {
            networks,
            services,
            tasks,
            nodes,
        } = std::mem::take(&mut self.blocked);
        self.pending.networks.extend(networks);
        self.pending.services.extend(services);
        self.pending.tasks.extend(tasks);
        self.retried_nodes.extend(nodes.iter().cloned());
        self.pending.nodes.extend(nodes);
    }

    /// Frees addresses that an object had, and retries those that wait. An address that is returned in the step that
    /// took it must not come here: two objects that each lack another address would retry each other for ever.
    fn release(&mut self, held: Option<Vec<NetworkAddress>>) {
        let Some(held) = held.filter(|held| !held.is_empty()) else {
            return;
        };
        for (network, address) in held {
            self.networks.release_address(&network, &address);
            let next = self.address_waiters.take_next(&network);
            self.retried_tasks.extend(next.clone());
            self.pending.tasks.extend(next);
        }
        self.retry_blocked();
    }

    fn plan_network(&mut self, id: &str, pass: &mut Pass<'_>) -> Result<(), TxError> {
        let Some(network) = pass.tx.network(id) else {
            return Ok(());
        };
        if networks::has_subnets(network) {
            self.networks.restore(network);
            if needs_plugins(network) {
                // Its plugin may have allocated it just now.
                self.retry_blocked();
            }
            return Ok(());
        }
        // The network also waits while its record cannot be decoded. Its tasks say so.
        let grant = Grant::of_network(pass.tx, id).ok().flatten();
        let grant = grant.filter(|grant| grant.is_ready);
        if needs_plugins(network) && grant.is_none() {
            return Ok(());
        }
        let mut network = Network::clone(network);
        let nodes = pass.tx.nodes().map(|node| &**node);
        self.networks.avoid(HostSubnets::of(nodes));
        let allocated = match &grant {
            Some(grant) => self.networks.allocate_granted(&mut network, grant),
            None => self.networks.allocate(&mut network),
        };
        match allocated {
            Ok(()) => {
                let network = pass.tx.update_network(network)?;
                if network.spec.as_ref().is_some_and(|spec| spec.ingress) {
                    let nodes = pass.tx.nodes().map(|node| node.id.clone());
                    self.pending.nodes.extend(nodes);
                }
                self.pending.tasks.extend(self.address_waiters.take_all(id));
                self.retry_blocked();
            }
            Err(error) => {
                tracing::warn!(network.id = id, %error, "allocating a subnet for a network failed");
                self.blocked.networks.insert(id.to_owned());
            }
        }
        Ok(())
    }

    fn observe_network(&mut self, id: &str, view: &View) {
        if view.network(id).is_some() {
            self.pending.networks.insert(id.to_owned());
        } else {
            self.networks.release(id);
            self.full.retry();
            self.pending.tasks.extend(self.address_waiters.take_all(id));
            self.retry_blocked();
        }
    }

    fn configure(&mut self, view: &View) {
        if let Some(cluster) = view.the_cluster() {
            self.networks
                .configure(&cluster.default_address_pool, cluster.subnet_size);
        }
    }
}

/// The networks that a task of this spec is attached to. Old clients set them on the service
/// instead of the task.
fn attachment_configs<'a>(
    task: Option<&'a TaskSpec>,
    service: Option<&'a ServiceSpec>,
) -> &'a [NetworkAttachmentConfig] {
    let of_task = task
        .map(|task| task.networks.as_slice())
        .unwrap_or_default();
    #[allow(deprecated)]
    let of_service = service
        .map(|service| service.networks.as_slice())
        .unwrap_or_default();
    if of_task.is_empty() {
        of_service
    } else {
        of_task
    }
}

/// The network of the routing mesh.
#[must_use]
pub fn ingress_network(view: &View) -> Option<&Arc<Network>> {
    view.networks().find(|network| {
        network.spec.as_ref().is_some_and(|spec| {
            spec.ingress
                || spec
                    .annotations
                    .as_ref()
                    .is_some_and(|a| a.labels.contains_key("com.docker.swarm.internal"))
        })
    })
}

impl Stage for Allocator {
    fn name(&self) -> &'static str {
        "allocator"
    }

    fn load(&mut self, view: &View, _now: Moment) {
        *self = Self::default();
        self.configure(view);
        self.leases = Leases::load(view);
        for network in view.networks() {
            if networks::has_subnets(network) {
                self.networks.restore(network);
            } else {
                self.pending.networks.insert(network.id.clone());
            }
        }
        for service in view.services() {
            self.restore_service(service);
            self.pending.services.insert(service.id.clone());
        }
        for task in view.tasks() {
            self.restore_task(task);
            if task.observed_state() == TaskState::New {
                self.pending.tasks.insert(task.id.clone());
            }
        }
        for node in view.nodes() {
            self.restore_node(node);
            self.pending.nodes.insert(node.id.clone());
        }
    }

    fn observe(&mut self, event: &Event, view: &View, _now: Moment) {
        match event.object() {
            Some(Object::Network(network)) => self.observe_network(&network.id, view),
            Some(Object::Service(service)) => self.observe_service(&service.id, view),
            Some(Object::Task(task)) => self.observe_task(task, view),
            Some(Object::Node(node)) => self.observe_node(event, &node.id, view),
            Some(Object::Resource(_)) => match crate::named::AuthPorts::service_in(event) {
                Some(service) => self.observe_service(service, view),
                None => self.observe_record(event, view),
            },
            Some(Object::Cluster(_)) => {
                self.configure(view);
                if changes_readers(event) {
                    let services = view.services().map(|service| service.id.clone());
                    self.pending.services.extend(services);
                }
            }
            _ => {}
        }
    }

    fn plan(&mut self, pass: &mut Pass<'_>) -> Result<(), TxError> {
        // The network of the routing mesh is allocated first in every swarm.
        let ingress = ingress_network(pass.tx).map(|ingress| ingress.id.clone());
        if let Some(id) = ingress.and_then(|id| self.pending.networks.take(&id)) {
            self.plan_network(&id, pass)?;
        }
        // The order matters: each kind depends on what the kind before it was given.
        while pass.take_step() {
            if let Some(id) = self.pending.networks.pop_first() {
                if !pass.is_oversized(&id) {
                    self.plan_network(&id, pass)?;
                }
            } else if let Some(id) = self.full.take_next() {
                self.grow_network(&id, pass)?;
            } else if let Some(id) = self.retried_nodes.pop_first() {
                if self.lacks_ingress_address(&id, pass.tx) && !pass.is_oversized(&id) {
                    self.plan_node(&id, pass)?;
                }
            } else if let Some(id) = self.retried_tasks.pop_first() {
                let service = pass.tx.task(&id).map(|task| task.service_id.to_string());
                let is_due = service.is_some_and(|it| {
                    !self.pending.services.contains(&it) && !pass.is_oversized(&it)
                });
                if is_due && self.pending.tasks.remove(&id) {
                    self.plan_task(&id, pass)?;
                }
            } else if let Some(id) = self.pending.services.pop_first() {
                if !pass.is_oversized(&id) {
                    self.plan_service(&id, pass)?;
                }
            } else if let Some(id) = self.pending.tasks.pop_first() {
                let task = pass.tx.task(&id);
                let owner = task.map_or(&*id, |task| oversized::owner(task));
                if !pass.is_oversized(owner) {
                    self.plan_task(&id, pass)?;
                }
            } else if let Some(id) = self.pending.nodes.pop_first() {
                if !pass.is_oversized(&id) {
                    self.plan_node(&id, pass)?;
                }
            } else if !self.end_leases(pass)? {
                break;
            }
            self.ask_for_leases(pass)?;
        }
        Ok(())
    }
}
