//! `/overview`: tasks and problems in the format of `GET /swarm/tasks`, for engines without that stream. The page polls
//! it.

use std::time::{SystemTime, UNIX_EPOCH};

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use skep_client::{CliError, Client};
use skep_objects::TaskRow;
use skep_objects::api::{decode, node::Node, service::Service, task::Task};
use skep_objects::problems::{NodeFacts, ServiceFacts, problems};

/// A summary of every task, and the list of problems.
pub(crate) async fn overview(client: &Client) -> Result<Value, CliError> {
    let (tasks, services, nodes) = tokio::try_join!(
        client.get("/tasks"),
        client.get("/services"),
        client.get("/nodes"),
    )?;
    let tasks: Vec<Task> = decoded(tasks)?;
    let services: Vec<Service> = decoded(services)?;
    let nodes: Vec<Node> = decoded(nodes)?;
    let tasks: Vec<TaskRow> = tasks.iter().map(TaskRow::of_api).collect();
    let services: Vec<ServiceFacts> = services.iter().map(ServiceFacts::of_api).collect();
    let nodes: Vec<NodeFacts> = nodes.iter().map(NodeFacts::of_api).collect();
    let problems = problems(&nodes, &services, &tasks, now());
    Ok(json!({ "tasks": tasks, "problems": problems, "whole": true }))
}

fn decoded<T: DeserializeOwned>(answer: Value) -> Result<T, CliError> {
    decode::from_value(answer)
        .map_err(|error| CliError::new(format!("decode the engine's response: {error}")))
}

/// Milliseconds since 1970.
fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    })
}
