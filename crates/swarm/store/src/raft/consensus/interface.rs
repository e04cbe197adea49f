//! [`RaftCore`], by which the member drives raft.

use bytes::Bytes;
use prost::Message as _;
use skep_objects::raftpb::{
    ConfChange, ConfState, Entry, EntryType, HardState, Message, SnapshotMetadata,
};

use super::Consensus;
use super::election::Campaign;
use crate::raft::core::{CoreError, CoreStatus, PersistOutcome, RaftCore, Ready};

impl RaftCore for Consensus {
    fn tick(&mut self) {
        match self.leads() {
            true => self.lead(),
            false => self.wait_for_leader(),
        }
    }

    fn deferrable_ticks(&self) -> usize {
        match self.leader {
            Some(_) if self.leads() => self
                .heartbeat_ticks()
                .saturating_sub(self.since_heartbeat + 1),
            // Until an idle leader's heartbeat is overdue.
            Some(_) if self.config.pre_vote => {
                (self.config.election_ticks / 3).saturating_sub(self.elapsed)
            }
            _ => 0,
        }
    }

    fn step(&mut self, message: Message) -> Result<(), CoreError> {
        self.receive(message)
    }

    fn campaign(&mut self) {
        self.stand(Campaign::Usual);
    }

    fn step_down(&mut self) {
        if self.leads() {
            self.become_follower(self.term, None);
        }
    }

    fn forget_leader(&mut self, ticks: usize, pause: usize) {
        self.begin_succession(ticks, pause);
    }

    fn set_pre_vote(&mut self, is_on: bool) {
        self.config.pre_vote = is_on;
    }

    fn set_election_ticks(&mut self, ticks: usize) {
        let ticks = ticks.max(self.config.election_ticks);
        if ticks != self.election_ticks {
            self.election_ticks = ticks;
            self.draw_timeout();
        }
    }

    fn propose(&mut self, entries: Vec<Bytes>) -> Result<(), CoreError> {
        if !self.accepts_entries() {
            return Err(CoreError::Dropped);
        }
        for data in entries {
            self.append(EntryType::Normal, Some(data));
        }
        self.send_entries(true);
        Ok(())
    }

    fn propose_conf(&mut self, change: &ConfChange) -> Result<(), CoreError> {
        if !self.accepts_entries() || !self.may_change_members() {
            return Err(CoreError::Dropped);
        }
        self.append(EntryType::ConfChange, Some(change.encode_to_vec().into()));
        self.change_until = self.log.last();
        self.send_entries(true);
        Ok(())
    }

    fn apply_conf(&mut self, change: &ConfChange) -> Result<ConfState, CoreError> {
        self.change_members(change);
        Ok(self.conf_state())
    }

    fn ready(&mut self) -> Option<Ready> {
        self.next_ready()
    }

    fn persisted(&mut self) -> PersistOutcome {
        self.note_persisted()
    }

    fn applied(&mut self) {
        self.log.note_applied();
    }

    fn tell_commit(&mut self) {
        if self.leads() {
            self.send_entries(true);
        }
    }

    fn transfer_to(&mut self, member: u64) {
        self.hand_over(member);
    }

    fn report_unreachable(&mut self, member: u64) {
        if let Some(peer) = self.members.get_mut(member) {
            peer.progress.message_lost();
        }
    }

    fn report_snapshot(&mut self, member: u64, sent: bool) {
        if let Some(peer) = self.members.get_mut(member) {
            peer.progress.snapshot_sent(sent);
        }
    }

    fn set_snapshot(&mut self, index: u64, term: u64, conf_state: ConfState) {
        self.offer.newest = Some(SnapshotMetadata {
            conf_state: Some(conf_state),
            index: Some(index),
            term: Some(term),
        });
    }

    fn compact(&mut self, index: u64) {
        self.log.compact(index);
    }

    fn wants_snapshot(&mut self) -> bool {
        std::mem::take(&mut self.offer.is_wanted)
    }

    fn entries(&self) -> Vec<Entry> {
        self.log.written_entries()
    }

    fn term_of(&self, index: u64) -> Option<u64> {
        self.log.term_of(index)
    }

    fn hard_state(&self) -> HardState {
        HardState {
            term: Some(self.term),
            vote: Some(self.vote.unwrap_or_default()),
            commit: Some(self.log.commit()),
        }
    }

    fn conf_state(&self) -> ConfState {
        self.members.to_conf_state()
    }

    fn matched(&self, member: u64) -> Option<u64> {
        let peer = self.members.get(member).filter(|_| self.leads())?;
        Some(peer.progress.matched)
    }

    fn known_commit(&self, member: u64) -> u64 {
        let peer = self.members.get(member);
        peer.map_or(0, |peer| peer.progress.known_commit)
    }

    fn status(&self) -> CoreStatus {
        CoreStatus {
            term: self.term,
            previous_term: self.previous_term,
            role: self.role,
            leader: self.leader,
            commit: self.log.commit(),
            own_commit: self.own_commit,
            last_index: self.log.last(),
            transferring: self.successor.is_some(),
        }
    }
}
