//! The configuration of a raft member.

use std::time::Duration;

use super::membership::Member;
use crate::seal::DekSet;

const TICK: Duration = Duration::from_millis(100);
/// dockerd's length of a tick.
const MIXED_TICK: Duration = Duration::from_secs(1);

/// A raft member's settings.
#[derive(Debug, Clone)]
pub struct RaftConfig {
    /// How a member without a log starts. With a log, the log says who the member is.
    pub start: Start,
    /// Node id of this manager.
    pub node_id: String,
    /// Where the other managers reach this one.
    pub addr: String,
    /// The key that the log and the snapshots are encrypted with.
    pub keys: DekSet,
    /// Make this manager the only member, whatever the log says. This loses what only the others
    /// had. It is for a quorum that cannot be restored.
    pub force_new_cluster: bool,
    /// Length of a tick.
    pub tick: Duration,
    /// Ticks between a leader's heartbeats.
    pub heartbeat_ticks: usize,
    /// Ticks without a leader before an election; each member draws between this and twice this.
    pub election_ticks: usize,
    /// Ask the others before an election, so that a member that comes back does not disturb them.
    /// Off in a quorum with dockerd managers.
    pub pre_vote: bool,
    /// Let new members follow without a vote until they have caught up, so that a slow one does not
    /// block the quorum. Off in a quorum with dockerd managers, which do not support this.
    pub learners: bool,
    /// The most bytes of entries in one message to another member. One entry always fits. Receivers accept 4 MiB in
    /// total.
    pub message_bytes: u64,
    /// The most messages with entries to a member that has answered none of them.
    pub unanswered_messages: usize,
    /// Entries between snapshots.
    pub snapshot_interval: u64,
    /// The fewest bytes of entries between snapshots. The last snapshot's size is a lower limit
    /// too.
    pub snapshot_bytes: u64,
    /// Entries kept behind a snapshot for members that are slightly behind.
    pub keep_entries: u64,
    /// Older snapshots to keep besides the newest. Nothing reads them.
    pub keep_snapshots: u64,
    /// Zeros written ahead of the log's end, so that a sync does not wait for the file system.
    pub write_ahead_bytes: u64,
    /// A frame of the log that is longer than this is followed by another.
    pub frame_bytes: usize,
    /// The seed for election timeouts. Each member needs a random one.
    pub seed: u64,
}

/// The interval between snapshots, and what is kept behind them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotPolicy {
    /// See [`RaftConfig::snapshot_interval`].
    pub interval: u64,
    /// See [`RaftConfig::keep_entries`].
    pub keep_entries: u64,
    /// See [`RaftConfig::keep_snapshots`].
    pub keep_snapshots: u64,
}

/// How a member without a log starts.
#[derive(Debug, Clone)]
pub enum Start {
    /// It creates a cluster with this raft id.
    Bootstrap {
        /// A random number from 1 to 2^63.
        raft_id: u64,
    },
    /// It waits for the leader that assigned this raft id.
    Join {
        /// The raft id in the leader's answer.
        raft_id: u64,
        /// The members in the leader's answer. The log has their addresses only later.
        members: Vec<Member>,
    },
}

impl RaftConfig {
    /// The settings for a quorum of skep managers: an election in 1 to 2 seconds.
    pub fn new(start: Start, node_id: String, addr: String, keys: DekSet, seed: u64) -> Self {
        RaftConfig {
            start,
            node_id,
            addr,
            keys,
            force_new_cluster: false,
            tick: TICK,
            heartbeat_ticks: 1,
            election_ticks: 10,
            pre_vote: true,
            learners: true,
            message_bytes: 512 << 10,
            unanswered_messages: 256,
            snapshot_interval: 10_000,
            snapshot_bytes: 16 << 20,
            keep_entries: 500,
            keep_snapshots: 0,
            write_ahead_bytes: 1 << 20,
            frame_bytes: 8 << 20,
            seed,
        }
    }

    pub(crate) fn set_timing(&mut self, timing: Timing) {
        self.tick = timing.tick;
        self.pre_vote = timing.pre_vote;
        self.learners = timing.learners;
    }
}

/// The settings that differ between a quorum of skep managers, where an election takes 1 to 2
/// seconds, and one with dockerd managers, where it takes 10 to 20.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timing {
    pub(crate) tick: Duration,
    pub(crate) pre_vote: bool,
    pub(crate) learners: bool,
}

impl Timing {
    pub(crate) fn of(is_mixed: bool) -> Self {
        Self {
            tick: if is_mixed { MIXED_TICK } else { TICK },
            pre_vote: !is_mixed,
            learners: !is_mixed,
        }
    }
}
