//! WireGuard in user space, for kernels without it: a process that outlives the daemon, and the daemon's client of it.
//!
//! The daemon opens the device and the UDP socket and passes them on, so the process needs no privileges.

mod batch;
mod client;
mod engine;
mod peer;
mod peers;
mod protocol;
mod server;

pub(crate) use self::client::{ProcessControl, TunnelProcess};
pub use self::server::{TUNNEL_ROLE, serve_tunnel, tunnel_main};
