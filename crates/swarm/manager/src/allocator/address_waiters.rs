//! Tasks that wait for an address of a full network.
//!
//! An address that is released can serve one task. So the allocator retries one task, not all of
//! the thousands that may wait.

use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The waiting tasks by network.
#[derive(Debug, Default)]
pub(super) struct AddressWaiters {
    by_network: BTreeMap<String, BTreeSet<String>>,
    networks: HashMap<String, String>,
    /// Tasks that are being retried, with their network.
    retries: HashMap<String, String>,
}

impl AddressWaiters {
    pub(super) fn contains(&self, task: &str) -> bool {
        self.networks.contains_key(task)
    }

    /// Adds a task that waits for an address of this network.
    pub(super) fn insert(&mut self, task: &str, network: &str) {
        self.remove(task);
        let waiting = self.by_network.entry(network.to_owned()).or_default();
        waiting.insert(task.to_owned());
        self.networks.insert(task.to_owned(), network.to_owned());
    }

    pub(super) fn remove(&mut self, task: &str) {
        let Some(network) = self.networks.remove(task) else {
            return;
        };
        if let Some(waiting) = self.by_network.get_mut(&network) {
            waiting.remove(task);
            if waiting.is_empty() {
                self.by_network.remove(&network);
            }
        }
    }

    /// Removes and returns the task that gets the network's next free address.
    pub(super) fn take_next(&mut self, network: &str) -> Option<String> {
        let task = self.by_network.get(network)?.first()?.clone();
        self.remove(&task);
        self.retries.insert(task.clone(), network.to_owned());
        Some(task)
    }

    /// Ends the retry of a task. If the address is still free, returns the next task to retry.
    pub(super) fn finish_retry(&mut self, task: &str, took: bool) -> Option<String> {
        let network = self.retries.remove(task)?;
        // A service or a node may have taken the address first. The task then waits for the same network again.
        let is_gone = took || self.networks.get(task) == Some(&network);
        if is_gone {
            None
        } else {
            self.take_next(&network)
        }
    }

    /// Removes and returns all tasks that wait for a network, because the network itself changed.
    pub(super) fn take_all(&mut self, network: &str) -> BTreeSet<String> {
        let tasks = self.by_network.remove(network).unwrap_or_default();
        for task in &tasks {
            self.networks.remove(task);
        }
        tasks
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_for_one_task_of_its_network() {
        let mut address_waiters = AddressWaiters::default();
        for (task, network) in [("t1", "a"), ("t2", "a"), ("t3", "b")] {
            address_waiters.insert(task, network);
        }
        assert_eq!(address_waiters.take_next("a").as_deref(), Some("t1"));
        assert!(!address_waiters.contains("t1") && address_waiters.contains("t2"));
        assert_eq!(address_waiters.take_next("c"), None);
        assert_eq!(
            address_waiters.finish_retry("t1", false).as_deref(),
            Some("t2")
        );
        assert_eq!(address_waiters.finish_retry("t2", true), None);
        assert_eq!(address_waiters.take_all("b"), ["t3".to_owned()].into());
        assert_eq!(address_waiters.take_next("a"), None);
        assert!(address_waiters.networks.is_empty() && address_waiters.by_network.is_empty());
    }
}
