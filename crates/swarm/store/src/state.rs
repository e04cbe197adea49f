//! The state behind the store's lock: the committed store, the speculative store, and the proposals
//! between them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::codec::{CodecError, decode_request};
use crate::metrics::{self, StoreCounters};
use crate::tables::event::{Commit, Event};
use crate::tables::view::View;
use crate::update::CommitError;
use crate::watch::Watchers;

/// The state of a store.
pub(crate) struct State {
    pub(crate) committed: View,
    pub(crate) speculative: View,
    pub(crate) access: Access,
    /// Counts how often pending proposals failed. A transaction that began before a failure is
    /// outdated.
    pub(crate) failures: u64,
    pub(crate) watchers: Watchers,
    pub(crate) counters: StoreCounters,
    pending: VecDeque<PendingTransaction>,
    /// The version of the last transaction that was proposed.
    last_version: u64,
}

/// Who may write to the store.
pub(crate) enum Access {
    /// There is no raft: writes commit at once, up to this size.
    Direct(usize),
    /// This member leads: writes go to raft.
    Leader(Arc<dyn Proposer>),
    /// Writes are refused, for this reason.
    Refused(CommitError),
}

/// Passes proposals to raft in order. Does not block.
pub(crate) trait Proposer: Send + Sync {
    /// Encodes the changes of a transaction. An error refuses only this transaction.
    fn encode(&self, events: &[Event]) -> Result<EncodedProposal, CommitError>;
    /// Queues an encoded transaction. The caller has the store's lock, which keeps the order.
    fn propose(&self, proposal: EncodedProposal);
}

/// An encoded transaction.
#[derive(Debug)]
pub(crate) struct EncodedProposal {
    /// The id that identifies the entry when it is committed.
    pub(crate) id: u64,
    /// `InternalRaftRequest`.
    pub(crate) data: Vec<u8>,
}

/// A transaction that is proposed and not committed yet.
pub(crate) struct PendingTransaction {
    pub(crate) id: u64,
    pub(crate) events: Arc<[Event]>,
    /// The store after its commit.
    pub(crate) after: View,
    pub(crate) waiters: Vec<oneshot::Sender<Result<(), CommitError>>>,
    pub(crate) since: Instant,
    /// Limits the number of proposals in flight. Released when this is dropped.
    pub(crate) _room: OwnedSemaphorePermit,
}

/// A transaction that is committed or in flight.
pub(crate) struct SubmittedTransaction(
    pub(crate) Option<oneshot::Receiver<Result<(), CommitError>>>,
);

impl SubmittedTransaction {
    pub(crate) async fn wait(self) -> Result<(), CommitError> {
        match self.0 {
            None => Ok(()),
            // The sender is dropped only with the store itself.
            Some(done) => done.await.unwrap_or(Err(CommitError::Stopped)),
        }
    }
}

impl PendingTransaction {
    fn finish(self, result: &Result<(), CommitError>, counters: &StoreCounters) {
        if result.is_ok() {
            counters.commit.note(self.since.elapsed());
            metrics::count(&counters.committed);
        } else {
            metrics::count(&counters.failed);
        }
        for waiter in self.waiters {
            // The writer may have stopped waiting. The write is valid all the same.
            let _ = waiter.send(result.clone());
        }
    }
}

impl State {
    pub(crate) fn new(view: View, access: Access) -> Self {
        State {
            committed: view.clone(),
            speculative: view,
            access,
            failures: 0,
            watchers: Watchers::default(),
            counters: StoreCounters::default(),
            pending: VecDeque::new(),
            last_version: 0,
        }
    }

    /// How many proposals are in flight.
    pub(crate) fn pending(&self) -> usize {
        self.pending.len()
    }

    /// The version for a new transaction's objects.
    ///
    /// As in SwarmKit, this is the commit index when the transaction begins, if nothing is in
    /// flight. Otherwise it must differ from the versions in flight. A reader of the earlier write
    /// could overwrite the later one without notice if both had the same version. In any case it is
    /// lower than the index of the transaction's own entry.
    pub(crate) fn next_version(&self) -> u64 {
        self.committed.version.max(self.last_version + 1)
    }

    /// Why a transaction that was based on failed proposals cannot continue.
    pub(crate) fn refusal(&self) -> CommitError {
        match &self.access {
            Access::Refused(why) => why.clone(),
            Access::Direct(_) | Access::Leader(_) => CommitError::LeadershipLost,
        }
    }

    /// Waits together with the last proposal in flight, if there is one.
    pub(crate) fn join_last(&mut self) -> Option<oneshot::Receiver<Result<(), CommitError>>> {
        let last = self.pending.back_mut()?;
        let (waiter, done) = oneshot::channel();
        last.waiters.push(waiter);
        Some(done)
    }

    /// Adds a proposal in flight.
    pub(crate) fn push(&mut self, pending: PendingTransaction, version: u64) {
        self.speculative = pending.after.clone();
        self.pending.push_back(pending);
        self.last_version = version;
    }

    /// Commits a transaction of a store without raft.
    pub(crate) fn commit_direct(&mut self, mut view: View, version: u64, events: Vec<Event>) {
        metrics::count(&self.counters.committed);
        self.last_version = version;
        view.version = self.committed.version + 1;
        self.speculative = view.clone();
        self.committed = view.clone();
        self.watchers.publish(&Commit {
            events: events.into(),
            view,
        });
    }

    /// Accepts writes from now on.
    pub(crate) fn lead(&mut self, proposer: Arc<dyn Proposer>) {
        self.speculative = self.committed.clone();
        self.access = Access::Leader(proposer);
    }

    /// Refuses writes from now on, and fails those in flight.
    pub(crate) fn refuse(&mut self, why: CommitError) {
        let lost = match &why {
            CommitError::NotLeader | CommitError::Hanging => CommitError::LeadershipLost,
            CommitError::ReadOnly(why) => {
                CommitError::ReadOnly(format!("{why} (this change may still be applied)"))
            }
            other => other.clone(),
        };
        self.access = Access::Refused(why);
        if let Some(first) = self.pending.front().map(|pending| pending.id) {
            self.fail_from(first, &lost);
        }
        self.failures += 1;
    }

    /// Fails the proposal with this id and all later ones, which were based on it.
    pub(crate) fn fail_from(&mut self, id: u64, why: &CommitError) {
        let Some(place) = self.pending.iter().position(|pending| pending.id == id) else {
            return;
        };
        self.failures += 1;
        for pending in self.pending.drain(place..) {
            pending.finish(&Err(why.clone()), &self.counters);
        }
        let rest = self.pending.back().map(|pending| pending.after.clone());
        self.speculative = rest.unwrap_or_else(|| self.committed.clone());
    }

    /// Commits the oldest proposal in flight, if the entry is that proposal.
    pub(crate) fn commit_own(&mut self, index: u64, id: u64) -> bool {
        if self.pending.front().is_none_or(|pending| pending.id != id) {
            return false;
        }
        let Some(pending) = self.pending.pop_front() else {
            return false;
        };
        // The state after the proposal was computed when it was proposed.
        self.committed = View {
            tables: pending.after.tables.clone(),
            version: index,
        };
        self.watchers.publish(&Commit {
            events: pending.events.clone(),
            view: self.committed.clone(),
        });
        pending.finish(&Ok(()), &self.counters);
        true
    }

    /// Commits an entry from another member, or from this one before it lost leadership.
    pub(crate) fn commit_foreign(&mut self, index: u64, data: &[u8]) -> Result<(), CodecError> {
        let events = decode_request(data, &self.committed.tables)?;
        let tables = Arc::make_mut(&mut self.committed.tables);
        events.iter().for_each(|event| event.apply(tables));
        self.committed.version = index;
        self.watchers.publish(&Commit {
            events: events.into(),
            view: self.committed.clone(),
        });
        Ok(())
    }

    /// Records an entry that does not change the store.
    pub(crate) fn commit_nothing(&mut self, index: u64) {
        self.committed.version = index;
    }

    /// Replaces the whole state. Watchers receive the difference.
    pub(crate) fn restore(&mut self, view: View) {
        let events = self.committed.changes_to(&view);
        self.committed = view.clone();
        self.speculative = view.clone();
        self.watchers.publish(&Commit {
            events: events.into(),
            view,
        });
    }
}
