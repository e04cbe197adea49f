//! A host's membership of a swarm: init, join, leave, unlock, restart and change of role.
//!
//! Every daemon has a [`SwarmNode`], in a swarm or not. In a swarm it runs a member: always an agent, a
//! manager while the certificate says so, and the renewal of that certificate.
//!
//! ```text
//! <data root>/swarm/
//!   node.json       addresses, a join under way       (state.rs)
//!   state.json      managers last known               (state.rs)
//!   certificates/   roots, chain, key                 (skep-rpc, identity::files)
//!   worker/tasks    tasks of this node                (skep-agent, disk)
//!   raft/           log and snapshots of a manager    (skep-store)
//! ```
//!
//! Invariant: only one change of membership runs at a time, and a failed change leaves nothing behind.

pub mod address;
mod address_change;
mod ask_leader;
mod assembly;
mod attach;
mod backup;
mod checksum;
mod config;
mod doctor;
mod entry;
mod error;
pub mod events;
mod features;
mod host;
mod host_facts;
mod host_meter;
mod info;
mod join;
mod largest_disk_user;
mod leave;
mod local_engine;
pub mod manager;
mod member;
mod member_run;
mod member_state;
mod membership;
mod mount_checks;
mod objects;
mod path_trial;
mod probe;
mod problems;
mod renew;
mod request;
mod server_certificate;
mod state;
mod supervise;
mod swarm_move;
mod swarm_node;
pub mod task_feed;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod tls_info;
mod unlock;

pub use assembly::Assembly;
pub use attach::NodeAttacher;
pub use config::SwarmConfig;
pub use doctor::{Finding, Level};
pub use error::SwarmError;
pub use features::Features;
pub use host::{EngineHost, SwarmHost};
pub use host_meter::HostMeter;
pub use local_engine::LocalEngine;
pub use skep_agent::StartNodeService;
pub use state::{Settings, StateDir, StateError};
pub use swarm_node::SwarmNode;
pub use tls_info::tls_info;
