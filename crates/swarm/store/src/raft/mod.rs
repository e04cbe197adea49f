//! A member of the quorum.
//!
//! - [`RaftNode`] is the handle to a member that runs on its own thread.
//! - [`replica::Replica`] is the member: a state machine without clock, network or threads.
//! - [`core::RaftCore`] is the interface to raft itself, which is in `consensus`.
//! - [`Membership`] has the members. [`Transport`] sends messages to them.

mod config;
mod consensus;
pub(crate) mod core;
mod delays;
mod membership;
mod node;
mod outbox;
pub(crate) mod replica;
mod status;
#[cfg(feature = "testing")]
mod stepped;
mod transport;
mod watchdog;

pub use self::config::{RaftConfig, SnapshotPolicy, Start};
pub use self::core::Role;
pub use self::membership::{Member, Membership, MembershipError};
pub use self::node::{RaftNode, StartError};
pub use self::replica::{ConfError, OpenError};
pub use self::status::{Health, RaftStatus};
#[cfg(feature = "testing")]
pub use self::stepped::SteppedMember;
pub use self::transport::Transport;
