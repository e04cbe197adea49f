//! The worker's side of a swarm: the session with a dispatcher, tasks on disk, the tasks' state
//! machine, and the executor.
//!
//! - [`Agent`] keeps a session with a manager, and passes its assignments to the worker. The worker
//!   has one actor for each task (`task.rs`), which follows the pure functions in [`step`].
//! - [`executor`] is the interface for running tasks. `engine` implements it with containers.
//! - Features plug in as a [`NodeService`].
//! - Statuses, logs, endpoint tables and connection tests each have a module. `gossip` takes part in that of dockerd
//!   nodes while there are any.
//!
//! Invariants: a task's state never goes back. A restart of the daemon does not affect running
//! tasks. Secrets stay in memory, except a Compose project's files.

mod agent;
mod connection_thread;
mod container_names;
mod dependencies;
pub mod disk;
mod dockerd_sources;
mod drain;
mod endpoints;
pub mod engine;
mod excluded_tasks;
pub mod executor;
mod gossip;
mod health;
mod heard_networks;
mod heartbeats;
mod host_engine;
mod log_reader;
mod logs;
pub mod meter;
mod peer_probes;
mod periodic_timer;
mod phase;
mod port;
mod presence;
mod prober;
mod reporter;
mod service;
mod session;
mod session_state;
pub mod step;
mod table_source;
mod task;
mod task_networks;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod worker;

pub use agent::{Agent, AgentConfig, DRAIN_TIMEOUT};
pub use dependencies::Dependencies;

pub use engine::sockets::is_listening;
pub use engine::{EngineExecutor, EngineExecutorConfig, StateLabel};
pub use executor::{Controller, Executor, TaskError};
pub use health::service_reports;
pub use host_engine::HostEngine;
pub use port::{NodePort, PORT as IMAGE_PORT};
pub use prober::Prober;
pub use service::{ManagerSession, NodeService, NodeServices, ServiceContext, StartNodeService};
pub use session_state::SessionState;
