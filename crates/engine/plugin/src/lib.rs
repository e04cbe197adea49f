//! Docker's plugins, as whoever uses them knows them: found by name and capability, and asked over HTTP.
//!
//! A plugin is a program that listens on a socket: one that somebody runs on the host and tells of by a file in a
//! known directory, or a managed one, which is an image that the daemon runs. [`Plugins`] has both. The modules that
//! are named after a capability have its calls with their types.
//!
//! **Invariants.** Every call has a deadline, and holds up nothing but itself. Errors name the plugin. What a plugin
//! answers is bounded.

mod address;
pub mod authorization;
mod capability;
mod client;
mod discovery;
mod error;
pub mod fuzz;
pub mod ipam;
pub mod log;
pub mod network;
mod paths;
mod plugin;
mod registry;
pub mod secret;
pub mod volume;

pub use address::{Address, TlsSettings};
pub use capability::Capability;
pub use client::{LONG_TIMEOUT, TIMEOUT};
pub use error::{Failure, PluginError};
pub use plugin::{Managed, Plugin};
pub use registry::{PluginUse, Plugins, PluginsConfig};
