//! Gives a container the namespaces and volumes of other services' containers on this node.

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use skep_engine::{CreateContainer, Engine, Filters, ListOptions, Phase};
use skep_objects::api::container::ContainerSummary;
use skep_objects::joined_services::JoinedServices;
use skep_objects::labels::STACK;
use skep_objects::swarmkit::{ContainerSpec, Task};

use super::TASK_LABEL;
use super::container::container_spec;
use crate::executor::TaskError;

/// The ids of the containers whose namespaces a container has, with commas.
const NAMESPACES_LABEL: &str = "com.docker.swarm.task.joined-containers";

/// The task waits until each of these services has a container here.
pub(super) async fn apply(
    engine: &Engine,
    spec: &ContainerSpec,
    request: &mut CreateContainer,
) -> Result<(), TaskError> {
    let joined = JoinedServices::of(spec);
    let host = &mut request.host_config;
    let mut ids = Vec::new();
    for (service, mode) in [
        (&joined.network, &mut host.network_mode),
        (&joined.ipc, &mut host.ipc_mode),
        (&joined.pid, &mut host.pid_mode),
    ] {
        if let Some(service) = service {
            let id = container_of(engine, spec, service, false).await?;
            *mode = format!("container:{id}");
            ids.push(id);
        }
    }
    for from in &joined.volumes {
        // A container that only declares volumes has exited.
        let id = container_of(engine, spec, &from.service, true).await?;
        let access = if from.is_read_only { ":ro" } else { "" };
        let all = host.volumes_from.get_or_insert_default();
        all.push(format!("{id}{access}"));
    }
    if !ids.is_empty() {
        let labels = request.config.labels.get_or_insert_default();
        labels.insert(NAMESPACES_LABEL.to_owned(), ids.join(","));
    }
    Ok(())
}

/// Returns the task's error when a container ends whose namespace it has. That service's next container has a new one.
pub(super) async fn lose_namespace(engine: &Engine, task: &Task) -> TaskError {
    let joined = container_spec(task)
        .map(JoinedServices::of)
        .unwrap_or_default();
    if joined.namespaces().next().is_none() {
        return std::future::pending().await;
    }
    let own = newest(engine, &[format!("{TASK_LABEL}={}", task.id)], true).await;
    let ids = own.and_then(|mut own| own.labels.remove(NAMESPACES_LABEL));
    let ids = ids.unwrap_or_default();
    let mut ends = FuturesUnordered::new();
    for (id, service) in ids.split_terminator(',').zip(joined.namespaces()) {
        ends.push(async move {
            if let Ok(mut status) = engine.watch_container(id) {
                // An error means that the container was removed.
                let _ = status
                    .wait_for(|now| !matches!(now.phase, Phase::Running | Phase::Paused))
                    .await;
            }
            service
        });
    }
    match ends.next().await {
        Some(service) => TaskError::Fatal(format!(
            "the container of {service} has ended, whose namespace this task shared"
        )),
        None => std::future::pending().await,
    }
}

async fn container_of(
    engine: &Engine,
    spec: &ContainerSpec,
    service: &str,
    may_have_ended: bool,
) -> Result<String, TaskError> {
    let stack = spec.labels.get(STACK).map_or("", String::as_str);
    let labels = [
        format!("com.docker.swarm.service.name={service}"),
        format!("{STACK}={stack}"),
    ];
    let found = newest(engine, &labels, may_have_ended).await;
    found.map(|container| container.id).ok_or_else(|| {
        TaskError::Waiting(format!("waiting for a container of {service} on this node"))
    })
}

async fn newest(engine: &Engine, labels: &[String], all: bool) -> Option<ContainerSummary> {
    let with_label = |filters: Filters, label: &String| filters.with("label", label);
    let options = ListOptions {
        all,
        filters: labels.iter().fold(Filters::default(), with_label),
        ..ListOptions::default()
    };
    engine.list(&options).await.ok()?.into_iter().next()
}
