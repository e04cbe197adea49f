//! The leader's part in an encrypted swarm. It tells each node who the others are, and turns encryption on and off. The
//! nodes choose their paths themselves.
//!
//! - `members`: the nodes, from the store and from their reports.
//! - `switch`: decides when the next stage of a switch begins, and which MTU the swarm has.
//! - `status`: describes paths, and what is wrong with them.
//! - `leading`: the state of one term, and its loop. `server` and `service` plug it into the manager, `api` into the daemon.
//!
//! **Invariant.** A stage begins only when every node has applied the one before it, so no two nodes are more than one
//! mode apart.

mod api;
mod leading;
mod members;
mod server;
mod service;
mod status;
mod switch;

pub use api::EncryptionFeature;
