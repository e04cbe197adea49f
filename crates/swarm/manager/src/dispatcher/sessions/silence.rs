//! Applies the result of probing the host of a silent node.

use tokio::time::Instant;

use super::{Sessions, State, Timing};

impl Sessions {
    /// When the node last called, and the timing that applies. None if this is not its session.
    pub fn last_call(&self, node: &str, session: &str) -> Option<(Instant, Timing)> {
        self.find(node, session).ok()?;
        self.nodes
            .get(node)
            .map(|entry| (entry.called, self.timing))
    }

    pub fn set_forwarded(&mut self, node: &str, is_forwarded: bool) {
        if let Some(entry) = self.nodes.get_mut(node) {
            entry.is_forwarded = is_forwarded;
        }
    }

    /// Records that the node's host answers when it is asked. From now on its daemon may be silent
    /// for as long as one that restarts, since the host's own silence will tell when it is gone.
    pub fn host_answers(&mut self, node: &str, session: &str) {
        if self.find(node, session).is_err() {
            return;
        }
        if let Some(entry) = self.nodes.get_mut(node) {
            entry.host_answers = true;
            entry.deadline = entry
                .deadline
                .max(entry.called + entry.max_silence(&self.timing));
        }
    }

    /// Records that a node's host has not answered a new leader, which has a quorum and so is not cut off itself.
    /// The node is down unless it has registered meanwhile.
    pub fn inherited_host_is_absent(&mut self, node: &str) {
        if let Some(entry) = self.nodes.get_mut(node)
            && entry.session.is_none()
            && entry.state == State::Up
        {
            entry.go_down();
            self.absent.push(node.into());
        }
    }

    /// Records that the node's host did not answer since it was asked. The node is down unless it has
    /// called meanwhile.
    pub fn host_is_absent(&mut self, node: &str, session: &str, asked: Instant, now: Instant) {
        if self.find(node, session).is_err() {
            return;
        }
        if let Some(entry) = self.nodes.get_mut(node)
            && entry.called <= asked
        {
            entry.deadline = entry.deadline.min(now);
            self.queue_deadline(node);
        }
    }
}
