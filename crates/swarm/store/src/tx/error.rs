//! Why a change of the store is refused.

use skep_objects::ErrorKind;

use crate::tables::object::Kind;

/// Why a transaction may not write an object.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TxError {
    /// The id is taken.
    #[error("{kind} {id} already exists")]
    Exists {
        /// Kind of the object.
        kind: Kind,
        id: String,
    },
    /// No object of this id.
    #[error("{kind} {id} not found")]
    NotFound {
        /// Kind of the object.
        kind: Kind,
        /// The id asked for.
        id: String,
    },
    /// Another object of the kind has the name.
    #[error("name conflicts with an existing object")]
    NameConflict {
        /// Kind of the objects.
        kind: Kind,
        /// The name that both want.
        name: String,
        /// The object that has it.
        holder: String,
    },
    /// The object was written since the caller read it.
    #[error("{}", skep_objects::api::error::OUT_OF_SEQUENCE)]
    OutOfSequence {
        /// Kind of the object.
        kind: Kind,
        id: String,
        /// The version that the caller read.
        given: u64,
        /// The version in the store.
        stored: u64,
    },
    /// A resource whose kind is the name of no extension.
    #[error("resource kind {kind} is not known")]
    UnknownResourceKind {
        /// The kind it names.
        kind: String,
    },
    /// A record that cannot be decoded must stay as it is.
    #[error(transparent)]
    Unreadable(#[from] skep_objects::records::UnreadableRecord),
    /// The change needs a shape of a record that not every manager reads yet.
    #[error("{what} needs a finished upgrade of all managers: {cause}")]
    NeedsFormat {
        /// What was refused.
        what: String,
        /// What holds the format back.
        cause: String,
    },
}

impl TxError {
    /// The sort of failure.
    pub fn kind(&self) -> ErrorKind {
        match self {
            TxError::Exists { .. } | TxError::NameConflict { .. } => ErrorKind::AlreadyExists,
            TxError::NotFound { .. } => ErrorKind::NotFound,
            TxError::OutOfSequence { .. } => ErrorKind::Conflict,
            TxError::UnknownResourceKind { .. } => ErrorKind::InvalidArgument,
            TxError::Unreadable(_) | TxError::NeedsFormat { .. } => ErrorKind::Conflict,
        }
    }
}
