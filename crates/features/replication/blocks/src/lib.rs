//! Block replication. A volume is a file system in an image file; another node has a replica of the file, which is
//! brought up to date every few seconds.
//!
//! - [`Ranges`]: what of an image is still to be sent.
//! - [`stream`]: the wire format.
//! - [`send`]: one round of replication, from a file system in use.
//! - [`ReplicaImage`]: the other end. [`InPlaceWriter`] is that of a synchronous volume.
//! - [`ImageReader`]: reads an image past the host's page cache.
//! - [`hashes`]: compares two images, when the record of written blocks is lost.
//! - [`scrub`]: compares a part of them, to find damage.
//!
//! **Invariants.** A replica is a snapshot of the whole file system, also after a crash of its node. The file system is
//! frozen only while the last changes are read, never for the network.

pub mod direct_io;
#[doc(hidden)]
pub mod fuzz;
pub mod hashes;
mod in_place;
mod ranges;
mod reader;
mod replica;
pub mod scrub;
pub mod send;
mod spool;
pub mod stream;

pub use in_place::InPlaceWriter;
pub use ranges::{Range, Ranges};
pub use reader::ImageReader;
pub use replica::{Base, GroupSnapshot, Parcel, ReplicaError, ReplicaImage, Snapshot};

/// Images are read, sent and written in blocks of this size.
pub const BLOCK: u64 = 4096;
