//! `/tasks/*`.

use skep_monitoring::LoggedTasks;
use skep_objects::swarmkit as proto;

use super::{ask, filters, logs, lookup};
use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};
use skep_objects::convert::task;

pub async fn route(call: Call, path: &[&str]) -> Result<Response> {
    match (call.method().as_str(), path) {
        ("GET", ["tasks"]) => list(&call).await,
        ("GET", ["tasks", id]) => call::ok(&shown(find(&call, id).await?)),
        ("GET", ["tasks", id, "logs"]) => logs::of_task(&call, find(&call, id).await?).await,
        _ => Err(ApiError::no_route()),
    }
}

/// Also finds a removed task whose kept lines this manager has sent.
async fn find(call: &Call, id: &str) -> Result<proto::Task> {
    match lookup::task(&call.api.manager()?, id).await {
        Err(error) if error.status == http::StatusCode::NOT_FOUND => {
            call.api.state::<LoggedTasks>()?.find(id).ok_or(error)
        }
        found => found,
    }
}

async fn list(call: &Call) -> Result<Response> {
    let manager = call.api.manager()?;
    let wanted = call.query.filters()?;
    let mut filters = filters::tasks(&wanted)?;
    for service in wanted.get("service") {
        filters
            .service_ids
            .push(lookup::service(&manager, service).await?.id);
    }
    for node in wanted.get("node") {
        filters
            .node_ids
            .push(lookup::node(&manager, node).await?.id);
    }
    let request = proto::ListTasksRequest {
        filters: Some(filters),
    };
    let tasks = ask!(manager, list_tasks, request)?.tasks;
    call::list(tasks.into_iter().map(shown))
}

/// Leaves out an ingress address that only the reverse proxy uses. Traefik would choose it, and not reach it.
fn shown(mut task: proto::Task) -> skep_objects::api::task::Task {
    let mut ports = task.endpoint.iter().flat_map(|it| &it.ports);
    if !ports.any(|it| it.publish_mode() == proto::port_config::PublishMode::Ingress) {
        task.networks.retain(|it| {
            !it.network
                .as_ref()
                .and_then(|it| it.spec.as_ref())
                .is_some_and(|it| it.ingress)
        });
    }
    task::from_task(&task)
}
