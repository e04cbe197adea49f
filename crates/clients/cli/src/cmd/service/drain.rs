//! Waits until the data of services has left a drained node, which its user may be about to turn off.

use skep_client::escape;
use skep_objects::api::{node::Node, service::Service};
use skep_objects::local_data::SlotData;
use tokio::time::{Instant, sleep};

use super::move_data::{POLL_INTERVAL, PROGRESS_TIMEOUT, data_of, request};
use crate::context::Context;
use crate::error::CliError;

/// Fails if a task has to keep running. Data that stays on the node gets a warning.
pub(in crate::cmd) async fn await_drained_data(
    context: &Context,
    host: &str,
) -> Result<(), CliError> {
    let mut services: Vec<Service> = request(context, "/services", None).await?;
    services.retain(|service| {
        let container = service.spec.task_template.container_spec.as_ref();
        container.is_some_and(|it| !it.mounts.is_empty())
    });
    let (mut printed, mut since) = (Vec::new(), Instant::now());
    while !services.is_empty() {
        let node: Node = request(context, &format!("/nodes/{}", escape(host)), None).await?;
        let remaining = data_on(context, &node, &mut services).await?;
        let lines: Vec<_> = remaining
            .iter()
            .map(|(name, it)| describe(name, it))
            .collect();
        let moves = || {
            remaining
                .iter()
                .map(|it| &it.1)
                .filter(|data| !data.move_status.is_empty() && !is_given_up(data))
        };
        let is_up = !node.is_down();
        if moves().next().is_none() {
            lines.iter().for_each(|it| eprintln!("WARNING: {it}"));
            break;
        }
        if !is_up || moves().all(|it| it.move_failed) || since.elapsed() >= PROGRESS_TIMEOUT {
            return Err(CliError::new(format!(
                "{}\n{host} is drained, but its data has not moved: see `skep swarm doctor`",
                lines.join("\n")
            )));
        }
        for line in lines.iter().filter(|it| !printed.contains(*it)) {
            eprintln!("{line}");
            since = Instant::now();
        }
        printed = lines;
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// The data on the node, with the name of its service. Removes the services that have none there.
async fn data_on(
    context: &Context,
    node: &Node,
    services: &mut Vec<Service>,
) -> Result<Vec<(String, SlotData)>, CliError> {
    let mut found = Vec::new();
    for service in std::mem::take(services) {
        let mut data = match data_of(context, &service.id).await {
            // dockerd and earlier releases move nothing.
            Err(error) if matches!(error.status, Some(404 | 501)) => continue,
            data => data?,
        };
        data.retain(|it| node.id == it.node_id);
        if !data.is_empty() {
            let name = &service.spec.name;
            found.extend(data.into_iter().map(|it| (name.to_owned(), it)));
            services.push(service);
        }
    }
    Ok(found)
}

/// The drain has stopped the task, because no node can take its data.
fn is_given_up(data: &SlotData) -> bool {
    data.is_stopped && data.move_failed
}

fn describe(service: &str, data: &SlotData) -> String {
    let (source, slot, host) = (&data.source, data.slot, &data.hostname);
    match data.move_status.as_str() {
        "" => format!("{source} of {service}.{slot} stays on {host}"),
        status if is_given_up(data) => {
            format!("{service}.{slot} is stopped, and {source} stays on {host}: {status}")
        }
        status => format!("{source} of {service}.{slot}: {status}"),
    }
}
