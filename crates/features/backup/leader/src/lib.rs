//! The leader's part of backups. Nodes get the current policy, the last run and the credentials of their volumes from
//! it, and it backs the swarm up on a schedule.
//!
//! **Invariants.** A node reads and writes only the runs of volumes of which it has a replica or a task.

pub mod deployed;
mod last_mounts;
pub mod lost_nodes;
mod secrets;
mod service;
mod states;
mod swarm;

pub use service::VolumeBackups;
pub use swarm::{Daemon, Repository, Stored, SwarmBackups};
