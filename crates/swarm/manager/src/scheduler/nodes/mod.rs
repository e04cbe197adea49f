//! The scheduler's picture of the cluster: nodes, their free resources, and the tasks that occupy
//! the rest.
//!
//! Events and the scheduler's own decisions keep it up to date. Applying a task twice changes
//! nothing, so the event that follows a decision does no harm.

mod node_state;
mod services;

use std::collections::HashMap;
use std::sync::Arc;

use skep_objects::swarmkit::{GenericResource, Node, Task, TaskState};

pub use self::node_state::NodeState;
use self::services::ServiceLoad;
use super::blocked_groups::Gain;
use super::filter::Demand;
use super::hash::FastMap;

/// Index of a node in the [`Cluster`]. Indices are dense, and reused after a removal.
pub type NodeIndex = u32;
/// Index of a service in the [`Cluster`].
pub type ServiceIndex = u32;

/// The resources of one task.
#[derive(Debug)]
struct Claim {
    node: NodeIndex,
    service: ServiceIndex,
    demand: Arc<Demand>,
    assigned: Vec<GenericResource>,
    /// The generic resources that the node really had. Only these return to it.
    taken: Vec<GenericResource>,
    active: bool,
}

#[derive(Debug, Default)]
pub struct Cluster {
    index: HashMap<String, NodeIndex>,
    nodes: Vec<Option<NodeState>>,
    vacant: Vec<NodeIndex>,
    services: HashMap<String, ServiceIndex>,
    loads: Vec<ServiceLoad>,
    vacant_services: Vec<ServiceIndex>,
    claims: FastMap<Box<str>, Claim>,
    /// Nodes that lost a task in this generation, in order.
    eased: Vec<NodeIndex>,
    /// Resources that were released since the last call of [`Cluster::take_gains`].
    gains: Vec<Gain>,
    /// Increases when a node's own object changes in a way that filters can see.
    pub generation: u64,
}

/// The number of entries in [`Cluster::eased`] that starts a new generation.
const MAX_EASED: usize = 1 << 20;

impl Cluster {
    /// Adds a node, or replaces its object.
    pub fn set_node(&mut self, node: Arc<Node>) -> NodeIndex {
        self.begin_generation();
        if let Some(&at) = self.index.get(&node.id) {
            let mut state = NodeState::new(node);
            for claim in self.claims.values_mut().filter(|claim| claim.node == at) {
                claim.taken = state.take(&claim.demand, &claim.assigned);
                state.active_tasks += u32::from(claim.active);
            }
            self.nodes[at as usize] = Some(state);
            return at;
        }
        let id = node.id.clone();
        let state = Some(NodeState::new(node));
        let at = match self.vacant.pop() {
            Some(at) => {
                self.nodes[at as usize] = state;
                at
            }
            None => {
                self.nodes.push(state);
                u32::try_from(self.nodes.len() - 1).expect("fewer than 2^32 nodes")
            }
        };
        self.index.insert(id, at);
        at
    }

    /// Replaces the node's object if its resources stay the same. Returns whether they do.
    pub fn refresh_node(&mut self, node: &Arc<Node>) -> bool {
        let Some(state) = self
            .index
            .get(&node.id)
            .and_then(|at| self.nodes[*at as usize].as_mut())
        else {
            return false;
        };
        let resources = |node: &Node| node.description.as_ref().and_then(|d| d.resources.clone());
        if resources(&state.node) != resources(node) {
            return false;
        }
        state.node = Arc::clone(node);
        self.begin_generation();
        true
    }

    /// Removes a node and the resources of its tasks.
    pub fn remove_node(&mut self, id: &str) {
        let Some(at) = self.index.remove(id) else {
            return;
        };
        self.begin_generation();
        self.claims.retain(|_, claim| claim.node != at);
        for load in &mut self.loads {
            load.per_node.remove(&at);
            load.failures.retain(|(_, node), _| *node != at);
        }
        let services = 0..u32::try_from(self.loads.len()).unwrap_or(u32::MAX);
        services.for_each(|service| self.free_service(service));
        self.nodes[at as usize] = None;
        self.vacant.push(at);
    }

    #[must_use]
    pub fn node_index(&self, id: &str) -> Option<NodeIndex> {
        self.index.get(id).copied()
    }

    #[must_use]
    pub fn node(&self, at: NodeIndex) -> Option<&NodeState> {
        self.nodes.get(at as usize).and_then(Option::as_ref)
    }

    pub fn nodes(&self) -> impl Iterator<Item = (NodeIndex, &NodeState)> {
        (0..)
            .zip(&self.nodes)
            .filter_map(|(at, state)| Some((at, state.as_ref()?)))
    }

    /// Nodes that lost a task in this generation. A node may be listed several times.
    #[must_use]
    pub fn eased(&self) -> &[NodeIndex] {
        &self.eased
    }

    fn begin_generation(&mut self) {
        self.generation += 1;
        self.eased.clear();
    }

    /// The number of node indices, including free ones.
    #[must_use]
    pub fn node_slots(&self) -> usize {
        self.nodes.len()
    }

    /// The resources that were released since the last call.
    pub fn take_gains(&mut self) -> Vec<Gain> {
        std::mem::take(&mut self.gains)
    }

    /// Updates the resources from a stored task.
    pub fn apply_task(&mut self, task: &Task) {
        let state = task.observed_state();
        let holds =
            !task.node_id.is_empty() && state >= TaskState::Assigned && state <= TaskState::Running;
        let Some(node) = self.node_index(&task.node_id).filter(|_| holds) else {
            return self.release(&task.id);
        };
        let active = task.wanted_state() <= TaskState::Complete;
        if let Some(claim) = self.claims.get_mut(task.id.as_str()) {
            if claim.active != active {
                claim.active = active;
                let service = claim.service;
                self.count(service, node, active);
            }
            return;
        }
        let ports = task.endpoint.iter().flat_map(|endpoint| &endpoint.ports);
        let demand = Arc::new(Demand::of(
            task.spec.as_deref().unwrap_or(&Default::default()),
            ports,
        ));
        let service = self.service_index(&task.service_id);
        self.claim(
            &task.id,
            service,
            node,
            demand,
            task.assigned_generic_resources.clone(),
            active,
        );
    }

    /// Whether the task still counts against the ports and resources of its node.
    pub(crate) fn has_claim(&self, task: &str) -> bool {
        self.claims.contains_key(task)
    }

    /// Removes a task, and records what its node gains.
    pub fn release(&mut self, task: &str) {
        let Some(claim) = self.claims.remove(task) else {
            return;
        };
        let (node, gains) = (claim.node, &mut self.gains);
        if let Some(state) = self.nodes[node as usize].as_mut() {
            state.release(&claim.demand, &claim.taken, |need, before, now| {
                if before < now {
                    gains.push(Gain {
                        node,
                        need,
                        before,
                        now,
                    });
                }
            });
        }
        if claim.active {
            self.count(claim.service, claim.node, false);
        }
    }

    /// Assigns a task to a node. Returns its generic resources.
    pub fn place(
        &mut self,
        task: &str,
        service: ServiceIndex,
        node: NodeIndex,
        demand: &Arc<Demand>,
    ) -> Vec<GenericResource> {
        let assigned = match self.nodes[node as usize].as_ref() {
            Some(state) if !demand.generic.is_empty() => {
                state.generic.clone().claim(&demand.generic)
            }
            _ => Vec::new(),
        };
        self.claim(
            task,
            service,
            node,
            Arc::clone(demand),
            assigned.clone(),
            true,
        );
        assigned
    }

    fn claim(
        &mut self,
        task: &str,
        service: ServiceIndex,
        node: NodeIndex,
        demand: Arc<Demand>,
        assigned: Vec<GenericResource>,
        active: bool,
    ) {
        let state = self.nodes[node as usize].as_mut();
        let taken = state.map_or_else(Vec::new, |state| state.take(&demand, &assigned));
        if active {
            self.count(service, node, true);
        }
        self.claims.insert(
            task.into(),
            Claim {
                node,
                service,
                demand,
                assigned,
                taken,
                active,
            },
        );
    }
}

#[cfg(test)]
mod tests;
