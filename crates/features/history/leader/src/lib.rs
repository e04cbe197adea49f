//! Keeps the last failures of each service, and the last outages of nodes and elections, for longer than tasks and events exist.
//!
//! **Invariants.** Every record is bounded. Nothing depends on them, so what happens during an election may be missing.

mod api;
mod events;
mod records;
mod service;

pub use api::HistoryFeature;
