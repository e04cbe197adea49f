//! The build cache.
//!
//! Below the builder's directory:
//!
//! ```text
//! snapshots/<26 hex>/diff          what one step wrote, as an overlayfs layer
//! snapshots/<26 hex>/record.json   what the cache knows of it
//! mounts/<26 hex>/data             a directory of `RUN --mount=type=cache`, with its record beside it
//! folders/<26 hex>                 a client's folder as it was last
//! scratch/                         of builds under way; emptied at start
//! ```
//!
//! **Invariants.** A snapshot is never written to once it is stored. Its record tells whether it was synced
//! to disk; if not, it is gone after a loss of power. Images are made of links to snapshots: one that is
//! evicted is handed to the image store first.

mod entries;
mod folders;
mod mounts;
mod record;
mod snapshots;
mod store;
mod superseded;

pub use entries::{CacheEntry, PruneOptions, Pruned};
pub(crate) use record::{Record, now};
pub(crate) use snapshots::Snapshot;
pub(crate) use store::Cache;
