//! Runs the background services of features, restarts them with backoff, and holds the status of each.
//!
//! A daemon has one [`Supervisor`]. `swarm doctor` and `docker info` show what it holds. A service reports through its
//! [`StatusHandle`]. [`process`] does the same for helper processes that outlive the daemon.
//!
//! **Invariants.** A service is listed for exactly as long as its handle is held. An error is logged once,
//! when it has lasted [`FAILURE_GRACE`]: streams break at every election, and that is no failure.

pub mod process;
mod status;
mod supervisor;

pub use status::{
    Degradation, FAILURE_GRACE, ObjectCause, ServiceState, ServiceStatus, StatusHandle, StatusParts,
};
pub use supervisor::{ServiceError, Supervisor, supervise};
