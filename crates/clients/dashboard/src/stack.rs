//! Stack files that are edited in the page, processed by the command line's own loader.

use std::path::PathBuf;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use http::{HeaderValue, header};
use serde::Deserialize;
use serde_json::json;
use skep_cli::StackText;
use skep_client::{CliError, Client, filters, url};
use skep_objects::DASHBOARD_STACK_LABEL as STACK_FILE_LABEL;
use skep_objects::DASHBOARD_VARIABLES_LABEL as VARIABLES_LABEL;
use skep_objects::api::role::Role;
use skep_objects::explain;
use tokio::sync::mpsc::unbounded_channel;

use crate::registries::{self, is_credentials_spec};
use crate::responses;
use crate::users::is_own_spec;

#[derive(Debug, Deserialize)]
pub(crate) struct StackRequest {
    pub(crate) name: String,
    text: String,
    /// What the file uses as `${NAME}`, as lines of a `.env` file.
    #[serde(default)]
    variables: String,
    #[serde(default)]
    prune: bool,
    #[serde(default)]
    atomic: bool,
}

/// Whose files and credentials a stack file may use: those of the local user, or none when a team is served.
pub(crate) type CallerConfig = Option<PathBuf>;

impl StackRequest {
    fn text(&self, config: &CallerConfig) -> StackText {
        StackText {
            name: self.name.clone(),
            text: self.text.clone(),
            variables: self.variables.clone(),
            authors_config_dir: config.clone(),
            prunes: self.prune,
            is_atomic: self.atomic,
            user: String::new(),
        }
    }
}

/// What is wrong with the file, or what it describes.
pub(crate) async fn check(request: &StackRequest, config: &CallerConfig) -> Response {
    answer(request.text(config).check().await)
}

/// Whether a deployment would create or change dashboard users, or credentials for registries.
pub(crate) async fn deploy_needs_administrator(
    client: &Client,
    request: &StackRequest,
    config: &CallerConfig,
) -> Result<bool, CliError> {
    let (configs, secrets) = request.text(config).files().await?;
    Ok(configs.iter().any(is_own_spec)
        || secrets.iter().any(is_credentials_spec)
        || registries::belong_to_stack(client, &request.name, &secrets).await?)
}

pub(crate) async fn plan(
    client: Client,
    request: StackRequest,
    config: CallerConfig,
    role: Role,
) -> Response {
    answer(
        request
            .text(&config)
            .plan(client, role >= Role::Operator)
            .await,
    )
}

pub(crate) async fn remove(
    client: Client,
    request: StackRequest,
    config: CallerConfig,
) -> Response {
    match request.text(&config).remove(client).await {
        Ok(()) => answer(Ok(json!({}))),
        Err(error) => responses::failure(&error),
    }
}

/// Keeps the file and its variables with the stack, so that every user can edit them.
async fn save_file(client: &Client, request: &StackRequest) -> Result<(), CliError> {
    let StackRequest { name, text, .. } = request;
    keep(client, name, STACK_FILE_LABEL, text).await?;
    keep(client, name, VARIABLES_LABEL, &request.variables).await
}

/// Keeps a text with the stack, in place of the one before. It is removed with the stack, by any client.
async fn keep(client: &Client, stack: &str, label: &str, text: &str) -> Result<(), CliError> {
    let filter = filters(&[format!("label={label}={stack}")])?;
    let before = client
        .get(&url("/configs", &[("filters", &filter)]))
        .await?;
    let kind = match label {
        STACK_FILE_LABEL => "",
        other => other,
    };
    let all = format!("{kind}{stack}\n{text}");
    let hash = ring::digest::digest(&ring::digest::SHA256, all.as_bytes());
    let name = format!("skep-stack-file-{}", hex::encode(&hash.as_ref()[..12]));
    let config = json!({
        "Name": name,
        "Labels": {label: stack, "com.docker.stack.namespace": stack},
        "Data": base64::engine::general_purpose::STANDARD.encode(text),
    });
    let mut is_kept = text.trim().is_empty();
    for old in before.as_array().into_iter().flatten() {
        if old["Spec"]["Name"] == config["Name"] {
            is_kept = true;
        } else if let Some(id) = old["ID"].as_str() {
            client.delete(&format!("/configs/{id}")).await?;
        }
    }
    if !is_kept {
        client.post("/configs/create", &config).await?;
    }
    Ok(())
}

fn answer(result: Result<serde_json::Value, CliError>) -> Response {
    let mut response = match result {
        Ok(value) => axum::Json(value).into_response(),
        // An error in the file is a normal result of the check.
        Err(error) => {
            axum::Json(json!({ "Error": explain::refusal(&error.message) })).into_response()
        }
    };
    responses::guard_data(response.headers_mut());
    response
}

/// Deploys it; each line of the answer is a JSON object: `say`, at the end `done` or `error`.
pub(crate) fn deploy(
    client: Client,
    request: StackRequest,
    config: CallerConfig,
    user: String,
) -> Response {
    let (sender, receiver) = unbounded_channel();
    let text = StackText {
        user,
        ..request.text(&config)
    };
    // It runs to completion, even if the page is closed meanwhile.
    let work = skep_async::spawn(async move {
        text.deploy(client.another(), sender).await?;
        save_file(&client, &request).await
    });
    let said = stream::unfold(receiver, |mut receiver| async move {
        let line = receiver.recv().await?;
        Some((json!({ "say": line }), receiver))
    });
    let end = stream::once(async move {
        match work.await {
            Ok(Ok(())) => json!({ "done": true }),
            Ok(Err(error)) => json!({ "error": explain::refusal(&error.message) }),
            Err(error) => json!({ "error": error.to_string() }),
        }
    });
    json_lines(said.chain(end))
}

/// The answer of a deployment that has failed before its first step.
pub(crate) fn failed_deployment(error: &CliError) -> Response {
    json_lines(stream::iter([
        json!({ "error": explain::refusal(&error.message) }),
    ]))
}

fn json_lines(lines: impl Stream<Item = serde_json::Value> + Send + 'static) -> Response {
    let lines =
        lines.map(|line| Ok::<_, std::convert::Infallible>(Bytes::from(format!("{line}\n"))));
    let mut response = Response::new(Body::from_stream(lines));
    let headers = response.headers_mut();
    let kind = HeaderValue::from_static("application/x-ndjson");
    headers.insert(header::CONTENT_TYPE, kind);
    responses::guard_data(headers);
    response
}
