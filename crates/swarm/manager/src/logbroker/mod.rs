//! Logs of services and tasks. A user subscribes, the broker asks the nodes concerned, and forwards
//! the lines that they publish. It stores nothing.
//!
//! - [`selection`]: which nodes have the requested logs.
//! - [`broker`]: the subscriptions, and the nodes that serve them.
//! - [`subscription`]: one subscription. [`delivery_progress`]: how much of each log its subscriber has
//!   received.
//! - [`deleted_tasks`]: deleted tasks whose nodes may still send their logs.
//! - [`logged_tasks`]: tasks that clients may still inspect because of their lines.
//! - [`server`]: SwarmKit's Logs and LogBroker services.

mod broker;
mod deleted_tasks;
mod delivery_progress;
mod logged_tasks;
mod selection;
mod server;
mod subscription;

#[cfg(test)]
mod tests;

pub use broker::LogBroker;
pub use delivery_progress::DeliveryProgress;
pub use server::{LogBrokerServer, LogsServer};
