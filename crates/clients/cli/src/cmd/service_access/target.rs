//! Chooses a running task of a service.

use serde_json::{Value, json};
use skep_client::{escape, url};
use skep_objects::api::node::Node;

use crate::cmd::objects::text;
use crate::cmd::typed::get;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;

pub(super) struct Target {
    /// The engine of its node.
    pub engine: Context,
    /// The container's name, which the audit log shows.
    pub container: String,
    pub sends_end_frame: bool,
}

pub(super) async fn tasks_of(context: &Context, service_id: &str) -> Result<Vec<Value>, CliError> {
    let filter = json!({"service": {service_id: true}}).to_string();
    let tasks = context
        .client
        .get(&url("/tasks", &[("filters", &filter)]))
        .await?;
    Ok(tasks.as_array().cloned().unwrap_or_default())
}

/// The lowest slot whose node answers, so that consecutive commands reach the same task.
pub(super) async fn choose(
    context: &Context,
    matches: &Matches,
    name: &str,
) -> Result<Target, CliError> {
    let client = &context.client;
    let service = client.get(&format!("/services/{}", escape(name))).await?;
    let mut tasks = tasks_of(context, text(&service, "/ID")).await?;
    // A task is starting until its health check has passed.
    tasks.retain(|it| {
        matches!(text(it, "/Status/State"), "running" | "starting")
            && matches!(text(it, "/DesiredState"), "running" | "complete")
    });
    let mut place = String::new();
    if let Some(slot) = matches.count("slot").filter(|_| matches.given("slot")) {
        tasks.retain(|it| it["Slot"].as_u64().unwrap_or(0) == slot);
        place += &format!(" in slot {slot}");
    }
    if let Some(name) = matches.given_text("node") {
        let node = client.get(&format!("/nodes/{}", escape(name))).await?;
        tasks.retain(|it| it["NodeID"] == node["ID"]);
        place += &format!(" on node {name}");
    }
    tasks.sort_by_key(|it| {
        (
            it["Status"]["State"] != "running",
            it["Slot"].as_u64(),
            text(it, "/NodeID").to_owned(),
        )
    });
    let mut error = None;
    for task in &tasks {
        if let Some(error) = &error {
            eprintln!("WARNING: using another task, because {error}");
        }
        match reach(context, task).await {
            Ok(target) => return Ok(target),
            Err(cause) => error = Some(cause),
        }
    }
    Err(error
        .unwrap_or_else(|| CliError::new(format!("service {name} has no running task{place}"))))
}

async fn reach(context: &Context, task: &Value) -> Result<Target, CliError> {
    let id = text(task, "/NodeID");
    let node: Node = get(&context.client, &format!("/nodes/{id}")).await?;
    let engine = context.with_client(context.client.of_node(id));
    let path = format!(
        "/containers/{}/json",
        escape(text(task, "/Status/ContainerStatus/ContainerID"))
    );
    let runs_skep = !node.runs_dockerd();
    let container = engine.client.get(&path).await.map_err(|error| {
        let advice = if runs_skep {
            ""
        } else {
            "\nIf that node runs dockerd, use `docker exec` or `docker cp` there."
        };
        CliError::new(format!(
            "the task on {} is not available: {}{advice}",
            node.description.hostname,
            error.reason()
        ))
    })?;
    Ok(Target {
        engine,
        container: text(&container, "/Name").trim_start_matches('/').to_owned(),
        sends_end_frame: runs_skep,
    })
}
