//! Leadership transfer. The leader accepts nothing new, waits until its successor has everything, and asks it
//! to campaign at once. The others vote although they hear a leader.

use skep_objects::raftpb::{Message, MessageType};

use super::Consensus;
use super::election::Campaign;

impl Consensus {
    /// On the leader: starts a leadership transfer. If it takes longer than an election timeout, this member stays leader.
    pub(super) fn hand_over(&mut self, successor: u64) {
        let is_able = successor != self.id && self.members.is_voter(successor);
        if !self.leads() || !is_able || self.successor == Some(successor) {
            return;
        }
        self.successor = Some(successor);
        self.elapsed = 0;
        if !self.hand_over_if_ready(successor) {
            self.send_entries_to(successor, true);
        }
    }

    /// Asks the successor to campaign if this is the one and it has all entries. Returns whether it did.
    pub(super) fn hand_over_if_ready(&mut self, member: u64) -> bool {
        let matched = self.members.get(member).map(|peer| peer.progress.matched);
        let is_ready = self.successor == Some(member) && matched == Some(self.log.last());
        if is_ready {
            let body = Message::default();
            self.outgoing
                .push(MessageType::TimeoutNow, member, self.term, body);
        }
        is_ready
    }

    /// The leader asks this member to lead.
    pub(super) fn take_over(&mut self) {
        self.stand(Campaign::Handover);
    }
}
