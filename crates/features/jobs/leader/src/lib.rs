//! What the leader runs for a service beside its tasks: scheduled runs, pre-deploy hooks and one-off tasks.
//!
//! **Invariants.** A run starts in the transaction that records it, so a new leader neither repeats nor loses it. A spec
//! that waits for its hook is not the service's spec, so nothing acts on it.

mod api;
mod event_loop;
#[doc(hidden)]
pub mod fuzz;
mod hooks;
pub mod one_off;
mod records;
mod schedules;
mod service;
mod settings;
mod status;
mod step;
mod tasks;

pub use api::JobsFeature;
pub use event_loop::Daemon;
pub use service::Jobs;
pub use status::runs;
