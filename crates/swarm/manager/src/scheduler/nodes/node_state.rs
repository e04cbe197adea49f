//! A node and its free resources.

use std::collections::BTreeMap;
use std::sync::Arc;

use skep_objects::swarmkit::generic_resource::Resource;
use skep_objects::swarmkit::{GenericResource, Node};

use crate::scheduler::blocked_groups::Need;
use crate::scheduler::filter::{Demand, HostPort};
use crate::scheduler::generic::GenericPool;

/// A node and its free resources.
#[derive(Debug, Clone)]
pub struct NodeState {
    /// The stored node.
    pub node: Arc<Node>,
    /// Free CPU, in 10⁻⁹.
    pub nano_cpus: i64,
    /// Free memory, in bytes.
    pub memory_bytes: i64,
    /// Free generic resources.
    pub generic: GenericPool,
    /// Used host ports, with the number of tasks that use each.
    pub host_ports: BTreeMap<HostPort, u32>,
    /// The number of active tasks.
    pub active_tasks: u32,
}

impl NodeState {
    pub(super) fn new(node: Arc<Node>) -> Self {
        let resources = node.description.as_ref().and_then(|d| d.resources.as_ref());
        Self {
            nano_cpus: resources.map_or(0, |resources| resources.nano_cpus),
            memory_bytes: resources.map_or(0, |resources| resources.memory_bytes),
            generic: resources.map_or_else(GenericPool::default, |resources| {
                GenericPool::of(&resources.generic)
            }),
            host_ports: BTreeMap::new(),
            active_tasks: 0,
            node,
        }
    }

    /// How much of the node is reserved, from 0 (nothing) to 2 000 000 (all CPU and memory).
    #[must_use]
    pub fn fullness(&self) -> u64 {
        let resources = self
            .node
            .description
            .as_ref()
            .and_then(|d| d.resources.as_ref());
        let part = |left: i64, all: i64| match all {
            1.. => {
                u64::try_from((i128::from(all) - i128::from(left)) * 1_000_000 / i128::from(all))
                    .unwrap_or(0)
            }
            _ => 0,
        };
        resources.map_or(0, |all| {
            part(self.nano_cpus, all.nano_cpus) + part(self.memory_bytes, all.memory_bytes)
        })
    }

    /// Takes a task's resources. Returns the generic resources that the node had.
    pub(super) fn take(
        &mut self,
        demand: &Demand,
        assigned: &[GenericResource],
    ) -> Vec<GenericResource> {
        self.nano_cpus -= demand.nano_cpus;
        self.memory_bytes -= demand.memory_bytes;
        for port in &demand.host_ports {
            *self.host_ports.entry(*port).or_default() += 1;
        }
        self.generic.take(assigned)
    }

    /// Returns a task's resources to the node. Reports each amount before and after.
    pub(super) fn release(
        &mut self,
        demand: &Demand,
        taken: &[GenericResource],
        mut gained: impl FnMut(Need, i64, i64),
    ) {
        let before = (self.nano_cpus, self.memory_bytes);
        self.nano_cpus += demand.nano_cpus;
        self.memory_bytes += demand.memory_bytes;
        gained(Need::Cpu, before.0, self.nano_cpus);
        gained(Need::Memory, before.1, self.memory_bytes);
        let left = |pool: &GenericPool| -> Vec<i64> {
            let kinds = demand.generic.iter();
            kinds.map(|wanted| pool.left(&wanted.kind)).collect()
        };
        let before = left(&self.generic);
        self.generic.give_back(taken);
        let now = left(&self.generic);
        for ((wanted, before), now) in demand.generic.iter().zip(before).zip(now) {
            gained(Need::Generic(wanted.kind.clone()), before, now);
        }
        for resource in taken {
            if let Some(Resource::NamedResourceSpec(named)) = &resource.resource {
                gained(Need::Named(named.kind.clone(), named.value.clone()), 0, 1);
            }
        }
        for port in &demand.host_ports {
            if let Some(holders) = self.host_ports.get_mut(port) {
                *holders -= 1;
                if *holders == 0 {
                    self.host_ports.remove(port);
                    gained(Need::Port(*port), 0, 1);
                }
            }
        }
    }
}
