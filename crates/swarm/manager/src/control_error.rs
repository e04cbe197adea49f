//! Why the control API refuses a request. The texts are those that Docker's clients show.

use skep_objects::ErrorKind;
use skep_rpc::code_of;
use skep_store::{CommitError, TxError};
use tonic::{Code, Status};

/// A refusal of a control request.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// The request is invalid, whatever the state of the swarm.
    #[error("{0}")]
    Invalid(String),
    /// An object that the request names does not exist.
    #[error("{0}")]
    NotFound(String),
    /// Users may not do this.
    #[error("{0}")]
    NotAllowed(String),
    /// The current state of the swarm forbids this.
    #[error("{0}")]
    Precondition(String),
    /// Nodes have not answered, so the same request may succeed later.
    #[error("{0}")]
    Unavailable(String),
    /// The name is taken.
    #[error("{0}")]
    Exists(String),
    /// skep does not support this.
    #[error("{0}")]
    Unimplemented(String),
    /// The request is based on an older version of the object.
    #[error("{}", skep_objects::api::error::OUT_OF_SEQUENCE)]
    OutOfSequence,
    /// The store refuses the change.
    #[error(transparent)]
    Commit(#[from] CommitError),
}

impl ControlError {
    /// The error for a request without a required argument.
    pub fn missing_argument() -> Self {
        Self::Invalid("invalid argument".to_owned())
    }

    /// The error for an object that does not exist.
    pub fn not_found(kind: &str, id: &str) -> Self {
        Self::NotFound(format!("{kind} {id} not found"))
    }

    /// The sort of failure.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Invalid(_) => ErrorKind::InvalidArgument,
            Self::NotFound(_) => ErrorKind::NotFound,
            Self::NotAllowed(_) => ErrorKind::NotAllowed,
            Self::Precondition(_) => ErrorKind::Conflict,
            Self::Unavailable(_) => ErrorKind::Unavailable,
            Self::Exists(_) => ErrorKind::AlreadyExists,
            Self::Unimplemented(_) => ErrorKind::NotImplemented,
            Self::OutOfSequence => ErrorKind::Internal,
            Self::Commit(error) => error.kind(),
        }
    }
}

impl From<TxError> for ControlError {
    fn from(error: TxError) -> Self {
        let text = error.to_string();
        match error {
            TxError::Exists { .. } | TxError::NameConflict { .. } => Self::Exists(text),
            TxError::NotFound { .. } => Self::NotFound(text),
            TxError::OutOfSequence { .. } => Self::OutOfSequence,
            TxError::UnknownResourceKind { .. } => Self::Invalid(text),
            TxError::Unreadable(_) | TxError::NeedsFormat { .. } => Self::Precondition(text),
        }
    }
}

impl From<ControlError> for Status {
    fn from(error: ControlError) -> Self {
        let code = match &error {
            ControlError::Invalid(_) => Code::InvalidArgument,
            ControlError::NotFound(_) => Code::NotFound,
            ControlError::NotAllowed(_) => Code::PermissionDenied,
            ControlError::Precondition(_) => Code::FailedPrecondition,
            ControlError::Unavailable(_) => Code::Unavailable,
            ControlError::Exists(_) => Code::AlreadyExists,
            ControlError::Unimplemented(_) => Code::Unimplemented,
            // Docker answers an outdated version with Unknown, which its HTTP server turns into a
            // 500.
            ControlError::OutOfSequence => Code::Unknown,
            ControlError::Commit(error) => code_of(error.kind()),
        };
        Status::new(code, error.to_string())
    }
}
