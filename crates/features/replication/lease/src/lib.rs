//! Who may write to a volume that has copies: one node at a time, whatever happens.
//!
//! The managers keep the [`Lease`] of each volume's loan: the node that holds it, and another one that has a copy and may
//! take over, the *lender*. Each change gives them the next number.
//!
//! - Without a lender nobody can take over, and the holder writes without limit.
//! - With one, the holder writes as long as the lender's last promise lasts. It asks for a new one every second. The
//!   lender takes over when its promise has run out, by its own clock and with a margin.
//!
//! So no clock of a manager matters, and a swarm without managers goes on: they are only needed to change the terms. If
//! the lender falls silent, the holder has the managers strike it off.
//!
//! - [`lease`]: what managers write down, and who may change it how.
//! - [`lease_state`]: one node's part in one loan.
//! - [`replica_set`]: the terms, and on which nodes the volume lies. [`plan`] makes the next one.
//! - [`messages`]: what managers and nodes tell each other.
//! - [`options`]: what people ask of such a volume, and [`status`]: what they are told of it.
//!
//! **Invariants.** No clock, no I/O, no randomness: time is an argument. What [`LeaseState::saved`] says is on disk before a
//! message leaves. `tests/sim` plays thousands of bad days and looks for two writers.

pub mod lease;
pub mod lease_state;
pub mod messages;
pub mod options;
pub mod plan;
pub mod replica_set;
pub mod status;

pub use lease::{Lease, Request};
pub use lease_state::{LeaseState, Message, Saved, Writing};
pub use options::{DRIVER, VolumeOptions};
pub use replica_set::{Failover, Member, ReplicaSet};
pub use skep_objects::OBSTACLE_LABEL;
pub use skep_objects::records::notes::VolumeRecord;

use std::time::Duration;

/// How long a promise lasts for the holder, from when it asked.
pub const LEASE_DURATION: Duration = Duration::from_secs(5);
/// How long the lender keeps it, from when it was given: clocks may run apart by a tenth, and the end of all writing takes
/// a moment.
pub const LEASE_GRACE: Duration = Duration::from_millis(5750);
/// Between two requests by which the holder has its loan prolonged.
pub const RENEW_INTERVAL: Duration = Duration::from_secs(1);
/// A lender that is silent for this long is struck off.
pub const STANDBY_TIMEOUT: Duration = Duration::from_millis(2500);
