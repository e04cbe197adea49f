//! Messages from other members: which are taken, and what their terms mean.

use skep_objects::raftpb::{Entry, Message, MessageType};

use super::Consensus;
use super::election::HANDOVER;
use crate::raft::core::{CoreError, Role};

/// No term and no index gets that high: a million entries a second would take 146,000 years. Higher ones are damage, and
/// would overflow.
const MAX_NUMBER: u64 = 1 << 62;

impl Consensus {
    /// Handles a message. The error says why it is refused.
    pub(super) fn receive(&mut self, message: Message) -> Result<(), CoreError> {
        self.check(&message)?;
        if message.term() < self.term {
            self.answer_older_term(&message);
            return Ok(());
        }
        if message.term() > self.term && !self.accept_later_term(&message) {
            return Ok(());
        }
        match message.r#type() {
            MessageType::App => self.take_entries(message),
            MessageType::Heartbeat => self.take_heartbeat(&message),
            MessageType::Snap => self.take_snapshot(message),
            MessageType::Vote | MessageType::PreVote => {
                self.answer_candidate(&message);
                Ok(())
            }
            MessageType::VoteResp | MessageType::PreVoteResp => {
                self.take_vote(&message);
                Ok(())
            }
            MessageType::AppResp => {
                self.take_append_answer(&message);
                Ok(())
            }
            MessageType::HeartbeatResp => {
                self.take_heartbeat_answer(&message);
                Ok(())
            }
            MessageType::TimeoutNow => {
                self.take_over();
                Ok(())
            }
            other => Err(refused(format!(
                "{} is a local message",
                other.as_str_name()
            ))),
        }
    }

    /// Refuses messages that are invalid in any state.
    fn check(&self, message: &Message) -> Result<(), CoreError> {
        let is_known = self.members.contains(message.from());
        let metadata = message.snapshot.as_ref().and_then(|s| s.metadata.as_ref());
        let (index, term) = metadata.map_or((0, 0), |end| (end.index(), end.term()));
        let numbers = [
            message.term(),
            message.index(),
            message.reject_hint(),
            index,
            term,
        ];
        if numbers.into_iter().any(|number| number > MAX_NUMBER) {
            return Err(refused("a term or an index is out of range".to_owned()));
        }
        if message.from() == self.id {
            return Err(refused("it claims to be from this member".to_owned()));
        }
        match message.r#type() {
            MessageType::App if !is_consecutive(message) => {
                Err(refused("entries are not consecutive".to_owned()))
            }
            MessageType::AppResp
            | MessageType::HeartbeatResp
            | MessageType::VoteResp
            | MessageType::PreVoteResp
                if !is_known =>
            {
                Err(refused("a response from a non-member".to_owned()))
            }
            _ => Ok(()),
        }
    }

    /// A message of a later term ends this one, with two exceptions. Returns whether the message counts.
    fn accept_later_term(&mut self, message: &Message) -> bool {
        let term = message.term();
        match message.r#type() {
            // While the leader is in contact no election is needed: the candidate was partitioned or removed.
            MessageType::Vote | MessageType::PreVote
                if self.hears_leader() && message.context() != HANDOVER =>
            {
                return false;
            }
            // The term of a pre-vote has not begun.
            MessageType::PreVote => {}
            MessageType::PreVoteResp if !message.reject() => {}
            // A member that refuses its vote below keeps its election timer running. Otherwise a member that
            // cannot win could keep the only one that can from campaigning, for ever.
            MessageType::Vote => {
                let waited = if self.role == Role::Follower {
                    self.elapsed
                } else {
                    0
                };
                self.become_follower(term, None);
                self.elapsed = waited;
            }
            MessageType::VoteResp => self.take_later_refusal(message),
            MessageType::App | MessageType::Heartbeat | MessageType::Snap => {
                self.become_follower(term, Some(message.from()));
            }
            _ => self.become_follower(term, None),
        }
        true
    }

    /// Whether there is a leader, as far as this member knows.
    fn hears_leader(&self) -> bool {
        self.leader.is_some() && self.elapsed < self.config.election_ticks
    }

    /// Answers a sender that does not know of this term yet, so that it learns of it.
    fn answer_older_term(&mut self, message: &Message) {
        let from = message.from();
        match message.r#type() {
            // A leader that was replaced.
            MessageType::App | MessageType::Heartbeat => {
                let answer = Message::default();
                self.outgoing
                    .push(MessageType::AppResp, from, self.term, answer);
            }
            MessageType::PreVote => self.refuse_vote(MessageType::PreVoteResp, from),
            // Of two candidates of which only one can win, the other could always be a term ahead. A member
            // that has a leader does not reply: the candidate may be a removed member.
            MessageType::Vote if self.leader.is_none() => {
                self.refuse_vote(MessageType::VoteResp, from);
            }
            _ => {}
        }
    }
}

pub(super) fn refused(why: String) -> CoreError {
    CoreError::Refused(why)
}

/// Whether the entries follow each other, and none is of a later term than the leader.
fn is_consecutive(message: &Message) -> bool {
    let mut before = (message.index(), message.log_term());
    message.entries.iter().all(|entry: &Entry| {
        let follows = entry.index() == before.0 + 1;
        let is_later = (before.1..=message.term()).contains(&entry.term());
        before = (entry.index(), entry.term());
        follows && is_later
    })
}
