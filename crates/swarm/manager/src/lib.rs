//! The control plane. It turns specs into running tasks by writing to the store.
//!
//! [`Manager`] is the interface of this crate, with [`backup`] for what a manager knows and [`metrics`] for
//! what it counts.

mod allocator;
pub mod backup;
mod ca;
mod clock;
mod control;
mod copies;
mod csi;
pub mod dashboard_configs;
mod defaults;
mod dispatcher;
mod endpoints;
mod engines;
mod founding;
mod front;
mod images;
mod leader;
mod leader_part;
mod logbroker;
mod loops;
mod manager;
pub mod metrics;
mod named;
mod network_plugins;
mod node_change;
mod orchestrator;
mod oversized;
mod pass;
mod plugin_records;
mod probes;
mod raft;
mod records;
pub mod registries;
mod resource;
mod retry;
mod scheduler;
mod transitions;
mod unlock;
mod unreadable;
mod usage;
mod volumes;

pub use allocator::{hidden_subnet, is_overlay};
pub use ca::server_certificate::certify_server;
pub use ca::signer::SignError;
pub use endpoints::is_dockerd;
pub use founding::certify_founder;
pub use front::{Place, ServiceNames, troubles as troubles_with_names};
pub use manager::{Manager, ManagerConfig, ManagerError, ManagerExit, NewCluster};
pub use orchestrator::rebalance::RebalanceRequest;
pub use records::RecordClient;
pub use unlock::unlock_key;
pub use unreadable::unreadable_records;

/// Parts of a manager, for tests and benches that run them by themselves.
#[doc(hidden)]
pub mod parts {
    pub use crate::clock::{Clock, Moment, MonotonicTime};
    pub use crate::control::{ControlServer, Member, Members};
    pub use crate::dispatcher::assignment_set::AssignmentSet;
    pub use crate::loops::Stages;
    pub use crate::orchestrator::{Orchestrator, rebalance, service, slot};
    pub use crate::oversized::OversizedObjects;
    pub use crate::pass::{CAPACITY, Pass, Stage};
    pub use crate::raft::{
        Health, JoinError, Quorum, QuorumConfig, QuorumError, QuorumStart, RemoveError,
        keys as raft_keys,
    };
    pub use crate::scheduler::EligibilityCache;
    pub use crate::scheduler::filter::Requirements;
    pub use crate::scheduler::nodes::Cluster;
    pub use crate::scheduler::place::{Group, Placement};
    pub use crate::usage::UsageBook;
    pub use crate::volumes::{calls as volume_calls, reports as volume_reports};
}
