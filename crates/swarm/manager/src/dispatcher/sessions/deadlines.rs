//! Finds the nodes that have been silent for too long.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::warn;

use super::Sessions;
use super::entry::{Entry, State};

/// If a check of the deadlines comes later than planned by this much, the manager itself was held
/// up.
pub(super) const STALL: Duration = Duration::from_millis(400);

impl Sessions {
    /// When to call [`Sessions::expire`].
    pub fn next_deadline(&self) -> Option<Instant> {
        self.queue.peek().map(|Reverse((deadline, _))| *deadline)
    }

    /// Returns the nodes that are down from now on. `planned` is when the caller meant to call. If
    /// it is late, this manager was held up and heartbeats wait unread in its sockets, so all nodes
    /// get a new grace period.
    pub fn expire(&mut self, planned: Instant, now: Instant) -> Vec<Arc<str>> {
        if now > planned + STALL {
            for entry in self
                .nodes
                .values_mut()
                .filter(|entry| entry.state == State::Up)
            {
                entry.deadline = entry.deadline.max(now + self.timing.grace);
            }
        }
        let mut expired = std::mem::take(&mut self.absent);
        let mut has_counted = false;
        while let Some(Reverse((queued, _))) = self.queue.peek()
            && *queued <= now
        {
            let Some(Reverse((queued, node))) = self.queue.pop() else {
                break;
            };
            let is_due = |entry: &Entry| entry.deadline.max(entry.excused_until) <= now;
            if !has_counted && node != self.own && self.nodes.get(&node).is_some_and(is_due) {
                has_counted = true;
                self.excuse_silent_majority(now);
            }
            let Some(entry) = self.nodes.get_mut(&node) else {
                continue;
            };
            if entry.queued != Some(queued) {
                continue;
            }
            entry.queued = None;
            entry.deadline = entry.deadline.max(entry.excused_until);
            if let Some(until) = self
                .inherited
                .awaited_until(&node, entry.called, &self.timing)
            {
                entry.deadline = entry.deadline.max(until);
            }
            if entry.deadline <= now && node == self.own {
                entry.deadline = now + self.timing.grace;
            } else if entry.deadline <= now && entry.state == State::Up {
                entry.go_down();
                expired.push(node.clone());
            }
            self.queue_deadline(&node);
        }
        expired
    }

    /// Gives a node whose silence is expected another grace period.
    pub fn excuse(&mut self, node: &str, now: Instant) {
        if let Some(entry) = self.nodes.get_mut(node) {
            entry.excused_until = entry.excused_until.max(now + self.timing.grace);
        }
        // A node that has never had a session has no deadline in the queue yet.
        self.queue_deadline(node);
    }

    /// Moves queued deadlines up to `until` that heartbeats have postponed, so that they cause no check of their own.
    pub fn requeue_postponed(&mut self, until: Instant) {
        while let Some(Reverse((queued, node))) = self.queue.peek().cloned()
            && queued <= until
            && let Some(entry) = self.nodes.get_mut(&node)
            && entry.queued == Some(queued)
            && entry.deadline > queued
        {
            entry.queued = None;
            self.queue.pop();
            self.queue_deadline(&node);
        }
    }

    /// If most nodes of the swarm are silent, the fault is probably at this manager or its
    /// switch. They get as long as after a change of leader. Their next call does not end that time, because their
    /// sessions may have broken.
    fn excuse_silent_majority(&mut self, now: Instant) {
        let timing = self.timing;
        let others = self.nodes.iter_mut();
        let others = others.filter(|(node, entry)| **node != self.own && entry.state == State::Up);
        let (silent, heard): (Vec<_>, Vec<_>) = others
            .map(|(_, entry)| entry)
            .partition(|entry| entry.is_silent(&timing, now));
        // A heartbeat period that a user has set applies exactly.
        if timing.probe.is_none() || silent.len() <= heard.len() + 1 {
            return;
        }
        if silent
            .iter()
            .all(|entry| entry.called + timing.unknown > now && entry.excused_until <= now)
        {
            warn!(
                nodes = silent.len(),
                "most nodes are silent at once, so this manager may be cut off; they keep their tasks for now"
            );
        }
        for entry in silent {
            entry.excused_until = entry.excused_until.max(entry.called + timing.unknown);
        }
    }

    /// Queues the node's deadline, unless the queue already has an earlier entry.
    pub(super) fn queue_deadline(&mut self, node: &str) {
        let Some((node, entry)) = self.nodes.get_key_value(node) else {
            return;
        };
        let (node, deadline) = (node.clone(), entry.deadline);
        if entry.state == State::Down || entry.queued.is_some_and(|queued| queued <= deadline) {
            return;
        }
        if let Some(entry) = self.nodes.get_mut(&node) {
            entry.queued = Some(deadline);
            self.queue.push(Reverse((deadline, node)));
        }
    }
}
