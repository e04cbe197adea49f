//! Builds a container's configuration from a task. Pure functions.

mod host_config;
mod networks;

use std::collections::BTreeMap;

use skep_engine::{CreateContainer, InMemoryFile, ManagedContainer};
use skep_objects::api::container as api;
use skep_objects::extras::AllowedExtras;
use skep_objects::swarmkit::generic_resource::Resource;
use skep_objects::swarmkit::{
    ContainerSpec, GenericResource, HealthConfig, Network, NodeDescription, Task,
};
use skep_objects::timestamp;

use self::host_config::{host_config, host_ports, port_bindings};
use self::networks::{local_networks, network_mode, overlay_networks, own_names};
use super::extras;
use super::mounts::mounts;
use crate::executor::TaskError;
use skep_template::task::{TaskContext, service_name, task_name};

/// The container spec of a task. None for a network attachment.
pub(super) fn container_spec(task: &Task) -> Option<&ContainerSpec> {
    task.spec.as_ref()?.container_spec()
}

/// Whether the task is that of `service run`, whose client attaches before the first output.
pub(super) fn is_started_by_client(task: &Task) -> bool {
    skep_objects::jobs::has_service_label(task, skep_objects::ONE_OFF_ATTACHED_LABEL)
}

fn client_console_size(task: &Task) -> Option<[u32; 2]> {
    let labels = &task.service_annotations.as_ref()?.labels;
    let (rows, columns) = labels
        .get(skep_objects::ONE_OFF_ATTACHED_LABEL)?
        .split_once('x')?;
    Some([rows.parse().ok()?, columns.parse().ok()?])
}

/// Whether the network exists on single nodes only (`host`, `bridge`, …).
pub(super) fn is_node_local(network: &Network) -> bool {
    let spec = network.spec.as_ref();
    let driver = network
        .driver_state
        .as_ref()
        .or(spec.and_then(|s| s.driver_config.as_ref()));
    let driver = driver.map_or("", |d| d.name.as_str());
    // For a plugin's swarm-scoped network, the managers specify which driver allocates the addresses.
    let giver = network.ipam.as_ref().and_then(|ipam| ipam.driver.as_ref());
    match driver {
        "" | "overlay" => false,
        "bridge" | "host" | "ipvlan" | "macvlan" => true,
        _ => giver.is_none_or(|giver| giver.name.is_empty()),
    }
}

/// Whether this node must create its part of the network. Predefined networks exist already.
pub(super) fn is_made_here(network: &Network) -> bool {
    let annotations = network.annotations();
    let is_predefined =
        annotations.is_some_and(|a| a.labels.contains_key("com.docker.swarm.predefined"));
    is_node_local(network) && !is_predefined
}

/// The request that creates the task's container.
pub(super) fn container(
    task: &Task,
    spec: &ContainerSpec,
    node: &NodeDescription,
    files: Vec<InMemoryFile>,
    allowed: &AllowedExtras,
) -> Result<CreateContainer, TaskError> {
    let context = TaskContext {
        task,
        node,
        payload: None,
    };
    let spec = &context.expand_container(spec).map_err(TaskError::Fatal)?;
    let mut env = spec.env.clone();
    env.extend(generic_resources(&task.assigned_generic_resources));
    let host_ports = host_ports(task);
    let bindings = port_bindings(task);
    let config = api::Config {
        hostname: spec.hostname.clone(),
        user: spec.user.clone(),
        exposed_ports: some_map(
            bindings
                .keys()
                .map(|key| (key.clone(), api::Nothing {}))
                .collect(),
        ),
        tty: spec.tty,
        open_stdin: spec.open_stdin,
        stdin_once: spec.open_stdin && is_started_by_client(task),
        env: some(env),
        cmd: some(spec.args.clone()),
        entrypoint: some(spec.command.clone()),
        healthcheck: spec.healthcheck.as_ref().map(health),
        image: spec.image.clone(),
        working_dir: spec.dir.clone(),
        labels: Some(labels(task, spec)),
        stop_signal: spec.stop_signal.clone(),
        stop_timeout: spec
            .stop_grace_period
            .as_ref()
            .map(|d| i64::try_from(timestamp::duration(d).as_secs()).unwrap_or(i64::MAX)),
        ..Default::default()
    };
    let mut host_config = host_config(task, spec)?;
    host_config.console_size = client_console_size(task).unwrap_or_default();
    for line in own_names(task) {
        host_config.extra_hosts.get_or_insert_default().push(line);
    }
    host_config.mounts = some(mounts(spec)?);
    host_config.port_bindings = some_map(bindings);
    let mut request = CreateContainer {
        name: task_name(task),
        config,
        host_config,
        networking_config: local_networks(task),
        platform: String::new(),
        has_writable_submounts: false,
        managed: Some(ManagedContainer {
            task_id: task.id.clone(),
            service_id: task.service_id.to_string(),
            service_name: service_name(task).to_owned(),
            networks: overlay_networks(task),
            files,
            host_ports,
        }),
    };
    request.host_config.network_mode = network_mode(task);
    extras::apply(task, spec, allowed, &mut request)?;
    Ok(request)
}

fn some<T>(list: Vec<T>) -> Option<Vec<T>> {
    (!list.is_empty()).then_some(list)
}

fn some_map<V>(map: BTreeMap<String, V>) -> Option<BTreeMap<String, V>> {
    (!map.is_empty()).then_some(map)
}

fn labels(task: &Task, spec: &ContainerSpec) -> BTreeMap<String, String> {
    let mut labels = spec.labels.clone();
    let own = [
        ("", String::new()),
        (".id", task.id.clone()),
        (".name", task_name(task)),
    ];
    for (suffix, value) in own {
        labels.insert(format!("com.docker.swarm.task{suffix}"), value);
    }
    labels.insert("com.docker.swarm.node.id".into(), task.node_id.to_string());
    labels.insert(
        "com.docker.swarm.service.id".into(),
        task.service_id.to_string(),
    );
    labels.insert(
        "com.docker.swarm.service.name".into(),
        service_name(task).to_owned(),
    );
    labels
}

/// Environment variables for generic resources: `DOCKER_RESOURCE_GPU=uuid1,uuid2` for named ones,
/// `=3` for counted ones.
fn generic_resources(assigned: &[GenericResource]) -> Vec<String> {
    let mut values: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for resource in assigned {
        let (kind, value) = match &resource.resource {
            Some(Resource::NamedResourceSpec(named)) => (&named.kind, named.value.clone()),
            Some(Resource::DiscreteResourceSpec(count)) => (&count.kind, count.value.to_string()),
            None => continue,
        };
        values.entry(kind.to_uppercase()).or_default().push(value);
    }
    let line = |(kind, values): (String, Vec<String>)| {
        format!("DOCKER_RESOURCE_{kind}={}", values.join(","))
    };
    values.into_iter().map(line).collect()
}

fn health(config: &HealthConfig) -> api::HealthConfig {
    let nanos = |d: &Option<prost_types::Duration>| {
        let d = d.as_ref().map(timestamp::duration).unwrap_or_default();
        i64::try_from(d.as_nanos()).unwrap_or(i64::MAX)
    };
    api::HealthConfig {
        test: some(config.test.clone()),
        interval: nanos(&config.interval),
        timeout: nanos(&config.timeout),
        start_period: nanos(&config.start_period),
        start_interval: nanos(&config.start_interval),
        retries: i64::from(config.retries),
    }
}

#[cfg(test)]
mod tests;
