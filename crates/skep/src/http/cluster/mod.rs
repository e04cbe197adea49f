//! Routes for swarm, nodes, services, tasks, secrets and configs. Each uses the control API of the
//! manager on this host, which forwards requests to the leader.

pub mod addresses;
pub mod admission;
mod backup;
mod configs;
pub mod engines;
mod feed;
mod filters;
mod logs;
pub mod networks;
mod nodes;
mod plan;
mod port_forward;
mod rebalance;
mod secrets;
mod services;
mod swarm;
mod tasks;
pub mod volumes;

pub use skep_api::lookup;
use skep_api::{Manager, ask};

use super::call::{Call, Response};
use super::error::{ApiError, Result};

pub async fn route(call: Call, path: &[&str]) -> Result<Response> {
    // Requests that change this node's membership are not delayed until it has reached its swarm,
    // because they may be needed for that.
    if !matches!(path, ["swarm", _, ..]) {
        call.api.swarm.settled().await;
    }
    match path.first().copied().unwrap_or_default() {
        "swarm" => swarm::route(call, path).await,
        "nodes" => nodes::route(call, path).await,
        "services" => services::route(call, path).await,
        "tasks" => tasks::route(call, path).await,
        "secrets" => secrets::route(call, path).await,
        "configs" | "dashboard" => configs::route(call, path).await,
        _ => Err(ApiError::no_route()),
    }
}
