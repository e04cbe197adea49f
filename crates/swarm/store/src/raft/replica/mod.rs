//! One member: raft, its log on disk, and the store. It has no clock, no network and no threads.
//! The caller advances the time and delivers messages.
//!
//! ```text
//!  tick, step, proposals          +---------+   messages: at once, or after the sync
//!  ----------------------> core --| advance |--> log: one sync for all that is there
//!                                 +---------+--> store: committed entries, in order
//! ```
//!
//! Invariants: a message that acknowledges entries is sent only after their sync. Entries are
//! applied in order and once. Writers hear of lost leadership before later commits are applied.

mod apply;
mod durable;
mod input;
mod key_rotation;
mod leadership;
mod open;
mod quorum;
mod recover;
mod snapshots;
mod status;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use skep_objects::raftpb::{ConfState, Entry, EntryType, HardState, Message, SnapshotMetadata};

use self::leadership::Leadership;
use self::quorum::{ConfRequest, Handover};
use super::config::{RaftConfig, SnapshotPolicy, Timing};
use super::core::{RaftCore, Ready};
use super::membership::{Member, Membership};
use super::outbox::{Outbox, Wake};
use super::status::Health;
use crate::clock::Clock;
use crate::log::Log;
use crate::metrics::RaftCounters;
use crate::store::Store;

pub use self::quorum::ConfError;
pub(crate) use self::quorum::{ConfReply, MemberChange};
pub use self::recover::OpenError;
pub(crate) use self::snapshots::{SnapshotDone, SnapshotJob};

/// Draws the random bytes for a file's nonces.
pub(crate) type Salts = Box<dyn FnMut() -> [u8; 16] + Send>;

/// The work that the replica requests from its caller.
#[derive(Debug, Default)]
pub(crate) struct Output {
    /// Messages to send. Snapshots lack their data: see [`Replica::snapshot_reader`].
    pub(crate) messages: Vec<Message>,
    /// A job for another thread. Its result goes to [`Replica::snapshot_done`].
    pub(crate) job: Option<SnapshotJob>,
    /// Whether the members changed.
    pub(crate) members_changed: bool,
    /// Answers to send after everything above is done.
    pub(crate) answers: Vec<(ConfReply, Result<(), ConfError>)>,
}

impl Output {
    /// Gives the answers.
    pub(crate) fn answer(self) {
        for (reply, answer) in self.answers {
            // The caller may have stopped waiting.
            let _ = reply.send(answer);
        }
    }
}

pub(crate) struct Replica {
    config: RaftConfig,
    me: Member,
    core: Box<dyn RaftCore>,
    log: Log,
    store: Store,
    wake: Wake,
    clock: Arc<dyn Clock>,
    outbox: Option<Arc<Outbox>>,
    membership: Membership,
    applied: u64,
    hard_state: HardState,
    health: Health,
    /// Ticks since the start, and the tick of each member's last message.
    ticks: u64,
    heard: BTreeMap<u64, u64>,
    /// Raft's current work. Its messages are sent already.
    ready: Option<Ready>,
    /// Work that did not fit on the disk.
    stalled: Option<Ready>,
    /// Whether the log was read but the disk was too full to begin a segment.
    is_closed: bool,
    /// The highest commit index that messages with entries have carried.
    announced_commit: u64,
    /// The estimated number of writers, from the last own entries and the waiting proposals.
    expected_writers: usize,
    leadership: Leadership,
    snapshot: Option<SnapshotMetadata>,
    since_snapshot: snapshots::SnapshotBacklog,
    job_running: bool,
    job_wanted: bool,
    rotations: Vec<tokio::sync::oneshot::Sender<()>>,
    conf_queue: VecDeque<ConfRequest>,
    conf_waiting: BTreeMap<u64, ConfRequest>,
    handover: Option<Handover>,
    /// Whether the log has removed this member.
    removed_by_log: bool,
    /// The entry that removes this member, if it committed that itself and the others may not know yet.
    leaving: Option<u64>,
    leaving_since: Option<u64>,
    /// The commit index on disk is at least this.
    written_commit: u64,
    /// Whether the log has removed the leader.
    campaign_next: bool,
    out: Output,
    pub(crate) counters: Arc<RaftCounters>,
}

impl Replica {
    /// Does all available work: proposals, messages, the log and committed entries.
    pub(crate) fn advance(&mut self) {
        while self.prepare() {
            self.carry_out();
        }
        self.settle();
    }

    /// The first half of a step. Passes proposals to raft, and returns the messages that need not
    /// wait for this member's disk. They should be sent before the second half, which waits for the
    /// disk. So the other members write at the same time. Returns false if there is no work.
    pub(crate) fn prepare(&mut self) -> bool {
        if self.is_running() && self.ready.is_none() {
            self.propose();
            self.ready = self.core.ready();
            // A leader's messages carry the commit index, and a removed member ends when it hears
            // of its removal. So this member must have the removal on disk before it sends them.
            if let Some(ready) = &mut self.ready {
                if !changes_members(&ready.committed) {
                    self.out.messages.append(&mut ready.messages);
                }
                self.note_lost_leadership();
            }
        }
        self.is_running() && self.ready.is_some()
    }

    /// The second half of a step. Makes the work durable, and applies committed entries.
    pub(crate) fn carry_out(&mut self) {
        let Some(ready) = self.ready.take() else {
            return;
        };
        match self.persist(&ready) {
            Ok(()) => self.complete(ready),
            Err(error) => self.stall(ready, error),
        }
    }

    /// Finishes after all steps.
    pub(crate) fn settle(&mut self) {
        if self.is_running() {
            self.watch_handover();
            self.begin_snapshot();
        }
    }

    /// Returns the work for the caller.
    pub(crate) fn take_output(&mut self) -> Output {
        self.note_announced_commit();
        std::mem::take(&mut self.out)
    }

    /// Whether there are messages to send.
    pub(crate) fn has_messages(&self) -> bool {
        !self.out.messages.is_empty()
    }

    /// Switches to the timing of a quorum with dockerd managers, or back. Returns the length of a
    /// tick.
    pub(crate) fn set_mixed(&mut self, is_mixed: bool) -> Duration {
        let timing = Timing::of(is_mixed);
        self.config.set_timing(timing);
        self.core.set_pre_vote(timing.pre_vote);
        timing.tick
    }

    /// Changes the snapshot policy.
    pub(crate) fn set_snapshot_policy(&mut self, policy: SnapshotPolicy) {
        self.config.snapshot_interval = policy.interval;
        self.config.keep_entries = policy.keep_entries;
        self.config.keep_snapshots = policy.keep_snapshots;
    }

    /// Index of the last applied entry.
    #[cfg(feature = "testing")]
    pub(crate) fn applied(&self) -> u64 {
        self.applied
    }

    /// The durable entries.
    #[cfg(feature = "testing")]
    pub(crate) fn log_entries(&self) -> Vec<Entry> {
        self.core.entries()
    }

    #[cfg(feature = "testing")]
    pub(crate) fn commit(&self) -> u64 {
        self.core.status().commit
    }

    /// Stops this member.
    pub(crate) fn stop(&mut self) {
        if !matches!(self.health, Health::Removed | Health::Failed(_)) {
            self.end(Health::Stopped);
        }
        self.store.shared.state().watchers.close();
    }

    fn is_running(&self) -> bool {
        self.health == Health::Running
    }

    fn is_read_only(&self) -> bool {
        matches!(self.health, Health::ReadOnly(_))
    }

    fn conf_state(&self) -> ConfState {
        self.core.conf_state()
    }

    fn term_at(&self, index: u64) -> u64 {
        self.core.term_of(index).unwrap_or(self.hard_state.term())
    }
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replica")
            .field("status", &self.status())
            .field("applied", &self.applied)
            .finish_non_exhaustive()
    }
}

/// Whether one of these entries adds, changes or removes a member.
fn changes_members(entries: &[Entry]) -> bool {
    let is_change = |entry: &Entry| entry.r#type() == EntryType::ConfChange;
    entries.iter().any(is_change)
}
