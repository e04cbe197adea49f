//! Kept logs and thresholds, across the nodes of a swarm.
//!
//! - `api`: the routes; `log_search`: merges the nodes' lines; `node_logs`: one node's part of that, at both ends;
//!   `log_subscription`: the log broker, for following and for nodes that keep no logs; `logged_tasks`: removed tasks that
//!   clients inspect.
//! - `node`: reports what a node has measured, and gets its log policy; `leader`: the other end; `messages`: what they send.
//! - `samples`: the leader's recent measurements, and their comparison with thresholds; `log_policy`: what nodes keep.
//!
//! **Invariants.** Logs stay on their node, and no measurement is written to the store. A node removes the logs of a service
//! only because of their age or size, or because the leader has said so.

mod api;
mod leader;
mod log_mask;
mod log_policy;
mod log_search;
mod log_subscription;
mod logged_tasks;
mod messages;
mod node;
mod node_logs;
mod removed_services;
mod samples;

pub use api::MonitoringFeature;
pub use log_search::search_logs;
pub use log_subscription::subscribe_logs;
pub use logged_tasks::LoggedTasks;
pub use messages::{READING_PERIOD, RecentTraffic, ServiceReading};
pub use node::Monitor;
