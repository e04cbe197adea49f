//! The parts of the simulations.

pub mod chaos;
pub mod clients;
pub mod cluster;
pub mod history;
pub mod host;
mod logs;
pub mod network;
pub mod plan;
pub mod random;
mod roles;
pub mod situations;
mod trace;
mod watched_disk;
