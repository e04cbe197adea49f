//! What a member needs from raft. [`super::consensus`] implements it, as a state machine without clock, disk,
//! network or randomness.

use bytes::Bytes;
use skep_objects::raftpb::{ConfChange, ConfState, Entry, HardState, Message, Snapshot};

/// The role of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It follows a leader, or waits for one.
    Follower,
    /// It asks whether it could win an election.
    PreCandidate,
    Candidate,
    Leader,
}

/// The configuration of a raft member.
#[derive(Debug, Clone)]
pub(crate) struct CoreConfig {
    pub(crate) raft_id: u64,
    pub(crate) election_ticks: usize,
    pub(crate) heartbeat_ticks: usize,
    pub(crate) pre_vote: bool,
    /// The most bytes of entries in one message. One entry always fits.
    pub(crate) max_message_bytes: u64,
    /// The most messages with entries to a member that has answered none of them.
    pub(crate) max_unanswered: usize,
    /// The seed for election timeouts.
    pub(crate) seed: u64,
}

/// The initial state of a raft member.
#[derive(Debug, Default)]
pub(crate) struct CoreStart {
    pub(crate) hard_state: HardState,
    /// The members at the index `applied`.
    pub(crate) conf_state: ConfState,
    pub(crate) applied: u64,
    /// Index and term of the entry before the first of `entries`.
    pub(crate) before: (u64, u64),
    pub(crate) entries: Vec<Entry>,
}

/// The state of a raft member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CoreStatus {
    pub(crate) term: u64,
    /// The term of the last entry in the log when this member last became the leader.
    pub(crate) previous_term: u64,
    pub(crate) role: Role,
    pub(crate) leader: Option<u64>,
    pub(crate) commit: u64,
    /// The last entry that this member itself committed, as a leader. The others may not know of that.
    pub(crate) own_commit: u64,
    pub(crate) last_index: u64,
    pub(crate) transferring: bool,
}

/// The work that raft requests. Order: send the messages, install the snapshot, append with one
/// sync, then call [`RaftCore::persisted`].
#[derive(Debug, Default)]
pub(crate) struct Ready {
    /// Messages to send at once.
    pub(crate) messages: Vec<Message>,
    /// A snapshot that replaces the whole store. The data is as the leader sent it.
    pub(crate) snapshot: Option<Snapshot>,
    /// Entries to append.
    pub(crate) entries: Vec<Entry>,
    /// Whether entries, a new term or a vote must be durable before raft continues. They are
    /// written with [`RaftCore::hard_state`].
    pub(crate) must_sync: bool,
    /// Entries to apply. They are durable on a quorum that includes this member.
    pub(crate) committed: Vec<Entry>,
}

/// The work that becomes possible when a [`Ready`] is durable.
#[derive(Debug, Default)]
pub(crate) struct PersistOutcome {
    /// Messages to send now.
    pub(crate) messages: Vec<Message>,
    /// Entries to apply after those of the [`Ready`].
    pub(crate) committed: Vec<Entry>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CoreError {
    /// This member is not the leader, or is handing over leadership.
    #[error("proposal dropped")]
    Dropped,
    /// The message makes no sense in this state and is ignored.
    #[error("message refused: {0}")]
    Refused(String),
    /// The leader counts on entries that this member has acknowledged and lost.
    #[error(
        "the leader says entry {commit} is committed and was acknowledged here, but the log ends \
         at {last}: this manager's raft directory was lost or is an old copy; remove it and join again"
    )]
    LogLost {
        /// The leader's commit index.
        commit: u64,
        /// The last index of the log.
        last: u64,
    },
}

/// A raft state machine.
pub(crate) trait RaftCore: Send {
    /// Advances the time by a tick.
    fn tick(&mut self);
    /// How many of the next ticks send nothing, so that they can wait for the next wake-up.
    fn deferrable_ticks(&self) -> usize;
    /// Handles a message from another member.
    fn step(&mut self, message: Message) -> Result<(), CoreError>;
    /// Starts an election now.
    fn campaign(&mut self);
    /// Gives up leadership, without knowing another leader.
    fn step_down(&mut self);
    /// Forgets a leader that is known to have failed. Starts an election after `ticks`, and again
    /// after each `pause`, until there is another leader.
    fn forget_leader(&mut self, ticks: usize, pause: usize);
    /// Sets whether to ask the others before an election.
    fn set_pre_vote(&mut self, is_on: bool);
    /// Sets the election timeout. The configured one is the lower limit.
    fn set_election_ticks(&mut self, ticks: usize);
    /// Appends entries in order. Appends all or none.
    fn propose(&mut self, entries: Vec<Bytes>) -> Result<(), CoreError>;
    /// Appends a configuration change. It is dropped while another one is not applied yet.
    fn propose_conf(&mut self, change: &ConfChange) -> Result<(), CoreError>;
    /// Applies a committed configuration change.
    fn apply_conf(&mut self, change: &ConfChange) -> Result<ConfState, CoreError>;
    /// Returns the next work, if there is any. [`RaftCore::persisted`] must be the next call.
    fn ready(&mut self) -> Option<Ready>;
    /// Confirms that the last [`Ready`] is durable.
    fn persisted(&mut self) -> PersistOutcome;
    /// Confirms that all committed entries returned so far are applied.
    fn applied(&mut self);
    /// On the leader: sends the commit index to all members. New entries carry it too, so this is
    /// only necessary without them.
    fn tell_commit(&mut self);
    /// Hands over leadership to another member.
    fn transfer_to(&mut self, member: u64);
    /// Reports that a message to a member could not be sent.
    fn report_unreachable(&mut self, member: u64);
    /// Reports whether a snapshot was sent to a member.
    fn report_snapshot(&mut self, member: u64, sent: bool);
    /// Sets the newest snapshot that can be sent. Raft does not keep its data.
    fn set_snapshot(&mut self, index: u64, term: u64, conf_state: ConfState);
    /// Removes entries up to an index.
    fn compact(&mut self, index: u64);
    /// Whether a member needs a newer snapshot than the last one. True only once.
    fn wants_snapshot(&mut self) -> bool;
    /// The entries in memory, to write the log again.
    fn entries(&self) -> Vec<Entry>;
    /// The term of an entry in memory.
    fn term_of(&self, index: u64) -> Option<u64>;
    /// Term, vote and commit.
    fn hard_state(&self) -> HardState;
    /// The members as raft knows them.
    fn conf_state(&self) -> ConfState;
    /// On the leader: how far a member's log is known to match.
    fn matched(&self, member: u64) -> Option<u64>;
    /// On the leader: the commit index that a member has confirmed.
    fn known_commit(&self, member: u64) -> u64;
    /// The current state.
    fn status(&self) -> CoreStatus;
}
