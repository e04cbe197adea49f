//! The endpoints of one network, built from the store.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub use skep_objects::convert::network::is_ingress;
use skep_objects::{
    SOURCE_ADDRS_LABEL,
    jobs::is_from_compose,
    skep_v1::{NodeEndpoint, ServiceEndpoint, TaskEndpoint},
    swarmkit::{
        Annotations, EndpointSpec, Network, NetworkAttachment, NetworkAttachmentConfig, Node,
        PortConfig, Service, ServiceSpec, Task, TaskState, endpoint_spec::ResolutionMode,
        node_status, port_config::PublishMode, service_spec::Mode, task_spec::Runtime,
        task_status::RuntimeStatus, update_config::UpdateOrder,
    },
};
use skep_store::{StoreObject, View};
use skep_template::task::{TaskContext, task_name};

use crate::named::proxied_ports;

pub use skep_objects::{DATA_PATH_LABEL, WIREGUARD_LABEL};
/// The prefix of the service labels that nodes receive.
const NODE_LABEL_PREFIX: &str = "skep.";

#[derive(Debug, Default)]
pub struct NetworkTable {
    /// By service id.
    pub services: BTreeMap<String, ServiceEndpoint>,
    /// By task id.
    pub tasks: BTreeMap<String, TaskEndpoint>,
    /// By node id.
    pub nodes: BTreeMap<String, NodeEndpoint>,
    /// The IPv4 subnets, if the network has grown.
    pub subnets: Vec<String>,
}

/// Whether the task runs or will run on its node, so that the node needs its networks.
pub fn is_present(task: &Task) -> bool {
    let state = task.observed_state();
    !task.node_id.is_empty() && (TaskState::Assigned..=TaskState::Running).contains(&state)
}

/// Whether the task is to stop. The desired state of a job's task is to complete, so that does not
/// count.
pub fn is_leaving(task: &Task) -> bool {
    task.wanted_state() > TaskState::Complete
}

/// The task's endpoint on a network. None if the task cannot be reached. `is_last` keeps it in rotation on a node that is down.
pub fn task_endpoint(
    view: &View,
    task: &Task,
    network: &str,
    is_last: bool,
) -> Option<TaskEndpoint> {
    if !is_present(task) {
        return None;
    }
    let attachment = task
        .networks
        .iter()
        .find(|attachment| network_id(attachment) == Some(network))?;
    if attachment.addresses.is_empty() {
        return None;
    }
    let node = view.node(&task.node_id);
    let up = node.is_some_and(|node| {
        node.status
            .as_ref()
            .is_some_and(|status| status.state() != node_status::State::Down)
    });
    let is_dockerd = node.is_some_and(|node| node.runs_dockerd());
    let is_reachable = task.observed_state() == TaskState::Running
        || serves_while_starting(view, task, attachment);
    let serves = is_last || up && is_reachable && !is_leaving(task);
    // dockerd uses its own encryption, which not every kernel supports.
    let needs_ipsec = is_dockerd && view.network(network).is_some_and(is_encrypted);
    // dockerd's containers have only an IPv4 address on the mesh, and do not learn the IPv6 addresses of others.
    let addresses = attachment.addresses.iter();
    let addresses = addresses.filter(|address| !is_dockerd || !address.contains(':'));
    let (name, aliases) = names_of(task, attachment);
    Some(TaskEndpoint {
        task_id: task.id.clone(),
        service_id: task.service_id.to_string(),
        slot: task.slot,
        node_id: task.node_id.to_string(),
        name,
        addresses: addresses
            .map(|address| without_prefix_length(address))
            .collect(),
        node_addr: node.map(|node| data_path_address(node)).unwrap_or_default(),
        aliases,
        node_lost: !up && !is_last,
        is_dockerd,
        exposed_port: exposed_port(task),
        in_rotation: serves && !needs_ipsec,
        ipsec_only: serves && needs_ipsec,
        hostname: hostname_of(task, node.map(Arc::as_ref))
            .or_else(|| default_hostname(task, attachment))
            .unwrap_or_default(),
        stack: stack_of(task).cloned().unwrap_or_default(),
        is_starting: up
            && matches!(
                task.wanted_state(),
                TaskState::Running | TaskState::Complete
            )
            && task.observed_state() < TaskState::Running,
    })
}

/// As under Compose, other services reach a service's only task before it is healthy: its health check may need them.
/// Published ports and routes wait.
fn serves_while_starting(view: &View, task: &Task, attachment: &NetworkAttachment) -> bool {
    let is_only_task = |spec: &ServiceSpec| {
        matches!(&spec.mode, Some(Mode::Replicated(mode)) if mode.replicas == 1)
            && [&spec.update, &spec.rollback].iter().all(|it| {
                it.as_ref()
                    .is_none_or(|it| it.order() == UpdateOrder::StopFirst)
            })
    };
    let spec = || view.service(&task.service_id)?.spec.as_ref();
    task.observed_state() == TaskState::Starting
        && is_from_compose(task)
        && attachment
            .network
            .as_deref()
            .is_some_and(|it| !is_ingress(it))
        && spec().is_some_and(is_only_task)
}

/// The host name that the task's node gives its container.
fn hostname_of(task: &Task, node: Option<&Node>) -> Option<String> {
    let context = TaskContext {
        task,
        node: node?.description.as_ref()?,
        payload: None,
    };
    context.hostname()
}

/// The container's short id. The ingress network has no names, and a change there is a message to every node.
fn default_hostname(task: &Task, attachment: &NetworkAttachment) -> Option<String> {
    let RuntimeStatus::Container(container) = task.status.as_ref()?.runtime_status.as_ref()?;
    let has_names = !is_ingress(attachment.network.as_deref()?);
    has_names.then(|| container.container_id.chars().take(12).collect())
}

fn stack_of(task: &Task) -> Option<&String> {
    let mut labels = &task.service_annotations.as_ref()?.labels;
    // A one-off job lacks the label, so that `stack deploy --prune` does not remove it.
    if labels.contains_key(skep_objects::ONE_OFF_LABEL) {
        labels = &task.spec.as_ref()?.container_spec()?.labels;
    }
    labels.get(skep_objects::labels::STACK)
}

/// The task's name and aliases on a network. A container outside services has the names that its
/// node reports. A dockerd reports none; then the name is the task's id.
fn names_of(task: &Task, attachment: &NetworkAttachment) -> (String, Vec<String>) {
    let runtime = task.spec.as_ref().and_then(|spec| spec.runtime.as_ref());
    let Some(Runtime::Attachment(container)) = runtime else {
        return (task_name(task), attachment.aliases.clone());
    };
    match skep_objects::attachment_names::of(container, attachment).split_first() {
        Some((name, aliases)) => (name.clone(), aliases.to_vec()),
        None => (
            container.container_id.chars().take(12).collect(),
            Vec::new(),
        ),
    }
}

/// The service's endpoint on a network. None if the service cannot be reached there.
pub fn service_endpoint(view: &View, service: &Service, network: &str) -> Option<ServiceEndpoint> {
    let spec = service.spec.as_ref()?;
    let endpoint = service.endpoint.as_ref();
    let vips = endpoint.map_or(&[][..], |endpoint| &endpoint.virtual_ips);
    let virtual_ips: Vec<String> = vips
        .iter()
        .filter(|vip| vip.network_id == network && !vip.addr.is_empty())
        .map(|vip| without_prefix_length(&vip.addr))
        .collect();
    let mode = spec
        .endpoint
        .as_ref()
        .map_or(ResolutionMode::Vip, EndpointSpec::mode);
    let round_robin = mode == ResolutionMode::Dnsrr && attached_to(spec).any(|id| id == network);
    if virtual_ips.is_empty() && !round_robin {
        return None;
    }
    let is_ingress = view
        .network(network)
        .is_some_and(|network| is_ingress(network));
    // A service scaled to 0 releases its ports. If it was a proxy, the reverse proxy can take them over.
    let ports = endpoint
        .filter(|_| is_ingress && !is_scaled_to_none(service))
        .map_or(&[][..], |endpoint| &endpoint.ports);
    let ports = ports
        .iter()
        .filter(|port| port.publish_mode() == PublishMode::Ingress);
    let named = is_ingress.then(|| proxied_ports(service, view));
    let ports = ports
        .cloned()
        .chain(named.into_iter().flatten().map(named_port));
    let labels = spec
        .annotations
        .as_ref()
        .map(|annotations: &Annotations| &annotations.labels);
    let labels = labels
        .into_iter()
        .flatten()
        .filter(|(key, _)| key.starts_with(NODE_LABEL_PREFIX));
    let stack = crate::named::labels(service).and_then(|it| it.get(skep_objects::labels::STACK));
    let here = attachments(spec).filter(|it| it.target == network);
    Some(ServiceEndpoint {
        service_id: service.id.clone(),
        name: service.name().to_owned(),
        virtual_ips,
        mode: mode.into(),
        ports: ports.collect(),
        on_ingress: is_ingress,
        stack: stack.cloned().unwrap_or_default(),
        aliases: here.flat_map(|it| it.aliases.iter().cloned()).collect(),
        labels: labels
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect(),
    })
}

fn is_scaled_to_none(service: &Service) -> bool {
    let mode = service.spec.as_ref().and_then(|spec| spec.mode.as_ref());
    matches!(mode, Some(Mode::Replicated(mode)) if mode.replicas == 0)
}

/// A port that only the reverse proxies reach: no node publishes it.
fn named_port(port: u16) -> PortConfig {
    PortConfig {
        target_port: port.into(),
        ..PortConfig::default()
    }
}

/// The port that the task's image exposes, where the service may be routed by domain; else 0.
pub fn exposed_port(task: &Task) -> u32 {
    let status = task.status.as_ref().and_then(|it| it.port_status.as_ref());
    let mut ports = status.iter().flat_map(|status| &status.ports);
    let exposed = ports.find(|port| port.published_port == 0);
    exposed.map_or(0, |port| port.target_port)
}

/// The node's own address on a network. Replies of its containers come from it.
pub fn node_endpoint(node: &Node, network: &str) -> Option<NodeEndpoint> {
    let attachment = node
        .attachments
        .iter()
        .find(|attachment| network_id(attachment) == Some(network))?;
    Some(NodeEndpoint {
        node_id: node.id.clone(),
        addresses: attachment
            .addresses
            .iter()
            .map(|address| without_prefix_length(address))
            .collect(),
        node_addr: data_path_address(node),
        wireguard_public_key: wireguard_key(node),
        is_dockerd: node.runs_dockerd(),
        source_addrs: source_addresses(node),
    })
}

/// The networks that a task is attached to.
pub fn task_networks(task: &Task) -> impl Iterator<Item = &str> {
    task.networks.iter().filter_map(network_id)
}

/// The networks that a service may have an endpoint on.
pub fn service_networks(service: &Service) -> impl Iterator<Item = &str> {
    let vips = service
        .endpoint
        .iter()
        .flat_map(|endpoint| &endpoint.virtual_ips);
    let vips = vips.map(|vip| vip.network_id.as_str());
    vips.chain(service.spec.iter().flat_map(attached_to))
}

/// The networks on which a node has an address.
pub fn node_networks(node: &Node) -> impl Iterator<Item = &str> {
    node.attachments.iter().filter_map(network_id)
}

fn is_encrypted(network: &Arc<Network>) -> bool {
    let spec = network.spec.as_ref();
    let driver = network.driver_state.as_ref();
    let driver = driver.or(spec.and_then(|spec| spec.driver_config.as_ref()));
    let option = driver.and_then(|driver| driver.options.get("encrypted"));
    option.is_some_and(|value| value != "false")
}

fn attached_to(spec: &ServiceSpec) -> impl Iterator<Item = &str> {
    attachments(spec).map(|attachment| attachment.target.as_str())
}

#[allow(deprecated)]
fn attachments(spec: &ServiceSpec) -> impl Iterator<Item = &NetworkAttachmentConfig> {
    let task = spec.task.iter().flat_map(|task| &task.networks);
    task.chain(&spec.networks)
}

fn network_id(attachment: &NetworkAttachment) -> Option<&str> {
    attachment
        .network
        .as_ref()
        .map(|network| network.id.as_str())
}

fn without_prefix_length(address: &str) -> String {
    address
        .split_once('/')
        .map_or(address, |(address, _)| address)
        .to_owned()
}

fn engine_label<'a>(node: &'a Node, key: &str) -> Option<&'a str> {
    let engine = node.description.as_ref()?.engine.as_ref()?;
    engine
        .labels
        .get(key)
        .map(String::as_str)
        .filter(|value| !value.is_empty())
}

/// The address at which a node receives packets of overlay networks.
#[must_use]
pub fn data_path_address(node: &Node) -> String {
    let told = engine_label(node, DATA_PATH_LABEL);
    let seen = node.status.as_ref().map(|status| status.addr.as_str());
    told.or(seen).unwrap_or_default().to_owned()
}

/// The addresses that the node's overlay packets can come from. A router may send them from the address that the
/// managers see.
fn source_addresses(node: &Node) -> Vec<String> {
    let reported = engine_label(node, SOURCE_ADDRS_LABEL);
    let reported = reported.or_else(|| engine_label(node, DATA_PATH_LABEL));
    let reported = reported.into_iter().flat_map(|list| list.split(','));
    let seen = node.status.iter().map(|status| status.addr.as_str());
    let addresses: BTreeSet<&str> = reported.chain(seen).collect();
    let known = addresses.into_iter().filter(|address| !address.is_empty());
    known.map(str::to_owned).collect()
}

/// The node's public key; empty if it has published none.
#[must_use]
pub fn wireguard_key(node: &Node) -> Vec<u8> {
    use base64::{Engine, engine::general_purpose::STANDARD};
    let label = engine_label(node, WIREGUARD_LABEL);
    label
        .and_then(|label| STANDARD.decode(label).ok())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests;
