//! A backup of a swarm: every object of the store at one point in time, encrypted with a key.
//!
//! A manager makes the backup from its own replica, with or without a quorum, while the swarm keeps
//! running. A node outside any swarm can restore it. The restored swarm has one manager and the
//! same objects, tokens and CA, so that workers find it again. See docs/internals/backup.md.

mod capture;
mod file;
mod restore;

pub use capture::capture;
pub use file::{BackupError, Header, open, seal};
pub use restore::{Restoration, RestoreError};
