//! The state of a raft member.

use std::collections::BTreeMap;

use super::core::Role;

/// Whether a member works.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Health {
    /// The member works.
    Running,
    /// The disk is full. The member answers reads but takes no part in the quorum. It continues
    /// when there is room. The text says what could not be written.
    ReadOnly(String),
    /// The member led, and its disk does not respond. It takes no part in the quorum until the disk
    /// does.
    Hanging,
    /// The member was removed from the cluster. Its raft directory is useless.
    Removed,
    /// The disk has failed, or its content is damaged. The text says what to do.
    Failed(String),
    /// The member was stopped.
    Stopped,
}

/// The state of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftStatus {
    pub raft_id: u64,
    pub role: Role,
    /// Whether it leads and has applied all entries of earlier terms. Then the store accepts
    /// writes, and the leader's loops may run.
    pub is_leading: bool,
    /// The current term.
    pub term: u64,
    /// On the leader: the term of the last entry before its own, and so of the last leader that has written any.
    pub previous_term: u64,
    /// The leader, if it is known.
    pub leader: Option<u64>,
    /// Whether it can do its work.
    pub health: Health,
    /// On the leader: whether a message came from each member within the last election timeout.
    pub active: BTreeMap<u64, bool>,
}

impl RaftStatus {
    /// The term in which this member leads. None before it has applied all entries of earlier
    /// terms.
    pub fn leading_term(&self) -> Option<u64> {
        self.is_leading.then_some(self.term)
    }
}
