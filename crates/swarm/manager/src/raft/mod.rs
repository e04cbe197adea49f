//! The managers' quorum over the network.
//!
//! - [`Quorum`] is the handle to this manager's member. It knows the members and the leader, adds
//!   and removes members, and provides the gRPC services. It exists before the member runs, because
//!   the leader checks the health of a joining manager first.
//! - `begin` starts the member. `join` joins the quorum and leaves it.
//! - `peers` has a queue and a task (`peer_sender`) for each other member, which send raft's messages.
//!   `snapshot_sender` sends snapshots.
//! - `announce` tells the others when this manager's address has changed. `resolve` asks them for
//!   the address of an unknown member. `settings` applies the cluster's spec.
//! - `service` and `stream` receive messages from the others. `membership` answers requests to join
//!   and leave. `members` lists the members for the control API. `health` says which parts serve.
//! - [`keys`] has the key that encrypts the log.
//!
//! Invariant: nothing here blocks raft. Messages that cannot be sent are dropped, and raft is notified.

mod announce;
mod begin;
mod health;
mod join;
pub mod keys;
mod leader;
mod members;
mod membership;
mod message_queue;
mod peer_sender;
mod peers;
mod quorum;
mod resolve;
mod service;
mod settings;
mod snapshot_sender;
mod stream;
mod unreachable_members;

pub use begin::{QuorumConfig, QuorumError};
pub use health::Health;
pub use join::{JoinError, QuorumStart};
pub use quorum::{Quorum, RemoveError};

/// The error for a member that was removed. dockerd's managers know the text.
const REMOVED: &str = "raft: member was removed from the cluster";

fn is_removed(status: &tonic::Status) -> bool {
    status.code() == tonic::Code::NotFound && status.message().contains(REMOVED)
}
