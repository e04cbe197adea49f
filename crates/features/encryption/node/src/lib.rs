//! A node's part in an encrypted swarm. It applies the leader's settings to the tunnel, and chooses by itself whether it
//! sends to each other node directly or through a manager.
//!
//! - `session`: receives the leader's orders, and sends this node's reports.
//! - `runner`: applies the orders and the chosen paths, and writes the reports.
//! - `own_port`: chooses the tunnel's port. `greeter` helps other hosts to choose theirs.
//! - `open_tunnel`: the paths to all nodes, while the tunnel is in use.
//! - `path_watch`: tests the paths to one node; `choice` decides between them, and `mtu` measures the direct one when
//!   `mtu_schedule` says so.
//! - `plain_paths`: tests the paths outside the tunnel, before encryption is turned off.
//! - `pinger`, `tunnel_thread`: sockets inside the tunnel.
//!
//! **Invariants.** Nothing here needs a manager, except new settings and new nodes. No failure turns encryption off.

mod choice;
mod greeter;
mod mtu;
mod mtu_schedule;
mod open_tunnel;
mod orders;
mod own_port;
mod path_watch;
mod pinger;
mod plain_paths;
mod runner;
mod session;
mod tunnel_thread;

pub use session::start;
