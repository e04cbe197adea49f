//! Routes for swarm, nodes, services, tasks, secrets and configs. Each uses the control API of the
//! manager on this host, which forwards requests to the leader.

pub mod addresses;
mod attached_jobs;
mod backup;
mod configs;
pub mod engines;
mod feed;
mod filters;
mod image_check;
mod jobs;
mod local_data;
mod log_subscription;
mod logs;
pub mod lookup;
pub mod networks;
mod nodes;
mod pin;
mod plan;
mod port_forward;
mod proxy;
mod rebalance;
mod secret_variables;
mod secrets;
mod services;
mod swarm;
mod tasks;
mod unresolved;
pub mod volume_names;
pub mod volume_nodes;
pub mod volume_promotion;
pub mod volumes;

use std::sync::Arc;

use skep_rpc::swarmkit::control_server::Control;

use super::call::{Call, Response};
use super::error::{ApiError, Result};

/// The control API, of this node's own manager.
pub type Manager = Arc<dyn Control>;

macro_rules! ask {
    ($manager:expr, $method:ident, $request:expr) => {
        $manager
            .$method(tonic::Request::new($request))
            .await
            .map(tonic::Response::into_inner)
    };
}
use ask;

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
        "certificates" | "routes" => proxy::route(call, path).await,
        "secrets" => secrets::route(call, path).await,
        "configs" | "dashboard" => configs::route(call, path).await,
        _ => Err(ApiError::no_route()),
    }
}
