//! Checks that what worked before a migration or a rollback still works afterwards. The migration reads dockerd's files, so
//! this uses only the engines' APIs and the kernel.
//!
//! - `record`: all facts of a host, and how two records are compared.
//! - `engine`, `containers`, `tasks`, `probes`: where the facts come from. `others`: what other programs have changed.
//! - `wait`: the comparison, which gives programs time to start.
//! - `open`: the differences that the doctor shows.

mod containers;
mod engine;
mod open;
mod others;
mod probes;
mod record;
mod tasks;
mod wait;

pub use open::open_differences;
pub(crate) use open::{accept, keep_open};
pub use record::Record;
pub(crate) use tasks::task_of_container;
pub(crate) use wait::{Scope, compare};
