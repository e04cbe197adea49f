//! The inputs of a member: ticks, messages, and reports about other members.

use skep_objects::raftpb::{Message, MessageType};

use super::Replica;
use crate::raft::core::{CoreError, Role};
use crate::raft::status::Health;

impl Replica {
    /// Starts an election if this member is the only voter.
    pub(super) fn campaign_if_alone(&mut self) {
        if self.membership.is_only_voter(self.me.raft_id) {
            self.core.campaign();
            self.advance();
        }
    }

    /// Advances the time by a tick.
    #[cfg(feature = "testing")]
    pub(crate) fn tick(&mut self) {
        self.count_tick();
        self.advance();
    }

    /// A tick that leaves waiting writes to the caller, who sends them before it waits for the disk.
    pub(crate) fn count_tick(&mut self) {
        self.ticks += 1;
        if self.is_read_only() {
            self.try_disk();
        } else if self.is_running() {
            self.core.tick();
            self.ask_if_removed();
            self.promote_learners();
            self.watch_leaving();
        }
    }

    /// How many of the next ticks need no wake-up of their own.
    pub(crate) fn deferrable_ticks(&self) -> usize {
        match self.is_running() && self.leaving.is_none() {
            true => self.core.deferrable_ticks(),
            false => 0,
        }
    }

    /// Asks the other members whether this one was removed. A member whose log does not name it never starts
    /// an election, so it would never find out. After a long silence it sends a message that members ignore,
    /// but that they answer if the sender was removed.
    fn ask_if_removed(&mut self) {
        let Some(last) = self.heard.values().max() else {
            return;
        };
        let silence = self.ticks - last;
        let timeout_ticks = 3 * self.config.election_ticks as u64;
        if silence == 0
            || !silence.is_multiple_of(timeout_ticks)
            || self.core.status().role == Role::Leader
        {
            return;
        }
        let term = self.core.status().term;
        for to in self.heard.keys().filter(|id| **id != self.me.raft_id) {
            self.out.messages.push(Message {
                r#type: Some(MessageType::HeartbeatResp.into()),
                to: Some(*to),
                from: Some(self.me.raft_id),
                term: Some(term),
                ..Message::default()
            });
        }
    }

    /// Handles a message. Call [`Replica::advance`] after all available messages.
    pub(crate) fn step(&mut self, message: Message) {
        if !self.is_running() || self.membership.is_removed(message.from()) {
            return;
        }
        self.heard.insert(message.from(), self.ticks);
        if self.leaving.is_some() && message.r#type() == MessageType::AppResp {
            return; // What follows its removal in the log is for the next leader to commit.
        }
        match self.core.step(message) {
            Ok(()) => {}
            Err(error @ CoreError::LogLost { .. }) => self.fail(error.to_string()),
            Err(error) => tracing::debug!(%error, "raft message ignored"),
        }
    }

    /// Reports that a message to a member could not be sent.
    pub(crate) fn report_unreachable(&mut self, member: u64) {
        if self.is_running() || self.is_read_only() {
            self.core.report_unreachable(member);
        }
    }

    /// Reports whether a snapshot was sent to a member. A leader whose disk is full hears of it too: it sends
    /// that member nothing else until then.
    pub(crate) fn report_snapshot(&mut self, member: u64, sent: bool) {
        if self.is_running() || self.is_read_only() {
            self.core.report_snapshot(member, sent);
        }
    }

    /// Reports that another member called this one removed.
    pub(crate) fn report_removed(&mut self) {
        if self.is_running() {
            self.end(Health::Removed);
        }
    }
}
