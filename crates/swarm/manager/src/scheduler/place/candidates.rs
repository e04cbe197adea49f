//! The eligible nodes in the order in which they get tasks.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap};

use rand::RngExt;
use rand::rngs::StdRng;
use skep_objects::Strategy;

use super::Group;
use crate::scheduler::constraint::spread_value;
use crate::scheduler::hash::FastMap;
use crate::scheduler::nodes::{Cluster, NodeIndex};

/// Lower is better: failures, then tasks of the service or free room, then all tasks or their
/// complement.
type NodeScore = (u32, u64, u64);

/// Nodes to choose from, best first.
#[derive(Debug)]
pub(super) enum Candidates {
    Heap(BinaryHeap<Reverse<(NodeScore, NodeIndex)>>),
    Bag(Vec<NodeIndex>),
    /// Branches by the number of the service's tasks. Each preference is a level of the tree.
    Tree(BinaryHeap<Reverse<(u64, usize)>>, Vec<Candidates>),
}

/// The nodes of a branch, and the number of the service's tasks on each.
type Branch = (Vec<NodeIndex>, Vec<(NodeIndex, u32)>);

pub(super) fn score(
    cluster: &Cluster,
    group: &Group,
    node: NodeIndex,
    here: u32,
    faulty: u32,
) -> NodeScore {
    let state = cluster.node(node);
    let tasks = u64::from(state.map_or(0, |state| state.active_tasks));
    match group.strategy {
        Strategy::Spread | Strategy::Random => (faulty, u64::from(here), tasks),
        Strategy::Binpack => (
            faulty,
            u64::MAX - state.map_or(0, crate::scheduler::nodes::NodeState::fullness),
            u64::MAX - tasks,
        ),
    }
}

pub(super) struct Sorter<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) group: &'a Group,
    pub(super) here: &'a FastMap<NodeIndex, u32>,
    pub(super) faulty: &'a HashMap<NodeIndex, u32>,
}

impl Sorter<'_> {
    pub(super) fn heap(&self, nodes: &[NodeIndex]) -> Candidates {
        let weighed = nodes.iter().map(|at| {
            let here = self.here.get(at).copied().unwrap_or(0);
            let faulty = self.faulty.get(at).copied().unwrap_or(0);
            Reverse((score(self.cluster, self.group, *at, here, faulty), *at))
        });
        Candidates::Heap(weighed.collect::<Vec<_>>().into())
    }

    pub(super) fn tree(&self, nodes: &[NodeIndex], preferences: &[String]) -> Candidates {
        let here: Vec<_> = self.here.iter().map(|(at, count)| (*at, *count)).collect();
        self.branch(nodes, &here, preferences)
    }

    /// Builds a level of the tree from `nodes`. `here` has the service's tasks in this branch,
    /// including those on full nodes, since they count for the branch.
    fn branch(
        &self,
        nodes: &[NodeIndex],
        here: &[(NodeIndex, u32)],
        preferences: &[String],
    ) -> Candidates {
        let Some((descriptor, deeper)) = preferences.split_first() else {
            return self.heap(nodes);
        };
        let value_of = |at: &NodeIndex| {
            self.cluster
                .node(*at)
                .and_then(|state| spread_value(descriptor, &state.node))
        };
        let mut parts: BTreeMap<&str, Branch> = BTreeMap::new();
        for at in nodes {
            match value_of(at) {
                Some(value) => parts.entry(value).or_default().0.push(*at),
                // The preference names no label, so it is ignored.
                None => return self.branch(nodes, here, deeper),
            }
        }
        for (at, count) in here {
            if let Some((_, tasks)) = value_of(at).and_then(|value| parts.get_mut(value)) {
                tasks.push((*at, *count));
            }
        }
        let total =
            |tasks: &[(NodeIndex, u32)]| tasks.iter().map(|(_, count)| u64::from(*count)).sum();
        let order = parts
            .values()
            .enumerate()
            .map(|(at, (_, tasks))| Reverse((total(tasks), at)))
            .collect();
        let branches = parts
            .values()
            .map(|(nodes, tasks)| self.branch(nodes, tasks, deeper))
            .collect();
        Candidates::Tree(order, branches)
    }
}

impl Candidates {
    /// Passes the best node to `use_node`, which returns its new score, or none if the node is
    /// full. Returns false if no node is left.
    pub(super) fn next(
        &mut self,
        rng: &mut StdRng,
        use_node: &mut dyn FnMut(NodeIndex) -> Option<NodeScore>,
    ) -> bool {
        match self {
            Self::Heap(heap) => {
                let Some(mut best) = heap.peek_mut() else {
                    return false;
                };
                let node = best.0.1;
                match use_node(node) {
                    Some(score) => best.0.0 = score,
                    None => drop(std::collections::binary_heap::PeekMut::pop(best)),
                }
                true
            }
            Self::Bag(nodes) => {
                if nodes.is_empty() {
                    return false;
                }
                let at = rng.random_range(0..nodes.len());
                if use_node(nodes[at]).is_none() {
                    nodes.swap_remove(at);
                }
                true
            }
            Self::Tree(order, branches) => {
                while let Some(mut best) = order.peek_mut() {
                    if branches[best.0.1].next(rng, use_node) {
                        best.0.0 += 1;
                        return true;
                    }
                    std::collections::binary_heap::PeekMut::pop(best);
                }
                false
            }
        }
    }
}
