//! The follower's side of the log: it takes what the leader sends.
//!
//! A message with entries names the entry before them. A follower that has that one has all before it too, since it
//! was taken by the same rule. Otherwise it refuses, with a hint where the logs may agree.

use skep_objects::raftpb::{Message, MessageType, Snapshot, SnapshotMetadata};

use super::Consensus;
use super::incoming::refused;
use crate::raft::core::CoreError;

impl Consensus {
    /// Follows the sender of a message that only leaders send.
    fn follow(&mut self, leader: u64) -> Result<(), CoreError> {
        if self.leads() {
            return Err(refused(format!("{leader:x} is leader in the same term")));
        }
        self.become_follower(self.term, Some(leader));
        Ok(())
    }

    pub(super) fn take_entries(&mut self, message: Message) -> Result<(), CoreError> {
        let (leader, before, commit) = (message.from(), message.index(), message.commit());
        self.follow(leader)?;
        if before < self.log.commit() {
            // An old message. What is committed is the same in both logs.
            self.acknowledge(leader, self.log.commit());
            return Ok(());
        }
        if self.log.term_of(before) != Some(message.log_term()) {
            self.refuse_entries(&message);
            return Ok(());
        }
        let last = before + message.entries.len() as u64;
        self.log.merge(message.entries);
        // After these entries the logs may differ.
        self.log.commit_to(commit.min(last));
        self.acknowledge(leader, last);
        Ok(())
    }

    /// Tells the leader that the logs agree up to `index`.
    fn acknowledge(&mut self, leader: u64, index: u64) {
        let answer = Message {
            index: Some(index),
            commit: Some(self.log.commit()),
            ..Message::default()
        };
        self.outgoing
            .push(MessageType::AppResp, leader, self.term, answer);
    }

    fn refuse_entries(&mut self, message: &Message) {
        let (hint, term) = self.log.last_up_to(message.index(), message.log_term());
        let answer = Message {
            index: message.index,
            reject: Some(true),
            reject_hint: Some(hint),
            log_term: Some(term),
            commit: Some(self.log.commit()),
            ..Message::default()
        };
        self.outgoing
            .push(MessageType::AppResp, message.from(), self.term, answer);
    }

    pub(super) fn take_heartbeat(&mut self, message: &Message) -> Result<(), CoreError> {
        let (commit, last) = (message.commit(), self.log.last());
        // A leader tells a member only of commits that this one has acknowledged.
        if commit > last {
            return Err(CoreError::LogLost { commit, last });
        }
        self.follow(message.from())?;
        self.log.commit_to(commit);
        let answer = Message {
            commit: Some(self.log.commit()),
            context: message.context.clone(),
            ..Message::default()
        };
        self.outgoing.push(
            MessageType::HeartbeatResp,
            message.from(),
            self.term,
            answer,
        );
        Ok(())
    }

    pub(super) fn take_snapshot(&mut self, message: Message) -> Result<(), CoreError> {
        let leader = message.from();
        self.follow(leader)?;
        let snapshot = message.snapshot.unwrap_or_default();
        let metadata = snapshot.metadata.clone().unwrap_or_default();
        let (index, term) = (metadata.index(), metadata.term());
        if index <= self.log.commit() {
            self.acknowledge(leader, self.log.commit());
        } else if self.log.term_of(index) == Some(term) {
            // This member has the entries, but does not know that they are committed.
            self.log.commit_to(index);
            self.acknowledge(leader, index);
        } else {
            self.restore(snapshot, metadata);
            self.acknowledge(leader, index);
        }
        Ok(())
    }

    /// Replaces the log by a snapshot.
    fn restore(&mut self, mut snapshot: Snapshot, mut metadata: SnapshotMetadata) {
        let conf_state = metadata.conf_state.get_or_insert_default();
        // Managers before Docker 23 send a snapshot that does not name a new member. The entry that adds it
        // follows.
        if !conf_state.voters.contains(&self.id) && !conf_state.learners.contains(&self.id) {
            conf_state.learners.push(self.id);
        }
        self.members = super::Members::new(conf_state);
        self.log.restore(metadata.index(), metadata.term());
        snapshot.metadata = Some(metadata);
        self.received = Some(snapshot);
    }
}
