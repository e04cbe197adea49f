//! Waits for the services whose data a recovery has restored.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::json;
use skep_client::{Client, url};
use skep_objects::api::service::Service;
use skep_objects::api::task::Task;
use skep_objects::swarmkit::TaskState;

use crate::cmd::servers::POLL_PAUSE;
use crate::cmd::typed::get;
use crate::error::CliError;

/// Enough to pull an image and start a database.
const START_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// A task that has no node after this time is not waiting for the scheduler to notice the new nodes.
const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns a line for each service that does not get all its tasks.
pub(super) async fn await_services(
    client: &Client,
    mut waiting: BTreeSet<String>,
) -> Result<Vec<String>, CliError> {
    let (begun, mut stuck) = (Instant::now(), Vec::new());
    for name in &waiting {
        println!("Waiting for the service {name}");
    }
    while !waiting.is_empty() {
        let services: Vec<Service> = get(client, "/services?status=true").await?;
        let lacking = services.into_iter().filter(|service| {
            let status = service.service_status.as_ref();
            status.is_some_and(|status| status.running_tasks < status.desired_tasks)
        });
        waiting = &waiting & &lacking.map(|service| service.spec.name).collect();
        for name in waiting.clone() {
            let why = if begun.elapsed() > START_TIMEOUT {
                Some(format!("see `skep service ps --no-trunc {name}`"))
            } else if begun.elapsed() > PLACEMENT_TIMEOUT {
                why_unplaced(client, &name).await?
            } else {
                None
            };
            if let Some(why) = why {
                stuck.push(format!("{name} has its data, but does not run: {why}"));
                waiting.remove(&name);
            }
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
    Ok(stuck)
}

/// What the scheduler says of a task that it has found no node for.
async fn why_unplaced(client: &Client, service: &str) -> Result<Option<String>, CliError> {
    let filters = json!({"service": [service]}).to_string();
    let tasks: Vec<Task> = get(client, &url("/tasks", &[("filters", &filters)])).await?;
    let pending = tasks
        .into_iter()
        .filter(|task| task.state() == Some(TaskState::Pending));
    Ok(pending
        .map(|task| task.status.err)
        .find(|why| !why.is_empty()))
}
