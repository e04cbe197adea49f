//! The leader's part in an encrypted swarm. It tells each node who the others are, and turns encryption on and off. The
//! nodes choose their paths themselves.
//!
//! - `members`: the nodes, from the store and from their reports.
//! - `switch`: decides when the next stage of a switch begins, and which MTU the swarm has.
//! - `automatic`: decides when the leader begins a switch by itself.
//! - `guests`: the hosts that test their path before they join.
//! - `status`: describes paths, and what is wrong with them.
//! - `leading`: the state of one term, and its loop. `updates` is what it tells one node.
//! - `server` and `service` plug it into the manager, `api` into the daemon.
//!
//! **Invariant.** A stage begins only when every node has applied the one before it, so no two nodes are more than one
//! mode apart.

mod api;
mod automatic;
mod guests;
mod leading;
mod members;
mod server;
mod service;
mod status;
mod switch;
mod updates;

pub use api::EncryptionFeature;

/// The name of this feature's check in `swarm doctor`.
const CHECK: &str = "encryption";
