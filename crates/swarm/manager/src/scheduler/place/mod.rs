//! Places a group: tasks of one service and spec version, which all have the same requirements.
//!
//! The eligible nodes are in a heap (spread, binpack) or in a list (random). Each task takes the
//! best node and puts it back with its new score. So a task takes logarithmic time in the number of
//! nodes.

mod candidates;

use std::collections::HashMap;
use std::sync::Arc;

use rand::rngs::StdRng;
use skep_objects::swarmkit::GenericResource;

use self::candidates::{Candidates, Sorter, score};
use super::eligible_nodes::{EligibilityCache, EligibleNodes};
use super::filter::{Demand, Refusals, Requirements};
use super::hash::FastMap;
use super::nodes::{Cluster, NodeIndex, ServiceIndex};
use crate::clock::MonotonicTime;
use skep_objects::Strategy;

/// What the tasks of a group have in common.
#[derive(Debug, Clone)]
pub struct Group {
    pub service: ServiceIndex,
    /// The spec version. Failures are counted for it.
    pub spec_version: u64,
    /// The requirements of each task.
    pub requirements: Requirements,
    /// The resources of each task, shared by all of them.
    pub demand: Arc<Demand>,
    /// Spread preferences, outermost first.
    pub preferences: Vec<String>,
    /// The placement strategy.
    pub strategy: Strategy,
}

#[derive(Debug)]
pub struct Placement<'a> {
    cluster: &'a mut Cluster,
    group: &'a Group,
    faulty: HashMap<NodeIndex, u32>,
    eligible: &'a mut EligibleNodes,
    /// Nodes removed from `eligible` that are not the first choice, while there are others.
    passed_over: Vec<NodeIndex>,
    /// All nodes, sorted for this group. None while `eligible` is sufficient.
    pick: Option<Candidates>,
}

/// A node and the generic resources that a task got on it.
pub type NodeAssignment = (NodeIndex, Vec<GenericResource>);

impl<'a> Placement<'a> {
    /// Prepares to place this number of tasks.
    pub fn new(
        cluster: &'a mut Cluster,
        group: &'a Group,
        eligibility: &'a mut EligibilityCache,
        tasks: usize,
        now: MonotonicTime,
    ) -> Self {
        let faulty = cluster.faulty_nodes(group.service, group.spec_version, now);
        let plain =
            group.strategy == Strategy::Spread && group.preferences.is_empty() && faulty.is_empty();
        let kind = &group.requirements.kind;
        let nodes = eligibility.of(kind, cluster).nodes().len();
        // A few tasks go to the least loaded nodes without a task of the service. If many nodes
        // have one, they go to those with the fewest. For many tasks it is cheaper to sort all
        // nodes once for this group.
        let few = tasks < nodes / 8;
        let is_on_many = tasks + cluster.node_count_of(group.service) >= nodes / 8;
        let eligible = if few && plain && is_on_many {
            eligibility.of_service(group.service, kind, cluster)
        } else {
            eligibility.of(kind, cluster)
        };
        let mut placement = Self {
            cluster,
            group,
            faulty,
            eligible,
            passed_over: Vec::new(),
            pick: None,
        };
        if !(few && plain) {
            placement.sort_all();
        }
        placement
    }

    /// Assigns a node to one task. Returns `None` if no node can run it.
    pub fn place(&mut self, task: &str, rng: &mut StdRng) -> Option<NodeAssignment> {
        if self.pick.is_none() {
            if let Some(node) = self.lightest() {
                let generic =
                    self.cluster
                        .place(task, self.group.service, node, &self.group.demand);
                if self.eligible.is_of_service() {
                    self.eligible.enter(node, self.cluster);
                } else {
                    self.passed_over.push(node);
                }
                return Some((node, generic));
            }
            self.sort_all();
        }
        let Self {
            cluster,
            group,
            faulty,
            pick,
            ..
        } = self;
        let mut placed = None;
        pick.as_mut()?.next(rng, &mut |node| {
            let generic = cluster.place(task, group.service, node, &group.demand);
            placed = Some((node, generic));
            let here = cluster.tasks_of(group.service, node);
            let state = cluster.node(node)?;
            if group.requirements.refusal_by_others(state, here).is_some() {
                return None;
            }
            let faulty = faulty.get(&node).copied().unwrap_or(0);
            Some(score(cluster, group, node, here, faulty))
        });
        placed
    }

    /// The least loaded node with enough resources. Nodes with a task of the service are skipped,
    /// unless `eligible` is sorted by those.
    fn lightest(&mut self) -> Option<NodeIndex> {
        let (requirements, is_of_service) =
            (&self.group.requirements, self.eligible.is_of_service());
        while let Some(node) = self.eligible.pop(self.cluster) {
            let state = self.cluster.node(node)?;
            let here = self.cluster.tasks_of(self.group.service, node);
            if (here == 0 || is_of_service) && requirements.refusal_by_others(state, here).is_none()
            {
                return Some(node);
            }
            self.passed_over.push(node);
        }
        None
    }

    fn put_back(&mut self) {
        for node in self.passed_over.drain(..) {
            self.eligible.enter(node, self.cluster);
        }
    }

    fn sort_all(&mut self) {
        self.put_back();
        let Self {
            cluster,
            group,
            faulty,
            eligible,
            ..
        } = self;
        let here: FastMap<_, _> = cluster.nodes_of(group.service).collect();
        let nodes: Vec<_> = eligible
            .nodes()
            .iter()
            .copied()
            .filter(|at| {
                let here = here.get(at).copied().unwrap_or(0);
                cluster.node(*at).is_some_and(|state| {
                    group.requirements.refusal_by_others(state, here).is_none()
                })
            })
            .collect();
        let sorter = Sorter {
            cluster,
            group,
            here: &here,
            faulty,
        };
        self.pick = Some(match group.strategy {
            Strategy::Random => Candidates::Bag(nodes),
            Strategy::Spread => sorter.tree(&nodes, &group.preferences),
            Strategy::Binpack => sorter.heap(&nodes),
        });
    }

    /// Why the nodes cannot run another task of this group.
    pub fn refusals(&self) -> Refusals {
        let mut refusals = Refusals::of(&self.group.requirements);
        for (at, state) in self.cluster.nodes() {
            let here = self.cluster.tasks_of(self.group.service, at);
            if let Some(refusal) = self.group.requirements.refusal(state, here) {
                refusals.add(refusal);
            }
        }
        refusals
    }
}

impl Drop for Placement<'_> {
    fn drop(&mut self) {
        self.put_back();
    }
}

#[cfg(test)]
mod tests;
