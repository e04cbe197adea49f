//! A cache of the nodes that each kind of task may run on, with the least loaded first. The load is
//! the number of tasks. For services on many nodes, the tasks of the service count first.
//!
//! A load in the heap may be outdated, but only too low. A node whose load has risen is put back
//! with its real load when it reaches the top. A node whose load has fallen is added again, from
//! the list in [`Cluster::eased`]. So a decision takes logarithmic time in the number of nodes.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};

use super::filter::TaskKind;
use super::nodes::{Cluster, NodeIndex, ServiceIndex};

/// The number of kinds of task in the cache.
const MAX_TASK_KINDS: usize = 1024;
/// The number of services on many nodes in the cache.
const MAX_SERVICES: usize = 64;

/// The eligible nodes for each kind of task.
#[derive(Debug, Default)]
pub struct EligibilityCache {
    kinds: HashMap<TaskKind, EligibleNodes>,
    of_services: HashMap<(ServiceIndex, TaskKind), EligibleNodes>,
    generation: u64,
}

/// The eligible nodes for one kind of task.
#[derive(Debug, Default)]
pub struct EligibleNodes {
    /// The service whose tasks count first.
    service: Option<ServiceIndex>,
    nodes: Vec<NodeIndex>,
    heap: BinaryHeap<Reverse<(NodeLoad, NodeIndex)>>,
    /// The load with which each node is in the heap. Other entries for the node are obsolete.
    entered: Vec<Option<NodeLoad>>,
    /// The part of [`Cluster::eased`] that was read.
    read: usize,
}

/// The number of tasks of the service, and of all tasks.
type NodeLoad = (u32, u32);

impl EligibilityCache {
    /// The eligible nodes for a kind of task in the current cluster.
    pub fn of(&mut self, kind: &TaskKind, cluster: &Cluster) -> &mut EligibleNodes {
        self.begin(cluster);
        if self.kinds.len() >= MAX_TASK_KINDS && !self.kinds.contains_key(kind) {
            self.kinds.clear();
        }
        self.kinds
            .entry(kind.clone())
            .or_insert_with(|| EligibleNodes::new(kind, None, cluster))
    }

    /// The same, with the fewest tasks of a service first.
    pub fn of_service(
        &mut self,
        service: ServiceIndex,
        kind: &TaskKind,
        cluster: &Cluster,
    ) -> &mut EligibleNodes {
        self.begin(cluster);
        let key = (service, kind.clone());
        if self.of_services.len() >= MAX_SERVICES && !self.of_services.contains_key(&key) {
            self.of_services.clear();
        }
        self.of_services
            .entry(key)
            .or_insert_with(|| EligibleNodes::new(kind, Some(service), cluster))
    }

    fn begin(&mut self, cluster: &Cluster) {
        if self.generation != cluster.generation {
            self.kinds.clear();
            self.of_services.clear();
            self.generation = cluster.generation;
        }
    }
}

impl EligibleNodes {
    fn new(kind: &TaskKind, service: Option<ServiceIndex>, cluster: &Cluster) -> Self {
        let accepting = cluster
            .nodes()
            .filter(|(_, state)| kind.accepts(&state.node));
        let nodes: Vec<NodeIndex> = accepting.map(|(at, _)| at).collect();
        let mut eligible = Self {
            service,
            entered: vec![None; cluster.node_slots()],
            read: cluster.eased().len(),
            ..Self::default()
        };
        for at in &nodes {
            eligible.enter(*at, cluster);
        }
        eligible.nodes = nodes;
        eligible
    }

    /// All eligible nodes, in no particular order.
    #[must_use]
    pub fn nodes(&self) -> &[NodeIndex] {
        &self.nodes
    }

    /// Removes and returns the least loaded node.
    pub fn pop(&mut self, cluster: &Cluster) -> Option<NodeIndex> {
        self.catch_up(cluster);
        while let Some(Reverse((load, at))) = self.heap.pop() {
            if self.entered[at as usize] != Some(load) {
                continue;
            }
            if self.load(at, cluster) > load {
                self.enter(at, cluster);
                continue;
            }
            self.entered[at as usize] = None;
            return Some(at);
        }
        None
    }

    /// Puts a node back.
    pub fn enter(&mut self, at: NodeIndex, cluster: &Cluster) {
        let load = self.load(at, cluster);
        self.entered[at as usize] = Some(load);
        self.heap.push(Reverse((load, at)));
    }

    /// Whether the tasks of a service count first.
    #[must_use]
    pub fn is_of_service(&self) -> bool {
        self.service.is_some()
    }

    fn load(&self, at: NodeIndex, cluster: &Cluster) -> NodeLoad {
        let of_service = |service| cluster.tasks_of(service, at);
        let all = cluster.node(at).map_or(0, |state| state.active_tasks);
        (self.service.map_or(0, of_service), all)
    }

    fn catch_up(&mut self, cluster: &Cluster) {
        let eased = cluster.eased();
        while self.read < eased.len() {
            let at = eased[self.read];
            self.read += 1;
            let load = self.load(at, cluster);
            if self.entered[at as usize].is_some_and(|entered| entered > load) {
                self.enter(at, cluster);
            }
        }
    }
}
