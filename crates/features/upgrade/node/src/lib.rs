//! A node's part of `swarm upgrade`: receives a file, checks it, and restarts the daemon with it.
//!
//! **Invariants.** A new program stays only if a client confirms, through that program, that the node is healthy. The
//! rollback depends on neither version: it is a shell script.

mod api;
mod previous_program;
mod problems;
mod upgrader;

pub use api::UpgradeFeature;
pub use previous_program::{check_staged, is_upgrade_pending};
