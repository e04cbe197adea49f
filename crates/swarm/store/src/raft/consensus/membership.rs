//! Changes of the members, one at a time.
//!
//! A change takes effect when its entry is applied. The next one may be proposed after that, so a member that has the
//! next one in its log knows that the one before is committed, and the majorities of any two leaders share a member.

use skep_objects::raftpb::{ConfChange, ConfChangeType};

use super::Consensus;

impl Consensus {
    /// On a leader: whether the last change is over, and an entry of its own term is committed. Before that it
    /// cannot know of a change that another leader had under way.
    pub(super) fn may_change_members(&self) -> bool {
        let is_settled = self.log.term_of(self.log.commit()) == Some(self.term);
        is_settled && !self.has_pending_change()
    }

    /// Whether the log may have a change of the members that is not applied yet.
    pub(super) fn has_pending_change(&self) -> bool {
        self.change_until > self.log.applied()
    }

    /// Applies a committed change.
    pub(super) fn change_members(&mut self, change: &ConfChange) {
        let (id, next) = (change.node_id(), self.log.last());
        match change.r#type() {
            ConfChangeType::AddNode => self.members.add(id, true, next),
            ConfChangeType::AddLearnerNode => self.members.add(id, false, next),
            ConfChangeType::RemoveNode => self.members.remove(id),
            // An address change does not affect raft.
            ConfChangeType::UpdateNode => return,
        }
        if !self.leads() {
            return;
        }
        if self.successor.is_some_and(|id| !self.members.is_voter(id)) {
            self.successor = None;
        }
        // Fewer members may make a majority now. A new one gets its entries at once.
        let has_committed = self.commit();
        self.send_entries(has_committed);
    }
}
