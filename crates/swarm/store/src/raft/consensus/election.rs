//! Elections: when a member campaigns, whom it votes for, and when it has won.
//!
//! A candidate needs the votes of a majority, and a member votes once a term, for a candidate whose log is not behind
//! its own. So a leader has every committed entry. With pre-vote a member first asks whether it would win, and only
//! then begins a term: one that was cut off does not depose a working leader when it returns.

use skep_objects::raftpb::{Entry, EntryType, Message, MessageType};

use super::Consensus;
use crate::raft::core::Role;

/// Marks vote requests of the target of a leadership transfer. They are not refused because a leader exists.
pub(super) const HANDOVER: &[u8] = b"CampaignTransfer";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Campaign {
    /// The election timeout has expired.
    Usual,
    /// The leader is handing over leadership to this member.
    Handover,
}

impl Consensus {
    /// A tick of a member that does not lead.
    pub(super) fn wait_for_leader(&mut self) {
        self.elapsed += 1;
        let is_due = self.stands_early() || self.elapsed >= self.timeout;
        if is_due && self.members.is_voter(self.id) {
            self.elapsed = 0;
            self.stand(Campaign::Usual);
        }
    }

    /// Starts an election, if this member may be elected.
    pub(super) fn stand(&mut self, campaign: Campaign) {
        // With a committed change of the members still to apply, it would count the wrong votes.
        if self.leads() || !self.members.is_voter(self.id) || self.log.has_unapplied_change() {
            return;
        }
        if self.config.pre_vote && campaign == Campaign::Usual {
            self.become_role(Role::PreCandidate, self.term, None);
            self.ask_for_votes(MessageType::PreVote, self.term + 1, campaign);
        } else {
            self.ask_for_real_votes(campaign);
        }
    }

    fn ask_for_real_votes(&mut self, campaign: Campaign) {
        self.become_role(Role::Candidate, self.term + 1, None);
        self.vote = Some(self.id);
        self.ask_for_votes(MessageType::Vote, self.term, campaign);
    }

    fn ask_for_votes(&mut self, kind: MessageType, term: u64, campaign: Campaign) {
        let own = self.id;
        let is_handover = campaign == Campaign::Handover;
        for (id, peer) in self.members.all_mut() {
            peer.vote = (id == own).then_some(true);
            if id == own || !peer.is_voter {
                continue;
            }
            let body = Message {
                index: Some(self.log.last()),
                log_term: Some(self.log.last_term()),
                context: is_handover.then(|| HANDOVER.to_vec()),
                ..Message::default()
            };
            self.outgoing.push(kind, id, term, body);
        }
        self.count_votes();
    }

    /// Answers a request for a vote in this member's term, or for a pre-vote in a later one.
    pub(super) fn answer_candidate(&mut self, message: &Message) {
        let candidate = message.from();
        let is_pre_vote = message.r#type() == MessageType::PreVote;
        let is_free = match self.vote {
            Some(vote) => vote == candidate,
            None => self.leader.is_none(),
        };
        // A pre-vote is not binding.
        let may_vote = is_free || (is_pre_vote && message.term() > self.term);
        let grants = may_vote && self.log.is_covered_by(message.index(), message.log_term());
        let kind = match is_pre_vote {
            true => MessageType::PreVoteResp,
            false => MessageType::VoteResp,
        };
        if !grants {
            self.refuse_vote(kind, candidate);
            return;
        }
        let granted = Message::default();
        self.outgoing.push(kind, candidate, message.term(), granted);
        if !is_pre_vote {
            self.vote = Some(candidate);
            self.elapsed = 0;
        }
    }

    /// Refuses a vote, and tells this member's term and where its log ends.
    pub(super) fn refuse_vote(&mut self, kind: MessageType, candidate: u64) {
        let refusal = Message {
            reject: Some(true),
            index: Some(self.log.last()),
            log_term: Some(self.log.last_term()),
            ..Message::default()
        };
        self.outgoing.push(kind, candidate, self.term, refusal);
    }

    /// Adopts the later term of a member that refused its vote. If the term was the only reason, this member
    /// campaigns again at the next tick. The other may never win, and not ask this one because it does not
    /// know that this one votes: after a whole timeout it would be a term ahead again.
    pub(super) fn take_later_refusal(&mut self, refusal: &Message) {
        let own = (self.log.last_term(), self.log.last());
        // A dockerd does not tell where its log ends, and may have more.
        let is_behind = refusal.index() == 0 || own < (refusal.log_term(), refusal.index());
        let was_fit = self.role == Role::Candidate && !is_behind;
        self.become_follower(refusal.term(), None);
        if was_fit {
            self.elapsed = self.timeout;
        }
    }

    /// Counts a vote, or a pre-vote.
    pub(super) fn take_vote(&mut self, message: &Message) {
        let awaited = match self.role {
            Role::PreCandidate => MessageType::PreVoteResp,
            Role::Candidate => MessageType::VoteResp,
            Role::Follower | Role::Leader => return,
        };
        // A pre-vote is for the next term. One that was given in an earlier term says nothing.
        let is_old = awaited == MessageType::PreVoteResp
            && !message.reject()
            && message.term() != self.term + 1;
        if message.r#type() != awaited || is_old {
            return;
        }
        if let Some(peer) = self.members.get_mut(message.from()) {
            peer.vote.get_or_insert(!message.reject());
        }
        self.count_votes();
    }

    fn count_votes(&mut self) {
        let has_won = self.members.most(|_, peer| peer.vote == Some(true));
        if has_won && self.role == Role::PreCandidate {
            self.ask_for_real_votes(Campaign::Usual);
        } else if has_won {
            self.become_leader();
        } else if !self.members.most(|_, peer| peer.vote != Some(false)) {
            self.become_follower(self.term, None);
        }
    }

    /// Begins to lead with an empty entry. Entries of earlier terms are committed together with it, never for
    /// themselves: a majority may have one, and a later leader still replace it.
    fn become_leader(&mut self) {
        self.become_role(Role::Leader, self.term, Some(self.id));
        self.since_heartbeat = 0;
        self.change_until = self.log.last();
        self.previous_term = self.log.last_term();
        self.forget_progress();
        self.append(EntryType::Normal, None);
        self.send_entries(true);
    }

    /// Appends an entry of this term.
    pub(super) fn append(&mut self, kind: EntryType, data: Option<bytes::Bytes>) {
        self.since_append = 0;
        self.log.push(Entry {
            r#type: Some(kind as i32),
            term: Some(self.term),
            index: Some(self.log.last() + 1),
            data,
        });
    }
}
