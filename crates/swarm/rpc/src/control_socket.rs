//! The control socket that a dockerd manager has on its host. It asks for no certificate, and can end a single task,
//! which Docker's API cannot.

use std::path::Path;
use std::sync::Arc;

use prost::Message;
use tonic::{Request, Status};

use crate::client::{CALL_TIMEOUT, call, connect_unix};
use crate::identity::tls::unverified_client_config;

const SERVICE: &str = "docker.swarmkit.v1.Control";

#[derive(Clone, PartialEq, Message)]
struct RemoveTaskRequest {
    #[prost(string, tag = "1")]
    task_id: String,
}

#[derive(Clone, PartialEq, Message)]
struct RemoveTaskResponse {}

/// Stops a task, and makes the managers create a replacement.
///
/// # Errors
/// The socket does not respond, or the request is refused.
pub async fn remove_task(socket: &Path, task_id: &str) -> Result<(), Status> {
    let unavailable = |error: crate::ConnectError| Status::unavailable(error.to_string());
    let config = unverified_client_config();
    let config = config.map_err(|error| Status::internal(error.to_string()))?;
    let channel = connect_unix(socket, Arc::new(config)).map_err(unavailable)?;
    let request = Request::new(RemoveTaskRequest {
        task_id: task_id.to_owned(),
    });
    let removed = call::<_, RemoveTaskResponse>(channel, SERVICE, "RemoveTask", request);
    let removed = tokio::time::timeout(CALL_TIMEOUT, removed).await;
    let removed = removed.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time")));
    removed.map(drop)
}
