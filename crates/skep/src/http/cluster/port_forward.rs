//! `/services/{id}/forward`: the connection becomes one to a port of a running task.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use skep_objects::swarmkit::task_status::RuntimeStatus;
use skep_objects::swarmkit::{Task, TaskState};
use skep_store::StoreObject as _;

use super::lookup;
use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};
use crate::http::{attach, port_forward, server};

const MAX_ATTEMPTS: usize = 5;
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// Needs the role of a connection, so a client can check that before it listens.
pub async fn check(call: &Call, id: &str) -> Result<Response> {
    lookup::service(&call.api.manager()?, id).await?;
    Ok(call::empty(http::StatusCode::NO_CONTENT))
}

/// Tasks take turns. One that does not accept the connection is passed over.
pub async fn to_service(call: Call, id: &str) -> Result<Response> {
    static TURN: AtomicUsize = AtomicUsize::new(0);
    let port = port_forward::port_of(&call)?;
    let service = lookup::service(&call.api.manager()?, id).await?;
    call.audit(format!(
        "connected to port {port} of the service {}",
        service.name()
    ));
    let targets: Vec<_> = call
        .api
        .swarm
        .view()?
        .tasks_by_service(&service.id)
        .filter_map(|it| target(it))
        .collect();
    let first = TURN.fetch_add(1, Ordering::Relaxed) % targets.len().max(1);
    let mut reason = "it has no running task".to_owned();
    for (node, container) in targets
        .iter()
        .cycle()
        .skip(first)
        .take(targets.len().min(MAX_ATTEMPTS))
    {
        let engine = server::client(&call.api).of_node(node);
        let path = format!(
            "/containers/{}/forward?port={port}",
            skep_client::escape(container)
        );
        let connecting = engine.upgrade(&path, "tcp", &[], skep_client::empty());
        let cause = match tokio::time::timeout(ATTEMPT_TIMEOUT, connecting).await {
            Ok(Ok(stream)) => return Ok(attach::relay(call, stream)),
            Ok(Err(error)) => error.reason().to_owned(),
            Err(_) => "that node does not answer".to_owned(),
        };
        let view = call.api.swarm.view()?;
        let cause = match view.node(node).is_some_and(|node| node.runs_dockerd()) {
            true => "that node runs dockerd",
            false => &cause,
        };
        let description = view.node(node).and_then(|it| it.description.as_ref());
        let name = description.map_or(node, |it| &it.hostname);
        reason = format!("the task on {name} is not available: {cause}");
    }
    Err(ApiError::unavailable(format!(
        "service {}: {reason}",
        service.name()
    )))
}

/// The node and the container of a task that runs, and is not about to stop.
fn target(task: &Task) -> Option<(String, String)> {
    let RuntimeStatus::Container(container) = task.status.as_ref()?.runtime_status.as_ref()?;
    let runs = task.observed_state() == TaskState::Running && skep_manager::support::is_live(task);
    runs.then(|| (task.node_id.to_string(), container.container_id.to_string()))
}
