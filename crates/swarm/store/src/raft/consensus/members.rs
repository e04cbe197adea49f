//! The members of the quorum as raft counts them: who votes, and what a majority has.
//!
//! They change one at a time, when the entry with the change is applied. Two majorities of configurations that
//! differ by one member always share a member, so no joint configurations are needed.

use std::collections::BTreeMap;

use skep_objects::raftpb::ConfState;

use super::progress::Progress;

/// A member of the quorum.
#[derive(Debug)]
pub(super) struct Peer {
    /// Whether its vote and its disk count. A learner only follows.
    pub(super) is_voter: bool,
    pub(super) vote: Option<bool>,
    /// What this member knows of it as its leader.
    pub(super) progress: Progress,
}

#[derive(Debug, Default)]
pub(super) struct Members {
    peers: BTreeMap<u64, Peer>,
    /// The last indices of the voters, sorted again for each response. Kept to reuse the allocation.
    matched: Vec<u64>,
}

impl Members {
    pub(super) fn new(state: &ConfState) -> Self {
        let voters = state.voters.iter().map(|id| (*id, true));
        let learners = state.learners.iter().map(|id| (*id, false));
        let peer = |(id, is_voter)| (id, Peer::new(is_voter, Progress::new(1)));
        Members {
            peers: learners.chain(voters).map(peer).collect(),
            matched: Vec::new(),
        }
    }

    /// The members in the form that snapshots store.
    pub(super) fn to_conf_state(&self) -> ConfState {
        let of = |votes: bool| {
            self.peers
                .iter()
                .filter(move |(_, peer)| peer.is_voter == votes)
        };
        ConfState {
            voters: of(true).map(|(id, _)| *id).collect(),
            learners: of(false).map(|(id, _)| *id).collect(),
            auto_leave: Some(false),
            ..ConfState::default()
        }
    }

    pub(super) fn get(&self, id: u64) -> Option<&Peer> {
        self.peers.get(&id)
    }

    pub(super) fn get_mut(&mut self, id: u64) -> Option<&mut Peer> {
        self.peers.get_mut(&id)
    }

    pub(super) fn contains(&self, id: u64) -> bool {
        self.peers.contains_key(&id)
    }

    pub(super) fn is_voter(&self, id: u64) -> bool {
        self.get(id).is_some_and(|peer| peer.is_voter)
    }

    pub(super) fn all_mut(&mut self) -> impl Iterator<Item = (u64, &mut Peer)> {
        self.peers.iter_mut().map(|(id, peer)| (*id, peer))
    }

    pub(super) fn others_mut(&mut self, own: u64) -> impl Iterator<Item = (u64, &mut Peer)> {
        self.all_mut().filter(move |(id, _)| *id != own)
    }

    pub(super) fn remove(&mut self, id: u64) {
        self.peers.remove(&id);
    }

    /// Adds a member, or gives a learner its vote. `next` is the first entry to send to a new one.
    pub(super) fn add(&mut self, id: u64, is_voter: bool, next: u64) {
        let peer = self.peers.entry(id).or_insert_with(|| {
            let mut peer = Peer::new(is_voter, Progress::new(next));
            // It had no time to answer yet, and its leader must not step down for that.
            peer.progress.is_active = true;
            peer
        });
        peer.is_voter = is_voter;
    }

    /// Whether this is true of a majority of the voters.
    pub(super) fn most(&self, is_so: impl Fn(u64, &Peer) -> bool) -> bool {
        let (mut voters, mut count) = (0_usize, 0);
        for (id, peer) in self.peers.iter().filter(|(_, peer)| peer.is_voter) {
            voters += 1;
            count += usize::from(is_so(*id, peer));
        }
        count > voters / 2
    }

    /// The last entry that a majority of the voters has on disk.
    pub(super) fn matched_by_most(&mut self) -> u64 {
        let voters = self.peers.values().filter(|peer| peer.is_voter);
        self.matched.clear();
        self.matched
            .extend(voters.map(|peer| peer.progress.matched));
        if self.matched.is_empty() {
            return 0;
        }
        // In ascending order: three of five voters have the third index, and three of four have the second.
        let place = (self.matched.len() - 1) / 2;
        *self.matched.select_nth_unstable(place).1
    }
}

impl Peer {
    fn new(is_voter: bool, progress: Progress) -> Self {
        Peer {
            is_voter,
            vote: None,
            progress,
        }
    }
}
