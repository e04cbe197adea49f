//! skep's core types: messages, specs, objects, ids, API JSON, validation. Pure: no I/O, no clock.
//!
//! - [`swarmkit`]: SwarmKit's messages (`docker.swarmkit.v1`), which are skep's domain objects too.
//! - [`raftpb`]: raft's messages, as etcd sends them.
//! - [`skep_v1`]: what skep nodes say to each other beyond SwarmKit's protocol.
//! - [`Shared`], [`Text`]: parts of messages and texts that many objects hold alike.
//! - [`ids`], [`timestamp`]: small facts about those messages.
//! - [`task_state`], [`transitions`]: the states of a task, and who may change them.
//! - [`encoding`]: files that users wrote, as text.
//! - [`platform`]: what images run on.
//! - [`go_bool`], [`go_duration`], [`go_pattern`]: texts that Go reads in its own way, and so do Docker's users.
//! - [`commit()`]: what the program was built from.
//! - [`backup_destination`]: where backups are stored.
//! - [`tmpfs`]: options of mounts in memory.
//! - [`ErrorKind`]: what sort of failure an error is.
//! - [`api`]: the JSON of the Docker Engine API.
//! - [`convert`]: between that JSON and the messages.
//! - [`explain`]: what failed, in sentences for users.
//! - [`problems`]: what is wrong with a swarm.
//! - [`project_files`]: files of a Compose project, packed into a secret.
//! - [`project_snapshot`]: the label that replaces those files in a spec from Docker's CLI.
//! - [`copied_files`], [`joined_services`]: labels that give containers their stack's files, and other services' namespaces.
//! - [`stack`], [`release`]: what the API takes and returns for stacks and their releases.
//! - [`volume_moves`]: what managers and nodes tell each other about local volumes.
//! - [`TaskRow`]: a task in a few words.
//! - [`volume_notes`]: what managers write down beside a cluster volume.
//! - [`extras`], [`autoscale`], [`jobs`], [`local_data`], [`secret_variables`], [`Strategy`]: what services have beyond that API, by labels.

pub mod api;
pub mod attachment_names;
pub mod automation;
pub mod autoscale;
pub mod backup_destination;
pub mod backup_state;
pub mod canary;
pub mod capabilities;
pub mod changed_defaults;
mod commit;
pub mod convert;
pub mod copied_files;
pub mod data_format;
pub mod encoding;
pub mod encryption;
pub mod error_kind;
pub mod explain;
pub mod go_bool;
pub mod go_duration;
pub mod go_pattern;
pub mod history;
pub mod ids;
pub mod jobs;
pub mod joined_services;
pub mod kept_logs;
pub mod kernel;
pub mod labels;
pub mod local_data;
mod messages;
pub mod platform;
pub mod problems;
pub mod project_files;
pub mod project_snapshot;
pub mod records;
pub mod release;
mod secrecy;
pub mod secret_variables;
pub mod service_image;
mod shared;
pub mod similar_word;
pub mod stack;
mod strategy;
mod task;
mod task_row;
pub mod task_state;
mod text;
pub mod thresholds;
pub mod timestamp;
pub mod tmpfs;
pub mod transitions;
pub mod volume_moves;
pub mod volume_notes;

pub use commit::{build_time, commit, set_build_time, set_commit};
pub use error_kind::ErrorKind;
pub use labels::bound_ports;
pub use labels::extras;
pub use labels::table::*;
pub use shared::Shared;
pub use strategy::Strategy;
pub use task_row::TaskRow;
pub use text::Text;

pub mod recovery;
pub mod reference;

/// The version of Docker Engine whose API and behaviour skep answers with; clients decide by it what
/// they may ask.
pub const ENGINE_VERSION: &str = "29.9.0";

/// The version of Docker's command line whose flags, output and API version skep's has.
pub const CLI_VERSION: &str = "28.2.2";

/// SwarmKit's messages, generated from `proto/docker/swarmkit/v1`.
#[allow(missing_debug_implementations, clippy::all)]
pub mod swarmkit {
    pub use crate::task::{Task, TaskStatus, task_status};

    include!("generated/swarmkit.rs");
}

/// Raft's messages, generated from `proto/raftpb`.
#[allow(clippy::all)]
pub mod raftpb {
    include!("generated/raftpb.rs");
}

/// skep's own messages, generated from `proto/skep/v1`.
#[allow(clippy::all)]
pub mod skep_v1 {
    include!("generated/skep_v1.rs");
}
