//! The write lease of a replicated volume: one node writes at a time, whatever happens.
//!
//! The managers store each volume's [`Lease`]: the *primary*, which writes, and the *standby*, a replica to which the
//! volume may fail over. Each change increments the *epoch*.
//!
//! - Without a standby there is no failover, and the primary writes without a time limit.
//! - With one, the primary writes as long as the standby's last *grant* lasts. It asks for a new one every second. The
//!   standby requests a failover when its grant has expired, by its own clock and with a margin.
//!
//! So no manager's clock matters, and a swarm without managers keeps running: they are only needed to change the lease.
//! If the standby stops answering, the primary has the managers clear it.
//!
//! - [`lease`]: what managers store, and who may change it how.
//! - [`lease_state`]: one node's state machine for one lease.
//! - [`flush_barrier`]: when a synchronous volume acknowledges a flush.
//! - [`replica_set`]: the lease, and the nodes that store the volume. [`plan`] computes the next one.
//! - [`group`]: the failover of a task's volumes, which is all or nothing.
//! - [`conversion`]: between local and replicated volumes.
//! - [`messages`]: what managers and nodes tell each other.
//! - [`options`]: the driver's options, and [`status`]: the status that users see.
//!
//! **Invariants.** No clock, no I/O, no randomness: time is an argument. What [`LeaseState::saved`] says is on disk
//! before a message leaves. `tests/sim` simulates thousands of failure scenarios and looks for two writers
//! and lost writes.

pub mod conversion;
pub mod flush_barrier;
pub mod group;
pub mod lease;
pub mod lease_state;
pub mod messages;
pub mod options;
pub mod plan;
pub mod replica_set;
pub mod status;

pub use conversion::{Conversion, ConversionKind, ConversionProgress};
pub use flush_barrier::{FlushBarrier, Flushing};
pub use lease::{Lease, Request};
pub use lease_state::{LeaseState, Message, Saved, Writing};
pub use options::{DRIVER, SyncMode, VolumeOptions};
pub use replica_set::{Failover, Member, ReplicaSet};
pub use skep_objects::OBSTACLE_LABEL;
pub use skep_objects::records::notes::VolumeRecord;

use std::time::Duration;

/// How long a grant lasts for the primary, from when it asked.
pub const LEASE_DURATION: Duration = Duration::from_secs(5);
/// How long the standby honours a grant, from when it gave it: clocks may drift apart by a tenth, and fencing takes
/// time.
pub const LEASE_GRACE: Duration = Duration::from_millis(5750);
/// Between two requests by which the primary renews its lease.
pub const RENEW_INTERVAL: Duration = Duration::from_secs(1);
/// A standby that does not answer for this long is cleared from the lease.
pub const STANDBY_TIMEOUT: Duration = Duration::from_millis(2500);
