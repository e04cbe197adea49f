//! The control API: what users ask of the swarm. Requests come from the HTTP API of this manager or
//! of another one. Each is one transaction or one read of the store; none waits for its effects.

pub mod cluster;
pub mod config;
pub mod extension;
mod filter;
mod in_use;
pub mod members;
pub mod network;
pub mod node;
pub mod replicated_volume;
pub mod secret;
pub mod server;
pub mod service;
pub mod task;
pub mod validate;
pub mod volume;

#[cfg(test)]
mod tests;

use crate::control_error as error;
pub use members::{Member, Members};
pub use server::ControlServer;
