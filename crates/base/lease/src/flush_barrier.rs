//! Decides when the primary of a synchronous volume may acknowledge a flush.
//!
//! A flush waits for every node to which the volume may fail over. So a node becomes the standby only after flushes have begun to
//! wait for it, and they stop waiting only after the managers have cleared it.

use serde::{Deserialize, Serialize};

/// What a flush waits for, besides the primary's own disk. See [`crate::LeaseState::flushing`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Flushing {
    /// No flush is acknowledged.
    #[default]
    Blocked,
    Alone,
    /// The replica on this node.
    With(String),
}

/// The flushes of one mount. It belongs to the process that serves the writes, which outlives the daemon.
#[derive(Debug, Clone, Default)]
pub struct FlushBarrier {
    flushing: Flushing,
    /// The number of the next flush.
    next: u64,
    /// The first flush since `flushing` has changed. Earlier ones may have been acknowledged without the replica.
    first: u64,
    confirmed: Option<u64>,
}

impl FlushBarrier {
    /// Also applies to the flushes that are waiting. A new replica has to confirm a flush that begins after this.
    pub fn set(&mut self, flushing: Flushing) {
        if self.flushing != flushing {
            (self.flushing, self.first, self.confirmed) = (flushing, self.next, None);
        }
    }

    /// Returns the number of a new flush, which covers all writes so far.
    pub fn begin(&mut self) -> u64 {
        self.next += 1;
        self.next - 1
    }

    /// Records that a node's disk has the whole image as of this flush.
    pub fn confirm(&mut self, node: &str, flush: u64) {
        if self.awaited() == Some(node) && (self.first..self.next).contains(&flush) {
            self.confirmed = self.confirmed.max(Some(flush));
        }
    }

    /// The caller also waits for its own disk.
    #[must_use]
    pub fn may_acknowledge(&self, flush: u64) -> bool {
        self.flushing == Flushing::Alone || self.confirmed >= Some(flush)
    }

    /// The node for which flushes wait.
    #[must_use]
    pub fn awaited(&self) -> Option<&str> {
        match &self.flushing {
            Flushing::With(node) => Some(node),
            Flushing::Alone | Flushing::Blocked => None,
        }
    }

    /// The node that has every acknowledged write. No other one may be passed to [`crate::LeaseState::tick`].
    #[must_use]
    pub fn in_sync(&self) -> Option<&str> {
        self.confirmed.and(self.awaited())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_confirmation_does_not_cover_what_was_flushed_alone() {
        let mut barrier = FlushBarrier::default();
        barrier.set(Flushing::With("two".into()));
        let old = barrier.begin();
        assert!(!barrier.may_acknowledge(old));
        barrier.set(Flushing::Alone);
        assert!(barrier.may_acknowledge(old));

        barrier.set(Flushing::With("two".into()));
        let new = barrier.begin();
        for (node, flush) in [("two", old), ("three", new), ("two", new + 1)] {
            barrier.confirm(node, flush);
            assert_eq!(barrier.in_sync(), None);
        }
        barrier.confirm("two", new);
        assert_eq!(barrier.in_sync(), Some("two"));
        assert!(barrier.may_acknowledge(new));
    }
}
