//! Releases of stacks: the leader checks all specs of a deployment together, stores them, and applies them in order.
//!
//! **Invariants.** A stack has at most one running release. A step is recorded in the transaction that takes it, so a
//! new leader neither repeats nor loses it.

mod api;
mod apply;
mod check;
mod data;
mod data_steps;
mod directory;
mod event_loop;
mod health;
mod history;
pub mod messages;
mod objects;
mod plan;
mod records;
mod restored_files;
mod rollback;
mod rollout;
mod server;
mod service;
mod specs;
mod stacks;
mod start;
mod submit;
mod survey;
mod timeline;
mod timeouts;
mod volume_jobs;

pub use api::ReleasesFeature;
pub use event_loop::TaskOutput;
pub use service::Releases;
pub use volume_jobs::VolumeJobs;
