//! The worker's side of a swarm: the session with a dispatcher, tasks on disk, the tasks' state
//! machine, and the executor.
//!
//! - [`Agent`] keeps a session with a manager, and passes its assignments to the worker. The worker
//!   has one actor for each task (`task.rs`), which follows the pure functions in [`step`].
//! - [`executor`] is the interface for running tasks. `engine` implements it with containers.
//! - [`volumes`] mounts cluster volumes by their drivers. `copies` keeps volumes with copies.
//! - Statuses, logs, endpoint tables and connection tests each have a module. `gossip` takes part in that of dockerd
//!   nodes while there are any. `images` hands on what this host has, and gets what others have.
//!
//! Invariants: a task's state never goes back. A restart of the daemon does not affect running
//! tasks. Secrets are never on disk.

mod agent;
mod container_names;
mod copies;
mod dependencies;
pub mod disk;
mod drain;
mod endpoints;
pub mod engine;
pub mod executor;
mod front;
mod gossip;
mod heard_networks;
mod host_engine;
mod images;
mod log_reader;
mod logs;
pub mod meter;
mod phase;
mod presence;
mod prober;
mod reporter;
mod session;
mod session_state;
pub mod step;
mod table_source;
mod task;
mod task_networks;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod volumes;
mod worker;

pub use agent::{Agent, AgentConfig, DRAIN_TIMEOUT};
pub use dependencies::Dependencies;

pub use engine::{EngineExecutor, EngineExecutorConfig};
pub use executor::{Controller, Executor, TaskError};
pub use host_engine::HostEngine;
pub use images::PORT as IMAGE_PORT;
pub use prober::Prober;
pub use session_state::SessionState;
