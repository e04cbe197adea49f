//! Local volumes and directories on the leader: the link between the nodes and the manager's records.
//!
//! The scheduler and the orchestrator decide by those records (`skep_manager::local_data`).
//!
//! - `reports`: stores what nodes have, and how far their moves are.
//! - `assignments`: what nodes are to copy, to look for and to watch.
//! - `problems`: starts without data, and moves that fail.
//! - `claimed`: what `volume prune` leaves alone.
//! - `cleanup`: removes records that are no longer needed.

mod api;
mod assignments;
mod claimed;
mod cleanup;
mod order;
mod problems;
mod reports;
mod server;
mod service;

pub use api::LocalDataFeature;
pub use service::LocalDataLeader;

#[cfg(test)]
mod tests;
