//! Groups of tasks that no node can run, indexed by what the nodes lack.
//!
//! A task that ends releases CPU, memory, generic resources and ports on one node, and room for
//! another task of its service. Each release raises one amount from an old to a new value. Only
//! groups whose need lies between the two values can fit now, so only they are tried again. A
//! change of a node's labels, availability or platform wakes all groups, since their explanations
//! change.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::GroupKey;
use super::filter::{HostPort, Requirements};
use super::nodes::{NodeIndex, ServiceIndex};

/// A limited resource of a node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// CPU, in 10⁻⁹.
    Cpu,
    /// Memory, in bytes.
    Memory,
    /// The number of generic resources of a kind.
    Generic(String),
    /// One generic resource, by its kind and name.
    Named(String, String),
    Port(HostPort),
    /// Room for tasks of a service with `max_replicas`: the number of its tasks on the node,
    /// negated.
    Replicas(ServiceIndex),
}

/// An increase of a resource on a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gain {
    pub node: NodeIndex,
    /// The resource.
    pub need: Need,
    /// The amount before.
    pub before: i64,
    /// The amount now.
    pub now: i64,
}

/// The groups that wait for more resources on some node.
#[derive(Debug, Default)]
pub struct BlockedGroups {
    groups: HashMap<GroupKey, Vec<(Need, i64)>>,
    by_need: BTreeMap<Need, BTreeSet<(i64, GroupKey)>>,
}

/// The amount of each resource that a node needs to run a task with these requirements.
#[must_use]
pub fn needs(requirements: &Requirements, service: ServiceIndex) -> Vec<(Need, i64)> {
    let demand = &requirements.demand;
    let mut needs = Vec::new();
    if demand.nano_cpus > 0 {
        needs.push((Need::Cpu, demand.nano_cpus));
    }
    if demand.memory_bytes > 0 {
        needs.push((Need::Memory, demand.memory_bytes));
    }
    for wanted in &demand.generic {
        needs.push((Need::Generic(wanted.kind.clone()), wanted.count));
        let names = wanted.names.iter().cloned();
        needs.extend(names.map(|name| (Need::Named(wanted.kind.clone(), name), 1)));
    }
    needs.extend(demand.host_ports.iter().map(|port| (Need::Port(*port), 1)));
    if let Ok(most @ 1..) = i64::try_from(requirements.max_replicas) {
        needs.push((Need::Replicas(service), 1 - most));
    }
    needs
}

impl BlockedGroups {
    /// Whether the group is blocked.
    #[must_use]
    pub fn contains(&self, group: &GroupKey) -> bool {
        self.groups.contains_key(group)
    }

    /// Adds a group. An increase of any of its needs wakes it.
    pub fn insert(&mut self, group: GroupKey, needs: Vec<(Need, i64)>) {
        self.remove(&group);
        for (need, amount) in &needs {
            let waiting = self.by_need.entry(need.clone()).or_default();
            waiting.insert((*amount, group.clone()));
        }
        self.groups.insert(group, needs);
    }

    pub fn remove(&mut self, group: &GroupKey) {
        for (need, amount) in self.groups.remove(group).unwrap_or_default() {
            if let Some(waiting) = self.by_need.get_mut(&need) {
                waiting.remove(&(amount, group.clone()));
                if waiting.is_empty() {
                    self.by_need.remove(&need);
                }
            }
        }
    }

    /// Removes and returns the groups that may fit after this increase.
    pub fn wake(&mut self, gain: &Gain) -> Vec<GroupKey> {
        let Some(waiting) = self.by_need.get(&gain.need) else {
            return Vec::new();
        };
        let from = (gain.before.saturating_add(1), GroupKey::default());
        let woken: Vec<GroupKey> = waiting
            .range(from..)
            .take_while(|(amount, _)| *amount <= gain.now)
            .map(|(_, group)| group.clone())
            .collect();
        for group in &woken {
            self.remove(group);
        }
        woken
    }

    /// Removes and returns all groups.
    pub fn wake_all(&mut self) -> impl Iterator<Item = GroupKey> + use<> {
        self.by_need.clear();
        std::mem::take(&mut self.groups).into_keys()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(name: &str) -> GroupKey {
        (name.into(), 1)
    }

    fn gain(need: Need, before: i64, now: i64) -> Gain {
        Gain {
            node: 0,
            need,
            before,
            now,
        }
    }

    #[test]
    fn a_gain_wakes_those_whose_need_it_meets_and_no_others() {
        let mut blocked = BlockedGroups::default();
        blocked.insert(group("small"), vec![(Need::Cpu, 10), (Need::Memory, 5)]);
        blocked.insert(group("middle"), vec![(Need::Cpu, 20)]);
        blocked.insert(group("large"), vec![(Need::Cpu, 30)]);
        blocked.insert(group("port"), vec![(Need::Port((0, 80)), 1)]);
        // The node had 10 before, so CPU was not what "small" lacked there.
        assert_eq!(blocked.wake(&gain(Need::Cpu, 10, 25)), [group("middle")]);
        assert!(!blocked.contains(&group("middle")));
        assert_eq!(blocked.wake(&gain(Need::Memory, 0, 5)), [group("small")]);
        assert_eq!(blocked.wake(&gain(Need::Cpu, 0, 25)), []);
        assert_eq!(
            blocked.wake(&gain(Need::Port((0, 80)), 0, 1)),
            [group("port")]
        );
        assert_eq!(blocked.wake_all().collect::<Vec<_>>(), [group("large")]);
        assert!(blocked.by_need.is_empty());
    }

    #[test]
    fn a_place_is_free_once_there_are_fewer_than_the_most() {
        let requirements = Requirements {
            max_replicas: 2,
            ..Default::default()
        };
        let mut blocked = BlockedGroups::default();
        blocked.insert(group("web"), needs(&requirements, 7));
        assert_eq!(blocked.wake(&gain(Need::Replicas(7), -3, -2)), []);
        assert_eq!(
            blocked.wake(&gain(Need::Replicas(7), -2, -1)),
            [group("web")]
        );
    }
}
