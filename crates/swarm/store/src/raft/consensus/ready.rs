//! The work for the disk, the network and the store, and what follows when it is durable.

use skep_objects::raftpb::{Message, SnapshotMetadata};

use super::Consensus;
use crate::raft::core::{PersistOutcome, Ready};

/// What becomes true when the last [`Ready`] is durable.
#[derive(Debug)]
pub(super) struct Held {
    vote: (u64, Option<u64>),
    snapshot: Option<SnapshotMetadata>,
    /// Messages that tell others of entries or a vote that must be on disk first.
    messages: Vec<Message>,
}

impl Consensus {
    pub(super) fn next_ready(&mut self) -> Option<Ready> {
        if self.held.is_some() {
            return None;
        }
        let vote = (self.term, self.vote);
        let is_vote_durable = vote == self.durable_vote;
        let entries = self.log.unwritten();
        let snapshot = self.received.take();
        let committed = self.log.deliver();
        let has_work = !self.outgoing.is_empty()
            || !is_vote_durable
            || !entries.is_empty()
            || snapshot.is_some()
            || !committed.is_empty();
        if !has_work {
            return None;
        }
        // A leader's entries may reach other disks before its own: it counts itself only when it has them. But its
        // term must be on disk, or it could lead in the same term again after a crash, with other entries.
        let messages = self.outgoing.take();
        let (now, later) = match self.leads() && is_vote_durable {
            true => (messages, Vec::new()),
            false => (Vec::new(), messages),
        };
        self.held = Some(Held {
            vote,
            snapshot: snapshot.as_ref().and_then(|s| s.metadata.clone()),
            messages: later,
        });
        Some(Ready {
            messages: now,
            must_sync: snapshot.is_some() || !entries.is_empty() || !is_vote_durable,
            snapshot,
            entries,
            committed,
        })
    }

    pub(super) fn note_persisted(&mut self) -> PersistOutcome {
        let Some(held) = self.held.take() else {
            return PersistOutcome::default();
        };
        let Held {
            vote,
            snapshot,
            mut messages,
        } = held;
        if snapshot.is_some() {
            self.offer.newest = snapshot;
        }
        self.durable_vote = vote;
        self.log.written();
        if self.leads() {
            let durable = self.log.durable();
            if let Some(own) = self.members.get_mut(self.id) {
                own.progress.matched = durable;
            }
            if self.commit() && self.has_pending_change() {
                self.send_entries(true);
            }
            messages.append(&mut self.outgoing.take());
        }
        PersistOutcome {
            messages,
            committed: self.log.deliver(),
        }
    }
}
