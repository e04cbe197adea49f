//! The interface between raft and the network.

use std::fmt;

use skep_objects::raftpb::Message;

use super::membership::Membership;

/// Sends messages to other members. Messages may be lost, duplicated, delayed and reordered.
///
/// No method may block. Each member has its own queue. If it is full, messages are dropped and
/// reported by [`RaftNode::report_unreachable`](super::RaftNode::report_unreachable). After the
/// last piece of a snapshot, [`RaftNode::report_snapshot`](super::RaftNode::report_snapshot) must
/// report the result. Until then raft sends the member nothing else.
pub trait Transport: Send + Sync + fmt::Debug + 'static {
    /// Sends a message to the member `message.to`.
    fn send(&self, message: Message);

    /// Reports a change of the members. Some may be new, removed, or have another address.
    fn members_changed(&self, membership: &Membership);
}
