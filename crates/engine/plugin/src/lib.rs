//! The client side of Docker's plugins: they are found by name and capability, and called over HTTP.
//!
//! A plugin is a program that listens on a socket: an unmanaged one, which runs on the host and is announced by a
//! file in a known directory, or a managed one, which is an image that the daemon runs. [`Plugins`] has both. The
//! modules that are named after a capability have its calls with their types.
//!
//! **Invariants.** Every call has a deadline, and blocks no other call. Errors name the plugin. The size of a
//! response is bounded.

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
