//! Storage backends for repositories: write-once files in a few folders.

mod folder;
mod s3;
mod sftp;

use std::io;
use std::ops::Range;

use crate::destination::{Credentials, Destination, DestinationKind};
use crate::error::Result;

/// What files of a repository are for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileKind {
    Config,
    Key,
    Lock,
    Snapshot,
    Index,
    Pack,
}

impl FileKind {
    /// The folders of a repository.
    const FOLDERS: [Self; 5] = [
        Self::Key,
        Self::Lock,
        Self::Snapshot,
        Self::Index,
        Self::Pack,
    ];

    pub(crate) fn folder(self) -> &'static str {
        match self {
            Self::Config => "",
            Self::Key => "keys",
            Self::Lock => "locks",
            Self::Snapshot => "snapshots",
            Self::Index => "index",
            Self::Pack => "data",
        }
    }

    /// The path of a file below the repository.
    pub(crate) fn path(self, name: &str) -> String {
        match self {
            Self::Config => "config".to_owned(),
            // Packs are many.
            Self::Pack => format!("data/{}/{name}", name.get(..2).unwrap_or_default()),
            kind => format!("{}/{name}", kind.folder()),
        }
    }
}

/// Storage for files. Each call may come from any thread, has a deadline, and retries transient errors.
pub(crate) trait Store: Send + Sync + std::fmt::Debug {
    /// Makes the store ready for its first file.
    fn prepare(&self) -> io::Result<()>;
    /// Names and sizes of all files of a kind. A listing that may be incomplete is an error.
    fn list(&self, kind: FileKind) -> io::Result<Vec<(String, u64)>>;
    /// A file, or a part of it.
    fn read(&self, kind: FileKind, name: &str, part: Option<Range<u64>>) -> io::Result<Vec<u8>>;
    /// Writes a file as a whole: others see all of it, or nothing.
    fn write(&self, kind: FileKind, name: &str, content: &[u8]) -> io::Result<()>;
    /// Writes `config` as a whole, and fails if it exists. Some servers refuse this, and some overwrite the file.
    fn create_config(&self, content: &[u8]) -> io::Result<()>;
    fn remove(&self, kind: FileKind, name: &str) -> io::Result<()>;
}

/// Connects to a destination.
pub(crate) fn open(destination: &Destination, credentials: &Credentials) -> Result<Box<dyn Store>> {
    match &destination.kind {
        DestinationKind::Folder(path) => Ok(Box::new(folder::Folder::new(path))),
        DestinationKind::S3(bucket) => Ok(Box::new(s3::S3::open(
            &destination.to_string(),
            bucket,
            credentials,
        )?)),
        DestinationKind::Sftp(folder) => Ok(Box::new(sftp::Sftp::new(folder))),
    }
}

/// For the fuzzer.
pub(crate) fn read_listing(bytes: &[u8]) {
    s3::read_listing(bytes);
}

/// For the fuzzer.
pub(crate) fn read_sftp(bytes: &[u8]) {
    sftp::read_packet(bytes);
}
