//! The errors of backups and restores.

use std::io;

use skep_engine::EngineError;
use skep_objects::ErrorKind;
use skep_restic::FailureKind;

/// An error of a backup or restore.
#[derive(Debug, thiserror::Error)]
pub enum BackupFailure {
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The backup worker failed.
    #[error("{message}")]
    Job { kind: FailureKind, message: String },
    #[error("start a process for the backup: {0}")]
    Start(io::Error),
    #[error("a backup or restore of volume {0} is in progress")]
    Busy(String),
    #[error("volume {volume} is in use by {users}: stop these containers, or use --force")]
    InUse { volume: String, users: String },
    #[error(
        "{user} has mounted {subpath} of volume {volume}, which the restore would replace: stop it, or scale its service to 0"
    )]
    SubpathInUse {
        volume: String,
        subpath: String,
        user: String,
    },
    #[error(
        "the new node has a volume {volume} that is not from its backups, because a task has started without the data. To \
         discard that content, run `skep volume restore --force --at {backup:.8} {volume}` on that node, and restart the task"
    )]
    NotRecovered { volume: String, backup: String },
    #[error("{what} the volume's files: {source}")]
    Files {
        what: &'static str,
        source: io::Error,
    },
    #[error("{which} failed in {container}: {why}")]
    Command {
        which: &'static str,
        container: String,
        why: String,
    },
    /// The labels or the containers do not say how to handle a database.
    #[error("{0}")]
    Setup(String),
    /// What a backup has is not what it should have, or the database does not start with it.
    #[error("{0}")]
    Unusable(String),
    #[error("{why}")]
    NoSpace { why: String },
    #[error("{0}")]
    TestFailed(String),
    #[error("the images of the swarm: {0}")]
    Images(#[from] skep_image::ImageError),
    #[error("no backup destination is given, and daemon.json has no backup-to")]
    NoDestination,
    #[error("backup-credentials of daemon.json: {0}")]
    Credentials(String),
    #[error("secret {name} of the label skep.backup.secret: {why}")]
    Secret { name: String, why: String },
    /// There is a new backup, but it lacks files or the retention failed.
    #[error("backup {id} was made, but {problem}")]
    Partial { id: String, problem: String },
    #[error("the backup was cancelled")]
    Cancelled,
    #[error("the backup was cancelled, because the volume is no longer available on this node")]
    Moved,
    #[error(
        "the volume's writes wait for a replica: bring one back, or change sync=strict to sync=true"
    )]
    Stalled,
    #[error("volume {0} belongs to the same backup, and is not available on this node")]
    CompanionUnavailable(String),
    #[error("the repository has no such swarm backup")]
    NoSwarmBackup,
    #[error("the repository is damaged")]
    Damaged,
    #[error("the backup thread panicked")]
    Broken,
}

pub type Result<T> = std::result::Result<T, BackupFailure>;

impl From<BackupFailure> for skep_api::ApiError {
    fn from(error: BackupFailure) -> Self {
        Self::new(error.kind(), error.to_string())
    }
}

impl BackupFailure {
    /// For `map_err`: `what` is a verb for the volume's files.
    pub(crate) fn files<E: Into<Box<dyn std::error::Error + Send + Sync>>>(
        what: &'static str,
    ) -> impl FnOnce(E) -> Self {
        move |error| {
            let source = io::Error::other(error);
            Self::Files { what, source }
        }
    }

    /// Without what a database has printed, which can quote its data. Viewers and alert channels get only this.
    pub(crate) fn summary(&self) -> String {
        match self {
            Self::Command { which, .. } => {
                format!("{which} has not succeeded, and `skep volume test-restore` shows why")
            }
            other => other
                .to_string()
                .lines()
                .next()
                .unwrap_or_default()
                .to_owned(),
        }
    }

    /// Whether the repository can be read, and has no such backup.
    pub(crate) fn is_no_backup(&self) -> bool {
        matches!(
            self,
            Self::Job {
                kind: FailureKind::NotFound,
                ..
            }
        )
    }

    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Engine(error) => error.kind(),
            Self::Job { kind, .. } => match kind {
                FailureKind::Invalid => ErrorKind::InvalidArgument,
                FailureKind::NotFound => ErrorKind::NotFound,
                FailureKind::Conflict => ErrorKind::Conflict,
                FailureKind::Internal => ErrorKind::Internal,
            },
            Self::Busy(_)
            | Self::InUse { .. }
            | Self::SubpathInUse { .. }
            | Self::NotRecovered { .. }
            | Self::Moved
            | Self::Stalled
            | Self::CompanionUnavailable(_) => ErrorKind::Conflict,
            Self::NoSwarmBackup => ErrorKind::NotFound,
            Self::NoDestination | Self::Setup(_) => ErrorKind::InvalidArgument,
            Self::Command { .. }
            | Self::Unusable(_)
            | Self::NoSpace { .. }
            | Self::TestFailed(_)
            | Self::Images(_)
            | Self::Credentials(_)
            | Self::Secret { .. }
            | Self::Start(_)
            | Self::Files { .. }
            | Self::Partial { .. }
            | Self::Cancelled
            | Self::Damaged
            | Self::Broken => ErrorKind::Internal,
        }
    }
}
