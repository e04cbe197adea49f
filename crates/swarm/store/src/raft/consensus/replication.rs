//! The leader's side of the log: it sends entries, and commits what a majority has on disk.

use skep_objects::raftpb::{ConfState, Message, MessageType, Snapshot, SnapshotMetadata};

use super::Consensus;
use super::log::MemoryLog;
use super::outgoing::Outgoing;
use super::progress::Progress;
use crate::raft::core::CoreConfig;

/// A leader is idle after this many election timeouts without a new entry.
const IDLE_TIMEOUTS: usize = 2;

/// The newest snapshot that can be sent. Its data is on disk.
#[derive(Debug, Default)]
pub(super) struct SnapshotOffer {
    pub(super) newest: Option<SnapshotMetadata>,
    /// Whether a member needs a newer one.
    pub(super) is_wanted: bool,
}

/// What a leader sends entries from.
struct Sender<'a> {
    term: u64,
    config: &'a CoreConfig,
    log: &'a MemoryLog,
    offer: &'a mut SnapshotOffer,
    outgoing: &'a mut Outgoing,
}

impl Consensus {
    /// A tick of a leader.
    pub(super) fn lead(&mut self) {
        self.elapsed += 1;
        self.since_heartbeat += 1;
        if self.elapsed >= self.election_ticks {
            self.elapsed = 0;
            self.successor = None;
            self.count_followers();
        }
        if self.leads() && self.since_heartbeat >= self.heartbeat_ticks() {
            self.since_heartbeat = 0;
            self.send_heartbeats();
        }
        self.since_append += 1;
    }

    /// An idle leader sends only three heartbeats per election timeout. That needs pre-vote, with which one member's
    /// timeout does no harm.
    pub(super) fn heartbeat_ticks(&self) -> usize {
        let CoreConfig {
            election_ticks,
            heartbeat_ticks,
            pre_vote,
            ..
        } = self.config;
        match pre_vote && self.since_append >= IDLE_TIMEOUTS * election_ticks {
            true => heartbeat_ticks.max(election_ticks / 3),
            false => heartbeat_ticks,
        }
    }

    /// Steps down if no majority has answered within an election timeout: the others may have another leader.
    fn count_followers(&mut self) {
        let own = self.id;
        let is_followed = self
            .members
            .most(|id, peer| id == own || peer.progress.is_active);
        for (_, peer) in self.members.all_mut() {
            peer.progress.is_active = false;
        }
        if !is_followed {
            self.become_follower(self.term, None);
            // The others may only be slow. A pre-vote disturbs no other leader, so it need not wait for a timeout.
            if self.config.pre_vote {
                self.elapsed = self.timeout;
            }
        }
    }

    fn send_heartbeats(&mut self) {
        let commit = self.log.commit();
        for (id, peer) in self.members.others_mut(self.id) {
            let heartbeat = Message {
                // The member may have different entries after those that it has acknowledged.
                commit: Some(commit.min(peer.progress.matched)),
                ..Message::default()
            };
            self.outgoing
                .push(MessageType::Heartbeat, id, self.term, heartbeat);
        }
    }

    /// Whether this member accepts new entries: it leads, is not transferring leadership, and was not removed.
    pub(super) fn accepts_entries(&self) -> bool {
        self.leads() && self.successor.is_none() && self.members.contains(self.id)
    }

    /// Begins to lead without knowing the others' logs.
    pub(super) fn forget_progress(&mut self) {
        let (next, own) = (self.log.last() + 1, self.id);
        for (id, peer) in self.members.all_mut() {
            peer.progress = Progress::new(next);
            if id == own {
                peer.progress.matched = self.log.durable();
            }
        }
    }

    /// Sends new entries to all others. `even_none` sends the commit index to those who have all of them.
    pub(super) fn send_entries(&mut self, even_none: bool) {
        let own = self.id;
        let (members, mut sender) = self.sender();
        for (id, peer) in members.others_mut(own) {
            sender.send(id, &mut peer.progress, even_none);
        }
    }

    pub(super) fn send_entries_to(&mut self, to: u64, even_none: bool) {
        let (members, mut sender) = self.sender();
        if let Some(peer) = members.get_mut(to) {
            sender.send(to, &mut peer.progress, even_none);
        }
    }

    fn sender(&mut self) -> (&mut super::Members, Sender<'_>) {
        let sender = Sender {
            term: self.term,
            config: &self.config,
            log: &self.log,
            offer: &mut self.offer,
            outgoing: &mut self.outgoing,
        };
        (&mut self.members, sender)
    }

    /// Handles a member's response that accepts or rejects entries.
    pub(super) fn take_append_answer(&mut self, message: &Message) {
        let (from, index) = (message.from(), message.index());
        let (mut hint, term) = (message.reject_hint(), message.log_term());
        if term > 0 {
            hint = self.log.last_up_to(hint, term).0;
        }
        let (last, max) = (self.log.last(), self.config.max_unanswered);
        let Some(progress) = self.note_answer(message) else {
            return;
        };
        if message.reject() {
            if progress.refuse(index, hint) {
                self.send_entries_to(from, true);
            }
            return;
        }
        let was_blocked = progress.is_blocked(max);
        if index > last || !progress.accept(index) {
            return;
        }
        // A member that was removed or became a voter must know at once. Other commits go with the next entries.
        if self.commit() && self.has_pending_change() {
            self.send_entries(true);
        } else {
            // While it was blocked it may have missed such a commit.
            self.send_entries_to(from, was_blocked);
        }
        self.hand_over_if_ready(from);
    }

    pub(super) fn take_heartbeat_answer(&mut self, message: &Message) {
        let (last, max) = (self.log.last(), self.config.max_unanswered);
        let Some(progress) = self.note_answer(message) else {
            return;
        };
        progress.unblock(max);
        // Its missing entries may be in flight, or lost. A member that lacks the entry before the next one reports that.
        if progress.matched < last {
            self.send_entries_to(message.from(), true);
        }
        // A member that has not applied its own vote yet could not campaign when it was asked.
        self.hand_over_if_ready(message.from());
    }

    /// On a leader: notes that a member has answered.
    fn note_answer(&mut self, message: &Message) -> Option<&mut Progress> {
        let is_answer = self.leads();
        let peer = self.members.get_mut(message.from()).filter(|_| is_answer)?;
        peer.progress.is_active = true;
        peer.progress.known_commit = peer.progress.known_commit.max(message.commit());
        Some(&mut peer.progress)
    }

    /// Commits what a majority has. Returns whether that is more than before.
    ///
    /// Only an entry of this term counts, and with it all before it. An older one may be on a majority of the disks
    /// and still be replaced: a member without it, but with a later term in its log, can be elected.
    pub(super) fn commit(&mut self) -> bool {
        let index = self.members.matched_by_most();
        let is_new = index > self.log.commit() && self.log.term_of(index) == Some(self.term);
        if is_new {
            self.log.commit_to(index);
            self.own_commit = index;
        }
        is_new
    }
}

impl Sender<'_> {
    /// Sends a member all that it may get now. `even_none` sends it the commit index if there are no new entries.
    fn send(&mut self, to: u64, progress: &mut Progress, even_none: bool) {
        let mut is_needed = even_none;
        while self.send_next(to, progress, is_needed) {
            is_needed = false;
        }
    }

    /// Sends a member the next entries, or a snapshot if they are gone. Returns whether it sent anything.
    fn send_next(&mut self, to: u64, progress: &mut Progress, even_none: bool) -> bool {
        if progress.is_blocked(self.config.max_unanswered) {
            return false;
        }
        let before = progress.next - 1;
        let Some(log_term) = self.log.term_of(before) else {
            return self.send_snapshot(to, progress);
        };
        let entries = self.log.batch(progress.next, self.config.max_message_bytes);
        match entries.last() {
            Some(last) => progress.sent(last.index()),
            None if !even_none => return false,
            None => {}
        }
        let body = Message {
            index: Some(before),
            log_term: Some(log_term),
            entries,
            commit: Some(self.log.commit()),
            ..Message::default()
        };
        self.outgoing.push(MessageType::App, to, self.term, body);
        true
    }

    fn send_snapshot(&mut self, to: u64, progress: &mut Progress) -> bool {
        // An unreachable member would be sent the snapshot again and again.
        if !progress.is_active {
            return false;
        }
        let names = |state: &ConfState| state.voters.contains(&to) || state.learners.contains(&to);
        // A dockerd refuses a snapshot that does not name it, and a skep manager would have no vote after it.
        let is_fit = |newest: &&SnapshotMetadata| {
            newest.index() >= self.log.before() && newest.conf_state.as_ref().is_some_and(names)
        };
        let Some(metadata) = self.offer.newest.as_ref().filter(is_fit) else {
            self.offer.is_wanted = true;
            return false;
        };
        progress.send_snapshot(metadata.index());
        let snapshot = Snapshot {
            data: None,
            metadata: Some(metadata.clone()),
        };
        let body = Message {
            snapshot: Some(snapshot),
            ..Message::default()
        };
        self.outgoing.push(MessageType::Snap, to, self.term, body);
        true
    }
}
