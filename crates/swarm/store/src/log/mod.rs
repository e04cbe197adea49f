//! The raft log and the snapshots on disk. `docs/internals/raft-on-disk.md` shows the format.
//!
//! - [`frame`]: the encrypted data of one fsync, with a checksum.
//! - [`segment`]: a file of frames. It distinguishes a torn end from damage.
//! - [`record`]: the content of a log frame.
//! - [`Log`]: all segments as one log.
//! - [`snapshot_file`]: a whole store in one file.

pub(crate) mod frame;
pub(crate) mod record;
pub(crate) mod segment;
pub(crate) mod snapshot_file;
mod wal;

pub(crate) use record::Identity;
pub(crate) use wal::{AppendError, Base, Log, RecoveredLog, WriteSizes, is_full};

use std::io;

/// Why the files on disk cannot be used. They were not changed.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The disk operation failed.
    #[error("{action} {file}: {source}")]
    Disk {
        /// The operation.
        action: &'static str,
        file: String,
        /// The system's error.
        source: io::Error,
    },
    /// Acknowledged data is damaged.
    #[error(
        "{file} is damaged at byte {offset}: {what}; if the swarm has a quorum without this \
         manager, remove the directory that holds the file and join again, else restore it from a \
         backup"
    )]
    Corrupt {
        file: String,
        /// The position of the damaged frame.
        offset: u64,
        /// The damage.
        what: String,
    },
    /// The file is encrypted with another key.
    #[error("{file} is not encrypted with the given key")]
    WrongKey { file: String },
    /// A newer program wrote the file.
    #[error("{file} has format version {version}, this program knows version {known}")]
    Version {
        file: String,
        /// The file's version.
        version: u32,
        /// The newest version that this program knows.
        known: u32,
    },
    /// A required file is missing.
    #[error("{file} is missing, though {needed_by} needs it; restore it from a backup")]
    Missing {
        file: String,
        /// The file that refers to it.
        needed_by: String,
    },
}
