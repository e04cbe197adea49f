//! Draining tasks: for each task, the nodes that may still send it traffic. A pure state machine.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use tokio::time::Instant;

/// How long a task waits for nodes that do not acknowledge.
pub const DRAIN_LIMIT: Duration = Duration::from_secs(2);
/// How long nodes may need to notice that the previous leader hangs, and to find this one.
pub const FAILOVER_LIMIT: Duration = Duration::from_secs(8);

/// Stands for the first message of the next stream, which a node without a stream has to
/// acknowledge.
pub(super) const NEXT_STREAM: u64 = u64::MAX;

/// A task that is to stop.
#[derive(Debug)]
struct Drain {
    /// The node it runs on.
    node: String,
    /// Nodes that have not acknowledged, with the number of the message that tells them.
    waits: BTreeMap<String, u64>,
}

#[derive(Debug, Default)]
pub(super) struct Drains {
    waiting: BTreeMap<String, Drain>,
    /// The same by node and message, so that an acknowledgement costs only the entries that it
    /// removes.
    by_node: BTreeMap<String, BTreeSet<(u64, String)>>,
    /// Drained tasks that have not stopped yet, with their nodes.
    drained: BTreeMap<String, String>,
    limits: VecDeque<(Instant, String)>,
    /// No task reaches its limit before this.
    earliest_limit: Option<Instant>,
}

impl Drains {
    /// Extends the limits while nodes still route by the previous leader's tables.
    pub fn await_failover(&mut self, now: Instant) {
        self.earliest_limit = Some(now + FAILOVER_LIMIT);
    }

    /// Whether the task is draining or drained.
    pub fn has(&self, task: &str) -> bool {
        self.waiting.contains_key(task) || self.drained.contains_key(task)
    }

    pub fn is_drained(&self, task: &str) -> bool {
        self.drained.contains_key(task)
    }

    /// Returns the drained tasks of a node.
    pub fn drained_on(&self, node: &str) -> BTreeSet<String> {
        let on_node = self.drained.iter().filter(|(_, on)| *on == node);
        on_node.map(|(task, _)| task.clone()).collect()
    }

    /// Starts to drain a task that these nodes may send to. Returns whether there are none, so that
    /// the task is drained at once.
    pub fn start(
        &mut self,
        task: &str,
        node: &str,
        waits: BTreeMap<String, u64>,
        now: Instant,
    ) -> bool {
        if waits.is_empty() {
            self.drained.insert(task.to_owned(), node.to_owned());
            return true;
        }
        for (waited_for, message) in &waits {
            let of_node = self.by_node.entry(waited_for.clone()).or_default();
            of_node.insert((*message, task.to_owned()));
        }
        let node = node.to_owned();
        self.waiting.insert(task.to_owned(), Drain { node, waits });
        self.limits.push_back((now + DRAIN_LIMIT, task.to_owned()));
        false
    }

    /// Removes a task, because it has stopped or keeps running.
    pub fn forget(&mut self, task: &str) {
        self.drained.remove(task);
        self.end(task);
    }

    /// Makes all tasks wait for the first message of the node's new stream, since that message has
    /// everything.
    pub fn renew(&mut self, node: &str) {
        let Some(waits) = self.by_node.remove(node) else {
            return;
        };
        for (_, task) in waits {
            if let Some(drain) = self.waiting.get_mut(&task) {
                drain.waits.insert(node.to_owned(), 1);
                let of_node = self.by_node.entry(node.to_owned()).or_default();
                of_node.insert((1, task));
            }
        }
    }

    /// Records that a node has applied all messages up to this one. Returns the tasks that are
    /// drained by that.
    pub fn acknowledge(&mut self, node: &str, message: u64) -> Vec<String> {
        let Some(waits) = self.by_node.get_mut(node) else {
            return Vec::new();
        };
        let later = waits.split_off(&(message + 1, String::new()));
        let settled = std::mem::replace(waits, later);
        if waits.is_empty() {
            self.by_node.remove(node);
        }
        let tasks = settled.into_iter().map(|(_, task)| task);
        tasks.filter(|task| self.settle(task, node)).collect()
    }

    /// Stops waiting for a node. Returns the tasks that are drained by that.
    pub fn give_up(&mut self, node: &str) -> Vec<String> {
        let waits = self.by_node.remove(node).unwrap_or_default();
        let tasks = waits.into_iter().map(|(_, task)| task);
        tasks.filter(|task| self.settle(task, node)).collect()
    }

    fn settle(&mut self, task: &str, node: &str) -> bool {
        let Some(drain) = self.waiting.get_mut(task) else {
            return false;
        };
        drain.waits.remove(node);
        drain.waits.is_empty()
    }

    /// When to call [`Drains::expired`].
    pub fn next_limit(&self) -> Option<Instant> {
        self.limits
            .front()
            .and_then(|(at, _)| self.earliest_limit.max(Some(*at)))
    }

    /// Returns the tasks that have reached their limit.
    pub fn expired(&mut self, now: Instant) -> Vec<String> {
        let mut tasks = Vec::new();
        while self.next_limit().is_some_and(|at| at <= now) {
            tasks.extend(self.limits.pop_front().map(|(_, task)| task));
        }
        tasks
    }

    /// Marks a task as drained. Returns its node, unless the task was drained before.
    pub fn finish(&mut self, task: &str) -> Option<String> {
        let node = self.end(task)?;
        self.drained.insert(task.to_owned(), node.clone());
        Some(node)
    }

    fn end(&mut self, task: &str) -> Option<String> {
        let drain = self.waiting.remove(task)?;
        for (node, message) in drain.waits {
            if let Some(of_node) = self.by_node.get_mut(&node) {
                of_node.remove(&(message, task.to_owned()));
                if of_node.is_empty() {
                    self.by_node.remove(&node);
                }
            }
        }
        Some(drain.node)
    }
}
