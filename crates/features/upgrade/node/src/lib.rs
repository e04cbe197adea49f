//! A node's part of `swarm upgrade`: receives a file, checks it, and restarts the daemon with it.
//!
//! **Invariants.** A new program stays only if a client confirms, through that program, that the node is healthy. The
//! rollback depends on neither version: it is a shell script, which also runs on nodes that are upgraded over SSH.

mod api;
mod problems;
mod upgrader;

pub use api::UpgradeFeature;
