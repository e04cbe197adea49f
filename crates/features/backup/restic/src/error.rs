//! Errors of creating, finding and restoring backups.

use std::io;

use skep_files::FileError;

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("unsupported backup destination {0:?}: {1}")]
    Destination(String, String),
    /// Credentials are missing or invalid.
    #[error("{0}")]
    Credentials(String),
    #[error("wrong password for the backups in {0}")]
    WrongPassword(String),
    #[error("there are no backups in {0}")]
    NoRepository(String),
    /// The last backup went there.
    #[error(
        "the backups in {0} are gone: is it mounted, and the right destination? \
         To start a new repository there, make a backup by hand"
    )]
    Gone(String),
    #[error(
        "the repository in {0} has backups but no config file: put that file back, or use another destination"
    )]
    ConfigLost(String),
    #[error(
        "the repository in {0} has keys but no config file: another backup is creating it, or was interrupted. If none is running, remove the files in its folder keys"
    )]
    CreationUnfinished(String),
    #[error(transparent)]
    RetentionPolicy(#[from] skep_schedule::InvalidRetentionPolicy),
    #[error("no backup {0}")]
    NoBackup(String),
    #[error("{hosts} have backups of {volume}: say which with --host")]
    SeveralHosts { volume: String, hosts: String },
    #[error("{0}: choose a backup with --at ID")]
    NoSafeDefault(String),
    #[error("{0} is not in the backup of {1}")]
    NotInBackup(String, String),
    #[error("the backups in {destination} are locked by {by}")]
    Locked { destination: String, by: String },
    #[error("the lock on the repository in {0} has expired or was removed")]
    LockLost(String),
    #[error("{0}; if no backup is running, remove this lock file")]
    UnreadableLock(Box<BackupError>),
    /// A listing lacks a file that is known to exist, so it may lack others.
    #[error("the listing of {destination} is incomplete: it lacks {name}")]
    NotListed { name: String, destination: String },
    #[error("{action} {name} in {destination}: {source}")]
    Store {
        action: &'static str,
        name: String,
        destination: String,
        source: io::Error,
    },
    #[error("{name} in {destination} is damaged: {why}")]
    Damaged {
        name: String,
        destination: String,
        why: String,
    },
    #[error(transparent)]
    File(#[from] FileError),
    #[error("the backup was cancelled")]
    Cancelled,
}

pub type Result<T> = std::result::Result<T, BackupError>;

/// The category of an error, which decides the response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum FailureKind {
    /// The caller has to change the request.
    Invalid,
    NotFound,
    Conflict,
    /// A failure of a server, a disk or this program.
    Internal,
}

impl BackupError {
    /// Whether the store says that a file does not exist.
    pub(crate) fn is_not_found(&self) -> bool {
        matches!(self, Self::Store { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }

    #[must_use]
    pub fn kind(&self) -> FailureKind {
        match self {
            Self::Destination(..)
            | Self::RetentionPolicy(_)
            | Self::Credentials(_)
            | Self::WrongPassword(_)
            | Self::NoSafeDefault(_)
            | Self::SeveralHosts { .. } => FailureKind::Invalid,
            Self::NoRepository(_) | Self::NoBackup(_) | Self::NotInBackup(..) => {
                FailureKind::NotFound
            }
            Self::Locked { .. } | Self::CreationUnfinished(_) => FailureKind::Conflict,
            Self::Gone(_)
            | Self::ConfigLost(_)
            | Self::LockLost(_)
            | Self::UnreadableLock(_)
            | Self::NotListed { .. }
            | Self::Store { .. }
            | Self::Damaged { .. }
            | Self::File(_)
            | Self::Cancelled => FailureKind::Internal,
        }
    }
}
