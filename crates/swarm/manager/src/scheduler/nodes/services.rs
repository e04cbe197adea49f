//! The services of the cluster: how many tasks each has on a node, and where they failed.

use std::collections::{HashMap, VecDeque};

use super::{Cluster, MAX_EASED, NodeIndex, ServiceIndex};
use crate::clock::MonotonicTime;
use crate::scheduler::blocked_groups::{Gain, Need};
use crate::scheduler::hash::FastMap;

const FAILURE_MEMORY: std::time::Duration = std::time::Duration::from_secs(5 * 60);

/// With this many failures of a service, a node is the last choice for it.
const FAULTY_AFTER: usize = 5;

#[derive(Debug, Default)]
pub(super) struct ServiceLoad {
    pub(super) per_node: FastMap<NodeIndex, u32>,
    /// Times at which tasks of a spec version failed on a node.
    pub(super) failures: HashMap<(u64, NodeIndex), VecDeque<MonotonicTime>>,
    /// The id of a service that was removed and still has tasks.
    gone: Option<Box<str>>,
}

impl Cluster {
    /// Counts a task that is active on a node, or one that is no longer.
    pub(super) fn count(&mut self, service: ServiceIndex, node: NodeIndex, more: bool) {
        let mut emptied = false;
        let per_node = &mut self.loads[service as usize].per_node;
        let here = per_node.entry(node).or_default();
        let state = self.nodes[node as usize].as_mut();
        if more {
            *here += 1;
            state.into_iter().for_each(|state| state.active_tasks += 1);
        } else {
            let before = -i64::from(*here);
            self.gains.push(Gain {
                node,
                need: Need::Replicas(service),
                before,
                now: before + 1,
            });
            *here = here.saturating_sub(1);
            if *here == 0 {
                per_node.remove(&node);
                emptied = per_node.is_empty();
            }
            state.into_iter().for_each(|state| {
                state.active_tasks = state.active_tasks.saturating_sub(1);
            });
            self.eased.push(node);
            if self.eased.len() > MAX_EASED {
                self.begin_generation();
            }
        }
        if emptied {
            self.free_service(service);
        }
    }

    /// The number of nodes with active tasks of a service.
    #[must_use]
    pub fn node_count_of(&self, service: ServiceIndex) -> usize {
        self.loads[service as usize].per_node.len()
    }

    /// The service's index. A new service gets one.
    pub fn service_index(&mut self, id: &str) -> ServiceIndex {
        if let Some(&at) = self.services.get(id) {
            return at;
        }
        let at = self.vacant_services.pop().unwrap_or_else(|| {
            self.loads.push(ServiceLoad::default());
            u32::try_from(self.loads.len() - 1).expect("fewer than 2^32 services")
        });
        self.services.insert(id.to_owned(), at);
        at
    }

    /// Removes a service. If it still has tasks, it stays until the last one ends.
    pub fn forget_service(&mut self, id: &str) {
        let Some(&at) = self.services.get(id) else {
            return;
        };
        let load = &mut self.loads[at as usize];
        load.failures.clear();
        load.gone = Some(id.into());
        self.free_service(at);
    }

    /// Removes all services for which `is_there` is false.
    pub fn retain_services(&mut self, is_there: impl Fn(&str) -> bool) {
        let ids = self.services.keys().filter(|id| !is_there(id));
        for id in ids.cloned().collect::<Vec<_>>() {
            self.forget_service(&id);
        }
    }

    /// Releases the index of a removed service without tasks.
    pub(super) fn free_service(&mut self, at: ServiceIndex) {
        let load = &mut self.loads[at as usize];
        if load.per_node.is_empty()
            && let Some(id) = load.gone.take()
        {
            self.services.remove(&*id);
            self.vacant_services.push(at);
        }
    }

    /// The number of service indices, including free ones.
    #[cfg(test)]
    pub(super) fn service_count(&self) -> usize {
        self.services.len()
    }

    /// The number of a service's active tasks on a node.
    #[must_use]
    pub fn tasks_of(&self, service: ServiceIndex, node: NodeIndex) -> u32 {
        self.loads[service as usize]
            .per_node
            .get(&node)
            .copied()
            .unwrap_or(0)
    }

    /// The nodes with active tasks of a service.
    pub fn nodes_of(&self, service: ServiceIndex) -> impl Iterator<Item = (NodeIndex, u32)> {
        self.loads[service as usize]
            .per_node
            .iter()
            .map(|(node, count)| (*node, *count))
    }

    /// Records that a task of this service and spec version failed on the node.
    pub fn note_failure(&mut self, service: &str, version: u64, node: &str, now: MonotonicTime) {
        let Some(node) = self.node_index(node) else {
            return;
        };
        let service = self.service_index(service);
        let failures = &mut self.loads[service as usize].failures;
        let times = failures.entry((version, node)).or_default();
        times.push_back(now);
        while times.len() > 64 || times.front().is_some_and(|at| *at + FAILURE_MEMORY < now) {
            times.pop_front();
        }
    }

    /// Records a failure that makes the node the last choice at once.
    pub fn mark_faulty(&mut self, service: &str, version: u64, node: &str, now: MonotonicTime) {
        for _ in 0..FAULTY_AFTER {
            self.note_failure(service, version, node, now);
        }
    }

    /// Nodes where the service's spec version failed often lately, with the number of failures.
    pub fn faulty_nodes(
        &mut self,
        service: ServiceIndex,
        version: u64,
        now: MonotonicTime,
    ) -> HashMap<NodeIndex, u32> {
        let failures = &mut self.loads[service as usize].failures;
        if failures.is_empty() {
            return HashMap::new();
        }
        failures.retain(|_, times| {
            while times.front().is_some_and(|at| *at + FAILURE_MEMORY < now) {
                times.pop_front();
            }
            !times.is_empty()
        });
        failures
            .iter()
            .filter(|((of, _), times)| *of == version && times.len() >= FAULTY_AFTER)
            .map(|((_, node), times)| (*node, u32::try_from(times.len()).unwrap_or(u32::MAX)))
            .collect()
    }
}
