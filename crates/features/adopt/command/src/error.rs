//! Errors that prevent or interrupt a migration.

use std::path::PathBuf;

use skep_files::FileError;

pub type Result<T, E = AdoptError> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum AdoptError {
    #[error(transparent)]
    File(#[from] FileError),
    /// One of Docker's files, or the journal, has invalid content.
    #[error("read {}: {why}", path.display())]
    Content { path: PathBuf, why: String },
    /// A request to dockerd or skep that failed.
    #[error("{request}: {why}")]
    Api { request: String, why: String },
    /// Both paths of a rename exist, or neither.
    #[error("move {} to {}: {why}", from.display(), to.display())]
    Rename {
        from: PathBuf,
        to: PathBuf,
        why: &'static str,
    },
    /// A record that the engine cannot make.
    #[error(transparent)]
    Engine(#[from] skep_engine::EngineError),
    #[error(transparent)]
    Image(#[from] skep_image::ImageError),
    #[error(transparent)]
    Bolt(#[from] crate::bolt::BoltError),
    /// The raft log of a dockerd manager.
    #[error(transparent)]
    Etcd(#[from] skep_store::etcd::EtcdError),
    /// The raft log of a skep manager.
    #[error(transparent)]
    Log(#[from] skep_store::LogError),
    /// A node's key and certificates.
    #[error(transparent)]
    Certificates(#[from] skep_rpc::FilesError),
    /// A node's settings.
    #[error(transparent)]
    Node(#[from] skep_node::StateError),
    /// A problem that the user has to fix.
    #[error("{0}")]
    Refused(String),
}

impl AdoptError {
    /// Whether a file or folder is not there.
    pub fn is_missing(&self) -> bool {
        let file = match self {
            Self::File(error) | Self::Image(skep_image::ImageError::File(error)) => error,
            _ => return false,
        };
        file.source.kind() == std::io::ErrorKind::NotFound
    }

    pub fn content(path: impl Into<PathBuf>, why: impl ToString) -> Self {
        Self::Content {
            path: path.into(),
            why: why.to_string(),
        }
    }
}
