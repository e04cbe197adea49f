//! Releases of stacks: the leader checks all specs of a deployment together, stores them, and applies them in order.
//!
//! **Invariants.** A stack has at most one running release. A step is recorded in the transaction that takes it, so a
//! new leader neither repeats nor loses it.

mod api;
mod apply;
mod check;
mod data;
mod data_plan;
mod data_steps;
mod deployment;
mod directory;
mod event_loop;
mod eviction;
mod health;
mod history;
mod images_only;
pub mod messages;
mod objects;
mod plan;
pub mod preview;
mod records;
mod replacement;
mod restored_files;
mod rollback;
mod rollout;
mod server;
mod service;
mod specs;
mod stacks;
mod start;
mod stopped;
mod submit;
mod survey;
mod timeline;
mod timeouts;
pub mod triggers;
mod volume_jobs;

pub use api::{DeployerFeature, ReleasesFeature, explain, require_automation};
pub use event_loop::TaskOutput;
pub use records::Progress;
pub use replacement::SetAside;
pub use service::Releases;
pub use specs::services_of;
pub use volume_jobs::{FoundBackup, JobError, VolumeJobs};
