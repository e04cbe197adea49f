//! Why a write failed.

use skep_objects::ErrorKind;

use crate::tx::TxError;

/// Why a transaction was not committed, or may not be.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// This member does not lead. Nothing was proposed.
    #[error("this manager is not the leader of the swarm")]
    NotLeader,
    /// Leadership was lost before the commit was known. Whether the write takes effect is unknown.
    #[error(
        "leadership was lost before the change was known to be committed: it may or may not have been applied"
    )]
    LeadershipLost,
    /// Leadership is being handed over. Nothing was proposed.
    #[error("leadership is being transferred to another manager")]
    Transferring,
    /// The transaction is too large for a log entry.
    #[error(
        "a change of {bytes} bytes is larger than {limit} bytes, the most that can be replicated at once"
    )]
    TooLarge { bytes: usize, limit: usize },
    /// This manager's disk is full, so it does not write. Whether writes in flight take effect is
    /// unknown.
    #[error("the disk of this manager is full, it is read-only until space is freed: {0}")]
    ReadOnly(String),
    /// This manager's disk does not respond, so it takes no part in the quorum. Nothing was proposed.
    #[error(
        "the disk of this manager is not responding, it does not participate in the quorum until it recovers"
    )]
    Hanging,
    /// Another transaction has held the write lock for too long. Nothing was proposed.
    #[error(
        "the manager is stuck in a transaction and accepts no writes: restart its daemon if this persists"
    )]
    Stalled,
    /// The member was stopped, or removed from the cluster.
    #[error("this manager's store is stopped")]
    Stopped,
}

impl CommitError {
    /// The sort of failure.
    pub fn kind(&self) -> ErrorKind {
        match self {
            CommitError::TooLarge { .. } => ErrorKind::InvalidArgument,
            CommitError::NotLeader
            | CommitError::LeadershipLost
            | CommitError::Transferring
            | CommitError::ReadOnly(_)
            | CommitError::Hanging
            | CommitError::Stalled
            | CommitError::Stopped => ErrorKind::Unavailable,
        }
    }
}

/// Why [`Store::update`](crate::Store::update) failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UpdateError<E> {
    /// The transaction's closure returned an error. Nothing was written.
    #[error(transparent)]
    Refused(E),
    /// The write was not committed, or may not be.
    #[error(transparent)]
    Commit(CommitError),
}

impl<E> UpdateError<E> {
    /// Converts either error into the caller's own.
    pub fn into<O: From<E> + From<CommitError>>(self) -> O {
        match self {
            UpdateError::Refused(error) => error.into(),
            UpdateError::Commit(error) => error.into(),
        }
    }
}

impl UpdateError<TxError> {
    /// The sort of failure.
    pub fn kind(&self) -> ErrorKind {
        match self {
            UpdateError::Refused(error) => error.kind(),
            UpdateError::Commit(error) => error.kind(),
        }
    }
}
