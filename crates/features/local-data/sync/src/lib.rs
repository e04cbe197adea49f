//! Copies a directory tree over a one-way stream, in rounds, while it is being written.
//!
//! After a round during which nothing wrote to the tree, the copy is exact: contents, holes, hard
//! links, special files, numeric owners, modes, modification times, extended attributes and ACLs.
//! As with `rsync -aHAXS`, access times, inode flags and space reserved by `fallocate` are not
//! copied, mount points are crossed, and what was renamed is sent again.
//!
//! Neither side follows a symbolic link below its root, or opens a fifo or a device. Both need
//! `/proc`, and a file descriptor for each level of the tree, which may have 2,048.
//!
//! # Cost
//!
//! A round lists every directory, reads every file that may have changed, and sends the blocks of
//! 64 KiB that did. Timestamps show all changes only on ext4, XFS, Btrfs and F2FS. On other file
//! systems, each round reads every file.
//!
//! The sender keeps about 200 bytes per file and 512 KiB per GiB of data: 32 bytes per block, or
//! per part of a block between holes. The receiver keeps nothing per file.
//!
//! # Stream format
//!
//! Integers are little-endian. A round is cut into frames at any byte, and ends with a frame's end.
//! An empty frame is a keepalive. Integrity is the transport's job.
//!
//! ```text
//! frame      = bytes                             at most 1 MiB
//! bytes      = length:u32 u8*
//! name       = bytes                             1 to 255, without "/" and NUL, not "." or ".."
//!
//! round      = "skeptre1" number:u64 directory files:u64 bytes:u64     numbers start at 0
//! directory  = entry* end
//! entry      = 1 name                            remove, with everything below it
//!            | 2 name directory                  new directory
//!            | 3 name directory                  changed directory
//!            | 4 name file                       new regular file
//!            | 5 name file                       changed regular file
//!            | 6 name count:u32 name*            hard link to this path from the root
//!            | 7 name target:bytes attributes    symbolic link
//!            | 8 name device:u64 attributes      fifo, socket or device, as the mode says
//! file       = size:u64 change* end
//! change     = 9 offset:u64 bytes                data, at most 64 KiB
//!            | 10 offset:u64 length:u32          hole, at most 64 KiB
//! end        = 0 attributes
//! attributes = mode:u32 uid:u32 gid:u32 seconds:i64 nanoseconds:u32 count:u32 (bytes bytes)*
//! ```
//!
//! A new entry replaces whatever has its name. Attributes end with the names and values of the
//! extended attributes, at most 16 MiB.

mod attributes;
mod error;
#[doc(hidden)]
pub mod fuzz;
mod inode;
mod receive;
mod send;
mod size;
mod wire;

pub use error::SyncError;
pub use receive::Receiver;
pub use send::Sender;
pub use size::size_of_tree;
pub use wire::Round;

#[cfg(test)]
mod tests;
