//! One pass of the leader's loops over a transaction.
//!
//! Each [`Stage`] receives the events, then changes the transaction. The transaction reads its own
//! writes, so a stage sees in the same pass what the stage before it wrote. This way a new service
//! gets assigned tasks in one commit.

use skep_store::{BATCH_BYTES, Event, Tx, TxError, View};

use crate::clock::{Moment, MonotonicTime};
use crate::oversized::OversizedObjects;

/// The number of changes at which a pass stops. The rest goes into the next transaction.
pub const CAPACITY: usize = 800;
/// The number of bytes in the log for each change. A full pass takes only a part of a log entry, so
/// its last step may be a large one.
const BYTES_PER_CHANGE: usize = BATCH_BYTES / CAPACITY;

/// Steps of one stage in one pass. Other writers get the store's lock between passes.
const MAX_STEPS: usize = 10_000;

/// A transaction being filled.
#[derive(Debug)]
pub struct Pass<'a> {
    /// The store with the changes of this pass.
    pub tx: &'a mut Tx,
    /// The time of the pass.
    pub now: Moment,
    capacity: usize,
    capacity_bytes: usize,
    oversized: &'a OversizedObjects,
    wake: Option<MonotonicTime>,
    unfinished: bool,
    /// What the current stage has used of [`MAX_STEPS`].
    steps: usize,
}

impl<'a> Pass<'a> {
    /// Starts a pass that ends after about `capacity` changes, or earlier if they are large.
    pub fn new(
        tx: &'a mut Tx,
        now: Moment,
        capacity: usize,
        oversized: &'a OversizedObjects,
    ) -> Self {
        Self {
            tx,
            now,
            capacity,
            capacity_bytes: capacity.saturating_mul(BYTES_PER_CHANGE),
            oversized,
            wake: None,
            unfinished: false,
            steps: 0,
        }
    }

    /// Requests another pass at this time, unless an event causes one before.
    pub fn wake_at(&mut self, at: MonotonicTime) {
        self.wake = Some(self.wake.map_or(at, |wake| wake.min(at)));
    }

    /// Whether a stage should leave the rest of its work for the next pass. If so, there will be
    /// one.
    pub fn is_full(&mut self) -> bool {
        self.is_full_at(self.capacity, self.capacity_bytes)
    }

    /// Whether a loop that can add to its own work list may take another step. If not, there will be a next pass. A
    /// step need not write, so [`Self::is_full`] alone does not bound such a loop.
    pub fn take_step(&mut self) -> bool {
        self.steps += 1;
        let is_over = self.steps > MAX_STEPS;
        self.unfinished |= is_over;
        !is_over && !self.is_full()
    }

    /// Gives the next stage its own steps. Returns whether the last one has used all of them.
    pub fn end_stage(&mut self) -> bool {
        std::mem::take(&mut self.steps) > MAX_STEPS
    }

    /// As [`Self::is_full`], for stages that create tasks. Each new task will change twice more,
    /// and grow.
    pub fn is_full_for_tasks(&mut self) -> bool {
        self.is_full_at((self.capacity / 3).max(1), self.capacity_bytes / 2)
    }

    fn is_full_at(&mut self, changes: usize, bytes: usize) -> bool {
        let full = self.tx.changes().len() >= changes || self.bytes() >= bytes.max(1);
        self.unfinished |= full;
        full
    }

    /// How many of `wanted` changes of this size fit, at least one. If not all fit, there will be a
    /// next pass.
    pub fn room(&mut self, wanted: usize, bytes_each: usize) -> usize {
        let changes = self.capacity.saturating_sub(self.tx.changes().len());
        let bytes = self.capacity_bytes.saturating_sub(self.bytes());
        let room = changes.min(bytes / bytes_each.max(1)).max(1);
        self.unfinished |= room < wanted;
        room.min(wanted)
    }

    fn bytes(&mut self) -> usize {
        // Without a limit there is no need to measure.
        if self.capacity_bytes == usize::MAX {
            return 0;
        }
        self.tx.encoded_len()
    }

    /// Whether the loops skip this service, or object without a service, because it is too large.
    #[must_use]
    pub fn is_oversized(&self, owner: &str) -> bool {
        self.oversized.has(owner)
    }

    /// When the next pass is due if there are no events.
    #[must_use]
    pub fn next_wake(&self) -> Option<MonotonicTime> {
        if self.unfinished {
            Some(self.now.monotonic)
        } else {
            self.wake
        }
    }
}

/// One of the leader's loops. It can rebuild its state from the store, except for the load that the
/// autoscaler has received.
pub trait Stage: Send {
    /// The name in logs.
    fn name(&self) -> &'static str;

    /// Discards the state and reads it from this view.
    fn load(&mut self, view: &View, now: Moment);

    /// Receives an event. `view` may be newer than the event.
    fn observe(&mut self, event: &Event, view: &View, now: Moment);

    /// Does all work that is due.
    fn plan(&mut self, pass: &mut Pass<'_>) -> Result<(), TxError>;
}
