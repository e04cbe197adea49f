//! What the client of a build provides while it runs.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use skep_async_trait::async_trait;
use skep_image::RegistryAuth;
use tokio::io::{AsyncRead, AsyncWrite};

/// A request to the client of a build failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The client does not provide that kind of thing.
    #[error("the client does not provide {0}")]
    NotProvided(&'static str),
    /// The client refused or disconnected.
    #[error("{0}")]
    Refused(String),
    /// The connection or a local file.
    #[error("{0}: {1}")]
    Io(String, #[source] std::io::Error),
}

/// A connection in both directions.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// Which files of a folder are asked for.
#[derive(Debug, Clone, Default)]
pub struct FolderRequest {
    /// The folder's name at the client: `context`, `dockerfile`, or that of a named context.
    pub name: String,
    /// Patterns of what is wanted; all if there are none.
    pub include: Vec<String>,
    /// Patterns of `.dockerignore`.
    pub exclude: Vec<String>,
    /// Paths whose symbolic links are followed, with what they lead to.
    pub follow: Vec<String>,
    /// Counts the bytes that have come.
    pub received: Arc<AtomicU64>,
}

/// The client of a build: a session of BuildKit's, or an archive that came with the request.
#[async_trait]
pub trait BuildClient: Debug + Send + Sync {
    /// Names the client's folders from build to build, so that what is here of them is used again; empty if
    /// that is not known.
    fn shared_key(&self) -> String {
        String::new()
    }

    /// A folder that the client sent whole, and that is here while the client is. It is used as it is: no
    /// `.dockerignore` counts.
    fn sent_folder(&self, _name: &str) -> Option<PathBuf> {
        None
    }

    /// Syncs the folder `into` with the client's. Only changed files are transferred. Owners are 0:0,
    /// as BuildKit has them.
    ///
    /// A file that differs is written beside the old one and renamed, never written into: steps have links
    /// to the files.
    async fn sync_folder(&self, request: &FolderRequest, into: &Path) -> Result<(), ClientError>;

    /// The secret `id`; `None` if the client has none of that name.
    async fn secret(&self, id: &str) -> Result<Option<Vec<u8>>, ClientError>;

    /// A connection to the client's SSH agent `id`.
    async fn ssh_agent(&self, id: &str) -> Result<Box<dyn Duplex>, ClientError>;

    /// Credentials for a registry; empty ones if the client has none.
    async fn credentials(&self, registry: &str) -> Result<RegistryAuth, ClientError>;

    /// Sends a folder to the client (`--output type=local`), for the export with this number.
    async fn send_folder(&self, export: usize, from: &Path) -> Result<(), ClientError>;

    /// A file at the client that takes a stream (`--output type=tar`, `oci`, `docker`), for the export with
    /// this number. It is whole once it was shut down.
    async fn send_file(
        &self,
        export: usize,
    ) -> Result<Box<dyn AsyncWrite + Send + Unpin>, ClientError>;

    /// A blob in a folder of the client's that is a cache (`--cache-from type=local`). `store` is
    /// `local:FOLDER`.
    async fn read_blob(
        &self,
        _store: &str,
        _digest: &str,
    ) -> Result<Box<dyn AsyncRead + Send + Unpin>, ClientError> {
        Err(ClientError::NotProvided("caches in folders"))
    }

    /// Takes a blob for such a folder; none if that has it. The blob is whole once it was shut down.
    async fn write_blob(
        &self,
        _store: &str,
        _digest: &str,
        _bytes: u64,
    ) -> Result<Option<Box<dyn AsyncWrite + Send + Unpin>>, ClientError> {
        Err(ClientError::NotProvided("caches in folders"))
    }
}
