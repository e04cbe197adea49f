//! What the daemon reports about itself: its log, its metrics, and the usage of the last hour.

mod container_counts;
mod facts;
pub mod log;
pub mod metrics;
pub mod own_process;
mod secrets;
mod usage_history;

pub use container_counts::ContainerCounts;
pub use facts::{Facts, go_arch};
pub use secrets::{mask_password, redact};
pub use usage_history::{Span, Subject, UsageHistory};
