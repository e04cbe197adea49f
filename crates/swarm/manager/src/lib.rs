//! The control plane. It turns specs into running tasks by writing to the store.
//!
//! [`Manager`] is the interface of this crate, with [`backup`] for what a manager knows and [`metrics`] for
//! what it counts. Features plug in as a [`LeaderService`].

mod address_problems;
mod allocator;
pub mod backup;
mod ca;
mod clock;
mod control;
mod control_error;
pub mod dashboard_configs;
mod data_location;
mod defaults;
mod dispatcher;
mod encryption;
mod endpoints;
mod engines;
mod founding;
mod image_records;
mod kept_backups;
mod leader;
mod leader_call;
mod leader_part;
mod logbroker;
mod loops;
mod manager;
mod manager_programs;
pub mod metrics;
mod named;
mod network_plugins;
mod node_change;
mod notices;
mod orchestrator;
mod oversized;
mod pass;
mod pending_lookup;
mod plugin_records;
mod pre_deploy;
mod probes;
mod problems;
mod raft;
mod records;
pub mod registries;
pub mod rejections;
mod resource;
mod retry;
mod scheduler;
mod service;
#[cfg(feature = "testing")]
pub mod testing;
mod transitions;
mod unlock;
mod usage;
mod versions;
pub mod volumes;

pub use allocator::{hidden_subnet, is_overlay};
pub use ca::server_certificate::certify_server;
pub use ca::signer::SignError;
pub use control::service::insert_defaults;
pub use founding::certify_founder;
pub use leader_call::call_leader;
pub use logbroker::DeliveryProgress;
pub use manager::{Manager, ManagerConfig, ManagerError, ManagerExit, NewCluster};
pub use manager_programs::{dockerd_refusal, outdated_refusal};
pub use orchestrator::rebalance::RebalanceRequest;
pub use plugin_records::plugin_allocation;
pub use records::RecordClient;
pub use service::{
    Diagnostics, LeaderService, LeaderServices, LocalManager, ReadHooks, Reference, Sessions, Term,
    WriteHooks,
};
pub use unlock::unlock_key;

/// What leader services use of the manager, beside [`volumes`].
pub mod support {
    pub use crate::allocator::ingress_network;
    pub use crate::ca::tokens::role_of_token;
    pub use crate::clock::{Clock, Moment};
    pub use crate::control::service::{create as create_service, update as update_service};
    pub use crate::control::service::{remove as remove_service, with_features};
    pub use crate::control::{config::create as create_config, network::create as create_network};
    pub use crate::control::{config::remove as remove_config, secret::remove as remove_secret};
    pub use crate::control::{
        replicated_volume::keep_grown_sizes, secret::create as create_secret,
    };
    pub use crate::control_error::ControlError;
    pub use crate::encryption::{Encryption, EncryptionStage, data_path_port};
    pub use crate::endpoints::{data_path_address, exposed_port, wireguard_key};
    pub use crate::engines::Engines;
    pub use crate::image_records::{HeldBackImages, KeptImages, hold_back_image, keep_images};
    pub use crate::kept_backups::KeptBackups;
    pub use crate::leader_part::LeaderPart;
    pub use crate::named::{AuthPorts, is_routed_by_domain, labels, labels_of_swarm, readers};
    pub use crate::node_change::affects_tasks;
    pub use crate::notices::Notice;
    pub use crate::orchestrator::Hold;
    pub use crate::orchestrator::canary::{Canary, CanaryState};
    pub use crate::orchestrator::service::{
        Mode, availability, is_dirty, is_down, meets_constraints,
    };
    pub use crate::orchestrator::slot::{SlotKey, is_live, is_over};
    pub use crate::pending_lookup::PendingLookup;
    pub use crate::pre_deploy::{HookStatus, PreDeploy};
    pub use crate::scheduler::feasibility::Feasibility;
    pub use crate::scheduler::filter::has_platform;
    pub use crate::scheduler::stacks::{StackRecord, choose_home, valid_home};
    pub use crate::versions::{
        is_staged, make_newest, newest_config, newest_secret, newest_secret_of, rank,
    };
}

/// Where the local data of services is, and its moves.
pub mod local_data {
    pub use crate::data_location::claim::Claim;
    pub use crate::data_location::data_move::DataMove;
    pub use crate::data_location::doubt::{
        is_confirmed as is_claim_confirmed, is_in_doubt, is_rival,
    };
    pub use crate::data_location::empty_source::refuse_empty_source;
    pub use crate::data_location::inventory::{Inventory, NodeVolume, PathSearch, SharedPath};
    pub use crate::data_location::left_behind::warnings as left_behind_warnings;
    pub use crate::data_location::lost_node::Replacement;
    pub use crate::data_location::mounts::{DataUse, storage_of_volume};
    pub use crate::data_location::names::{argument_for, describe, hostname, is_group, is_path};
    pub use crate::data_location::search::{is_namesake, may_turn_up, tasks_with};
    pub use crate::data_location::slot::{DataSlot, single_writer_source};
    pub use crate::data_location::takeover::{Takeover, begin_term};
    pub use crate::data_location::writes::{note_finding, watches as path_watches};
    pub use crate::orchestrator::data_moves::places::{locate, mount_places, preview};
    pub use crate::orchestrator::data_moves::requests::begin;
}

/// Parts of a manager, for tests and benches that run them by themselves.
#[doc(hidden)]
pub mod parts {
    pub use crate::clock::{Clock, Moment, MonotonicTime};
    pub use crate::control::{ControlServer, Member, Members};
    pub use crate::dispatcher::assignment_set::AssignmentSet;
    pub use crate::loops::Stages;
    pub use crate::orchestrator::{Orchestrator, rebalance, returned_nodes, service, slot};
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
