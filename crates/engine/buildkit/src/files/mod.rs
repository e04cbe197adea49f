//! Syncs a folder with the peer's: the sender lists its entries, in order; the receiver asks for the
//! files that differ from those it has, and removes what was not listed.
//!
//! - [`Folder`]: what is sent: a folder and which parts of it.
//! - [`send`], [`receive`]: the two sides, each on a thread of its own, for they wait for the disk.
//! - [`transfer`]: connects them with gRPC's streams, or with each other.
//!
//! Invariant: whatever the sender says, the receiver writes nothing outside of its folder.

pub mod folder;
mod follow;
mod mode;
pub mod receive;
pub mod send;
#[cfg(test)]
mod tests;
pub mod transfer;

use std::path::{Path, PathBuf};

pub use crate::proto::fsutil::types::packet::PacketType;
pub use crate::proto::fsutil::types::{Packet, Stat};
pub use folder::Folder;
pub use transfer::{mirror, receive_folder, send_folder};

/// Why a folder was not brought over.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    /// A file or folder on this side.
    #[error("{0}: {1}")]
    File(PathBuf, #[source] std::io::Error),
    /// The peer violated the protocol.
    #[error("{0}")]
    Protocol(String),
    /// The other side gave up, and said why.
    #[error("{0}")]
    Peer(String),
    /// The other side is gone.
    #[error("the file transfer was interrupted")]
    Gone,
}

impl TransferError {
    /// An error about `path`.
    fn at(path: impl AsRef<Path>) -> impl FnOnce(std::io::Error) -> Self {
        let path = path.as_ref().to_owned();
        move |error| Self::File(path, error)
    }
}
