//! Syncs a folder with the peer's: the sender lists its entries, in order; the receiver asks for the
//! files that differ from those it has, and removes what was not listed.
//!
//! - [`Folder`]: what is sent: a folder and which parts of it.
//! - [`send`], [`receive`]: the two sides, each on its own thread, because they do blocking I/O.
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

/// The reason why a folder transfer failed.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    /// A local I/O error.
    #[error("{0}: {1}")]
    File(PathBuf, #[source] std::io::Error),
    /// The peer violated the protocol.
    #[error("{0}")]
    Protocol(String),
    /// The peer reported an error.
    #[error("{0}")]
    Peer(String),
    /// The peer disconnected.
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
