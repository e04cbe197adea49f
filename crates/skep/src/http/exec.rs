//! `/exec/*`, and exec creation.

use futures::StreamExt as _;
use http::StatusCode;
use skep_objects::api::exec::{ExecCreate, ExecCreateResponse, ExecStart};

use super::attach;
use super::call::{self, Call, Response};
use super::error::{ApiError, Result};
use super::terminal_size;
use super::version::requests;

pub async fn route(call: Call, path: &[&str]) -> Result<Response> {
    let method = call.method();
    match (method.as_str(), path) {
        ("GET", ["exec", id, "json"]) => call::ok(&call.api.engine.exec_inspect(id)?),
        ("POST", ["exec", id, "start"]) => start(call, id).await,
        ("POST", ["exec", id, "resize"]) => {
            let (height, width) = terminal_size::of(&call.query)?;
            call.api.engine.exec_resize(id, height, width).await?;
            Ok(call::empty(StatusCode::OK))
        }
        _ => Err(ApiError::no_route()),
    }
}

/// `POST /containers/{id}/exec`.
pub async fn create(mut call: Call, container: &str) -> Result<Response> {
    let mut request: ExecCreate = call.json().await?;
    requests::exec(call.version, &mut request);
    if request.cmd.as_ref().is_none_or(Vec::is_empty) {
        return Err(ApiError::invalid("No exec command specified"));
    }
    let id = call.api.engine.exec_create(container, request).await?;
    call::json(StatusCode::CREATED, &ExecCreateResponse { id })
}

async fn start(mut call: Call, id: &str) -> Result<Response> {
    let request: ExecStart = call.json_or_default().await?;
    match call.api.engine.exec_start(id, &request).await? {
        Some(mut attached) if call.query.flag("hangUp") => {
            let (open, closed) = tokio::sync::oneshot::channel::<()>();
            attached.output = attached
                .output
                .inspect(move |_| {
                    let _ = &open;
                })
                .boxed();
            let (engine, id) = (call.api.engine.clone(), id.to_owned());
            skep_async::spawn(async move {
                // The output is dropped when it has ended, or the client is gone.
                let _ = closed.await;
                engine.exec_hang_up(&id).await;
            });
            Ok(attach::respond(call, attached))
        }
        Some(attached) => Ok(attach::respond(call, attached)),
        None => Ok(call::empty(StatusCode::OK)),
    }
}
