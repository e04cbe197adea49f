//! The store. It has one writer at a time, and any number of readers and watchers.
//!
//! ```text
//!            update(f)                  raft                     apply
//!  committed --------> speculative ------------> log, fsync ------------> committed
//!  (readers)    f runs on the newest state,      many entries in          in the same order;
//!               proposed writes included         flight, in order         notify watchers
//! ```
//!
//! Invariant: `speculative` is `committed` with the changes of `pending` applied in order. When a
//! proposal fails, all later ones fail too, since they may be based on it.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::clock::{Clock, SystemClock};
use crate::codec::BATCH_BYTES;
use crate::metrics::{self, StoreMetrics};
use crate::state::{Access, PendingTransaction, Proposer, State, SubmittedTransaction};
use crate::tables::event::Event;
use crate::tables::view::View;
use crate::tx::Tx;
use crate::update::{CommitError, UpdateError};
use crate::watch::Watch;
use crate::write_lock::WriteLock;

/// Changes in one log entry of [`Store::batch`], as in SwarmKit's batches.
pub const MAX_CHANGES_PER_ENTRY: usize = 200;

/// Proposals that may wait for their commit. Further writers wait.
const MAX_PENDING_TRANSACTIONS: usize = 4096;

/// A handle to the replicated store. Clones share it.
#[derive(Clone)]
pub struct Store {
    pub(crate) shared: Arc<StoreInner>,
}

/// The state that all handles share.
pub(crate) struct StoreInner {
    /// Held while a transaction runs, so that transactions run one after the other in the order of
    /// their arrival.
    writer: WriteLock,
    room: Arc<Semaphore>,
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
}

impl Store {
    /// Creates a store without raft. Writes commit at once, and are lost with the store.
    pub fn in_memory() -> Self {
        Store::in_memory_with(Arc::new(SystemClock))
    }

    /// As [`Store::in_memory`], with a clock.
    pub fn in_memory_with(clock: Arc<dyn Clock>) -> Self {
        Store::new(View::default(), Access::Direct(usize::MAX), clock)
    }

    pub(crate) fn new(view: View, access: Access, clock: Arc<dyn Clock>) -> Self {
        let shared = StoreInner {
            writer: WriteLock::default(),
            room: Arc::new(Semaphore::new(MAX_PENDING_TRANSACTIONS)),
            clock,
            state: Mutex::new(State::new(view, access)),
        };
        Store {
            shared: Arc::new(shared),
        }
    }

    /// The time of day on the clock of [`Tx::now`]. Code that waits for a stored time reads this clock.
    pub fn now(&self) -> SystemTime {
        skep_objects::timestamp::system_time(&self.shared.clock.now())
    }

    /// The committed state, as far as this member knows it.
    pub fn view(&self) -> View {
        self.shared.state().committed.clone()
    }

    /// The committed state, and all later changes. No event is missing or repeated.
    pub fn watch(&self) -> (View, Watch) {
        let mut state = self.shared.state();
        let view = state.committed.clone();
        let watch = state.watchers.subscribe(view.clone());
        (view, watch)
    }

    /// Runs a transaction. Returns when it is committed and visible in [`Store::view`].
    ///
    /// The closure sees writes that are proposed and not committed yet. It runs under the write
    /// lock, so it should not wait for anything. If it returns an error, nothing is written. Many
    /// updates may be in flight, and they commit in the order of their closures. Dropping the
    /// future after the closure has run does not cancel the write.
    pub async fn update<T, E>(
        &self,
        f: impl FnOnce(&mut Tx) -> Result<T, E>,
    ) -> Result<T, UpdateError<E>> {
        let room = self.room().await.map_err(UpdateError::Commit)?;
        let turn = self.shared.writer.acquire().await;
        let turn = turn.map_err(UpdateError::Commit)?;
        let mut begun = self.begin().map_err(UpdateError::Commit)?;
        let value = f(&mut begun.tx).map_err(UpdateError::Refused)?;
        let done = self.submit(begun, room).map_err(UpdateError::Commit)?;
        drop(turn);
        done.wait().await.map_err(UpdateError::Commit)?;
        Ok(value)
    }

    /// Runs many small transactions, packed into log entries. An entry has up to
    /// [`MAX_CHANGES_PER_ENTRY`] changes, and a size that always leaves room for another change of
    /// half an entry's size. Returns when all are committed.
    ///
    /// Each closure succeeds or fails alone. Its result has the same position in the answer. Other
    /// writers get their turn between the entries. After an error some entries may be committed.
    /// With [`CommitError::TooLarge`] these are the entries before the one with a change that is
    /// too large for any entry.
    pub async fn batch<T, E, F>(
        &self,
        updates: impl IntoIterator<Item = F>,
    ) -> Result<Vec<Result<T, E>>, CommitError>
    where
        F: FnOnce(&mut Tx) -> Result<T, E>,
    {
        let mut updates = updates.into_iter().peekable();
        let mut results = Vec::new();
        let mut last = None;
        while updates.peek().is_some() {
            let room = self.room().await?;
            let _turn = self.shared.writer.acquire().await?;
            let mut begun = self.begin()?;
            let tx = &mut begun.tx;
            while tx.changes().len() < MAX_CHANGES_PER_ENTRY
                && tx.encoded_len() < BATCH_BYTES
                && let Some(update) = updates.next()
            {
                let savepoint = tx.savepoint();
                let result = update(tx);
                if result.is_err() {
                    tx.roll_back(savepoint);
                }
                results.push(result);
            }
            // Entries commit in order. When the last one is committed, all are. When one fails, all
            // later ones do.
            last = Some(self.submit(begun, room)?);
        }
        if let Some(last) = last {
            last.wait().await?;
        }
        Ok(results)
    }

    /// Returns when one transaction has kept other writers waiting for `timeout`. From then until it ends, writes fail
    /// with [`CommitError::Stalled`].
    pub async fn detect_stall(&self, timeout: Duration) {
        self.shared.writer.detect_stall(timeout).await;
    }

    /// Whether the transaction that [`Store::detect_stall`] found is still running.
    pub fn is_stalled(&self) -> bool {
        self.shared.writer.is_stalled()
    }

    pub fn metrics(&self) -> StoreMetrics {
        let state = self.shared.state();
        let counters = &state.counters;
        StoreMetrics {
            committed: metrics::read(&counters.committed),
            failed: metrics::read(&counters.failed),
            commit_seconds: counters.commit.read(),
            pending: state.pending() as u64,
            watchers: state.watchers.len() as u64,
        }
    }

    async fn room(&self) -> Result<OwnedSemaphorePermit, CommitError> {
        let room = self.shared.room.clone().acquire_owned().await;
        room.map_err(|_| CommitError::Stopped)
    }

    /// Begins a transaction. The caller has the write lock.
    fn begin(&self) -> Result<OpenTransaction, CommitError> {
        let state = self.shared.state();
        let below = match &state.access {
            Access::Refused(why) => return Err(why.clone()),
            Access::Direct(limit) => WriteTarget::Memory(*limit),
            Access::Leader(proposer) => WriteTarget::Raft(proposer.clone()),
        };
        let version = state.next_version();
        let tx = Tx::new(state.speculative.clone(), version, self.shared.clock.now());
        Ok(OpenTransaction {
            tx,
            failures: state.failures,
            below,
        })
    }

    /// Proposes a transaction. The caller has had the write lock since [`Store::begin`].
    fn submit(
        &self,
        begun: OpenTransaction,
        room: OwnedSemaphorePermit,
    ) -> Result<SubmittedTransaction, CommitError> {
        let OpenTransaction {
            tx,
            failures,
            below,
        } = begun;
        let (view, events, version) = tx.into_parts();
        let proposal = match below {
            _ if events.is_empty() => None,
            WriteTarget::Raft(proposer) => Some((proposer.encode(&events)?, proposer)),
            WriteTarget::Memory(limit) => {
                check_size(&events, limit)?;
                None
            }
        };
        let mut state = self.shared.state();
        if state.failures != failures {
            // The state on which the transaction was based no longer exists. Nothing was proposed.
            return Err(state.refusal());
        }
        if events.is_empty() {
            // The transaction may have read writes in flight. Its answer must not come before their
            // commit.
            return Ok(SubmittedTransaction(state.join_last()));
        }
        let Some((encoded, proposer)) = proposal else {
            state.commit_direct(view, version, events);
            return Ok(SubmittedTransaction(None));
        };
        let (waiter, done) = oneshot::channel();
        let id = encoded.id;
        proposer.propose(encoded);
        let waiters = vec![waiter];
        state.push(
            PendingTransaction {
                id,
                events: events.into(),
                after: view,
                waiters,
                since: metrics::now(),
                _room: room,
            },
            version,
        );
        Ok(SubmittedTransaction(Some(done)))
    }
}

#[cfg(feature = "testing")]
impl Store {
    /// Refuses transactions from now on, like a member that does not lead.
    pub fn refuse(&self, why: CommitError) {
        self.shared.state().refuse(why);
    }

    /// Accepts transactions of up to this size, in memory.
    pub fn accept_up_to(&self, limit_bytes: usize) {
        self.shared.state().access = Access::Direct(limit_bytes);
    }
}

impl StoreInner {
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// A running transaction, and the state on which it is based.
struct OpenTransaction {
    tx: Tx,
    failures: u64,
    below: WriteTarget,
}

enum WriteTarget {
    /// To raft, by the leader.
    Raft(Arc<dyn Proposer>),
    /// To memory only, up to this size.
    Memory(usize),
}

fn check_size(events: &[Event], limit: usize) -> Result<(), CommitError> {
    if limit == usize::MAX {
        return Ok(());
    }
    let bytes = events.iter().map(Event::encoded_len).sum();
    if bytes > limit {
        return Err(CommitError::TooLarge { bytes, limit });
    }
    Ok(())
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.shared.state();
        f.debug_struct("Store")
            .field("version", &state.committed.version())
            .field("pending", &state.pending())
            .finish_non_exhaustive()
    }
}
