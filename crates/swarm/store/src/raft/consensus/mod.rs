//! Raft: how members agree on one log. It follows the [paper] and the dissertation (Ongaro, "Consensus: Bridging
//! Theory and Practice", 2014), with the messages of etcd's raft, which dockerd speaks.
//!
//! - `log`: the entries in memory, and how far they are durable, committed and applied.
//! - `members`: who votes, and what a majority has. `progress`: a member as its leader sees it.
//! - `incoming`: which messages are taken, and what their terms mean. `outgoing`: messages to send.
//! - `election`, `succession`, `transfer`: how a member comes to lead.
//! - `replication`: the leader's side of the log. `follower`: the other side.
//! - `ready`: the work for the disk and the store.
//!
//! Invariants: one leader a term. A leader never changes its own log, it only appends. Messages about this
//! member's log or vote are sent after both are on disk. Nothing here uses a clock, a disk or randomness.
//!
//! [paper]: https://raft.github.io/raft.pdf

mod election;
mod follower;
mod incoming;
mod interface;
mod log;
mod members;
mod membership;
mod outgoing;
mod progress;
mod random;
mod ready;
mod replication;
mod succession;
#[cfg(test)]
mod tests;
mod transfer;

use self::log::MemoryLog;
use self::members::Members;
use self::outgoing::Outgoing;
use self::random::Random;
use self::ready::Held;
use self::replication::SnapshotOffer;
use self::succession::Succession;
use super::core::{CoreConfig, CoreError, CoreStart, Role};

/// A member's raft state.
#[derive(Debug)]
pub(crate) struct Consensus {
    id: u64,
    config: CoreConfig,
    term: u64,
    /// The candidate that this member voted for in this term.
    vote: Option<u64>,
    role: Role,
    leader: Option<u64>,
    log: MemoryLog,
    members: Members,
    /// Ticks since this member heard of its leader or gave a vote. On a leader: since its last quorum check.
    elapsed: usize,
    /// The least election timeout. It is longer than configured after delays.
    election_ticks: usize,
    /// The election timeout, in ticks.
    timeout: usize,
    random: Random,
    /// On a leader: ticks since the last heartbeat.
    since_heartbeat: usize,
    /// On a leader: ticks since its last new entry.
    since_append: usize,
    /// On a leader: the log may have an unapplied change of the members up to here.
    change_until: u64,
    /// The term of the last entry in the log when this member last became the leader.
    previous_term: u64,
    /// The last entry that this member committed as a leader.
    own_commit: u64,
    /// On a leader: the target of a leadership transfer. Meanwhile there are no new entries.
    successor: Option<u64>,
    succession: Option<Succession>,
    outgoing: Outgoing,
    offer: SnapshotOffer,
    /// A leader's snapshot that is not on disk yet.
    received: Option<skep_objects::raftpb::Snapshot>,
    /// Term and vote as they are on disk.
    durable_vote: (u64, Option<u64>),
    held: Option<Held>,
}

impl Consensus {
    /// Begins as a follower, with what is on disk.
    pub(crate) fn new(config: CoreConfig, start: CoreStart) -> Result<Self, CoreError> {
        let hard_state = start.hard_state;
        let vote = Some(hard_state.vote()).filter(|vote| *vote != 0);
        let members = Members::new(&start.conf_state);
        let mut raft = Consensus {
            id: config.raft_id,
            term: hard_state.term(),
            vote,
            role: Role::Follower,
            leader: None,
            log: MemoryLog::new(start).map_err(CoreError::Refused)?,
            members,
            elapsed: 0,
            election_ticks: config.election_ticks,
            timeout: 0,
            random: Random::new(config.seed ^ config.raft_id),
            since_heartbeat: 0,
            since_append: 0,
            change_until: 0,
            previous_term: 0,
            own_commit: 0,
            successor: None,
            succession: None,
            outgoing: Outgoing::new(config.raft_id),
            offer: SnapshotOffer::default(),
            received: None,
            durable_vote: (hard_state.term(), vote),
            held: None,
            config,
        };
        raft.draw_timeout();
        Ok(raft)
    }

    /// Takes a role, perhaps in a later term. The wait for the next election starts over.
    fn become_role(&mut self, role: Role, term: u64, leader: Option<u64>) {
        let is_new = (role, term) != (self.role, self.term);
        if term != self.term {
            self.term = term;
            self.vote = None;
        }
        self.role = role;
        self.leader = leader;
        self.elapsed = 0;
        self.successor = None;
        if leader.is_some() {
            self.succession = None;
        }
        if is_new {
            tracing::debug!(term, ?role, leader, "raft role changed");
            self.draw_timeout();
        }
    }

    fn become_follower(&mut self, term: u64, leader: Option<u64>) {
        self.become_role(Role::Follower, term, leader);
    }

    /// Picks a random election timeout. Members with different timeouts seldom split the vote.
    fn draw_timeout(&mut self) {
        let ticks = self.election_ticks;
        self.timeout = ticks + self.random.below(ticks);
    }

    fn leads(&self) -> bool {
        self.role == Role::Leader
    }
}
