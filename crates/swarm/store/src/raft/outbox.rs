//! Passes the proposals of the store's writers to raft, in order, during one term of leadership.

use std::fmt;
use std::sync::Arc;

use crate::codec::{MAX_ENTRY_BYTES, encode_request};
use crate::state::{EncodedProposal, Proposer};
use crate::tables::event::Event;
use crate::update::CommitError;
use parking_lot::Mutex;

/// Wakes the thread that drives raft.
pub(crate) type Wake = Arc<dyn Fn() + Send + Sync>;

/// Proposals that raft has not received yet.
pub(crate) struct Outbox {
    queue: Mutex<Vec<EncodedProposal>>,
    last_id: std::sync::atomic::AtomicU64,
    wake: Wake,
}

impl Outbox {
    /// Creates an outbox. Its proposals get ids from `first_id` on.
    pub(crate) fn new(first_id: u64, wake: Wake) -> Self {
        Outbox {
            queue: Mutex::default(),
            last_id: first_id.into(),
            wake,
        }
    }

    /// An id that no other proposal of this member has.
    pub(crate) fn next_id(&self) -> u64 {
        self.last_id
            .fetch_add(1, std::sync::atomic::Ordering::Relaxed)
    }

    pub(crate) fn len(&self) -> usize {
        self.queue.lock().len()
    }

    /// Removes and returns all proposals.
    pub(crate) fn take(&self) -> Vec<EncodedProposal> {
        std::mem::take(&mut self.queue.lock())
    }
}

impl Proposer for Outbox {
    fn encode(&self, events: &[Event]) -> Result<EncodedProposal, CommitError> {
        let id = self.next_id();
        let data = encode_request(id, events);
        if data.len() > MAX_ENTRY_BYTES {
            return Err(CommitError::TooLarge {
                bytes: data.len(),
                limit: MAX_ENTRY_BYTES,
            });
        }
        Ok(EncodedProposal { id, data })
    }

    fn propose(&self, proposal: EncodedProposal) {
        self.queue.lock().push(proposal);
        (self.wake)();
    }
}

impl fmt::Debug for Outbox {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbox").finish_non_exhaustive()
    }
}
