//! Ports that nodes cannot listen on, since another program has them. They are in the store, so that every manager can say
//! so beside the services that want them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use skep_objects::swarmkit::port_config::{Protocol, PublishMode};
use skep_objects::swarmkit::service_spec::Mode;
use skep_store::records::{Json, NamedRecord, Record};
use skep_store::{Store, Tx, TxError, View};

/// More nodes are counted, and not named.
const NAMED_NODES: usize = 3;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ClosedPorts {
    node: String,
    ports: Vec<u16>,
}

impl Record for ClosedPorts {
    const KIND: &str = "skep.closed-ports";
    type Encoding = Json;
}

impl NamedRecord for ClosedPorts {
    fn name(&self) -> String {
        format!("closed-ports-{}", self.node)
    }
}

/// Stores a node's report, if it has changed.
pub(super) async fn note(store: &Store, node: &str, ports: &[u32]) {
    let ports = ports.iter().filter_map(|port| u16::try_from(*port).ok());
    let told = ClosedPorts {
        node: node.to_owned(),
        ports: ports.collect(),
    };
    let known = ClosedPorts::get(&store.view(), &told.name());
    if known.is_ok_and(|known| known.map(|it| it.ports).unwrap_or_default() == told.ports) {
        return;
    }
    let write = |tx: &mut Tx| match told.ports.is_empty() {
        true => told.remove(tx),
        false => told.put(tx),
    };
    // The node reports it again with each attempt.
    if let Err(error) = store.update(write).await {
        tracing::debug!(node.id = node, %error, "storing a node's port conflicts failed");
    }
}

/// Forgets those of nodes that are gone.
pub(super) async fn tidy(store: &Store) -> Result<(), String> {
    let view = store.view();
    let mut left: Vec<_> = ClosedPorts::all(&view).flatten().collect();
    left.retain(|closed| view.node(&closed.node).is_none());
    drop(view);
    if left.is_empty() {
        return Ok(());
    }
    let remove =
        |tx: &mut Tx| -> Result<(), TxError> { left.iter().try_for_each(|it| it.remove(tx)) };
    store
        .update(remove)
        .await
        .map_err(|error| error.to_string())
}

/// The messages for users, by port.
pub(super) fn explain(view: &View) -> BTreeMap<u16, String> {
    let mut hosts: BTreeMap<u16, Vec<String>> = BTreeMap::new();
    for closed in ClosedPorts::all(view).flatten() {
        let node = view.node(&closed.node);
        let Some(about) = node.and_then(|node| node.description.as_ref()) else {
            continue;
        };
        for port in closed.ports {
            hosts.entry(port).or_default().push(about.hostname.clone());
        }
    }
    let text = |(port, mut hosts): (u16, Vec<String>)| {
        hosts.sort();
        let more = match hosts.len().saturating_sub(NAMED_NODES) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        hosts.truncate(NAMED_NODES);
        let hosts = hosts.join(", ");
        (port, format!("port {port} is in use on {hosts}{more}"))
    };
    hosts.into_iter().map(text).collect()
}

/// Of 80 and 443, those at which a CA would not reach the proxy: every node reports a conflict, or the routing mesh leads
/// to a service, or a Traefik runs there.
pub(super) fn taken(view: &View) -> BTreeSet<u16> {
    let is_published = |port: u16| {
        view.services().any(|service| {
let mut ports = service.endpoint.iter().flat_map(|it| &it.ports).filter(|it| it.published_port == u32::from(port) && it.protocol() == Protocol::Tcp);
let is_stopped = matches!(service.spec.as_ref().and_then(|it| it.mode.as_ref()), Some(Mode::Replicated(it)) if it.replicas == 0);
!is_stopped && ports.any(|it| it.publish_mode() == PublishMode::Ingress || crate::inputs::traefik(service).is_some())
})
    };
    let is_closed = |port: u16| {
        ClosedPorts::all(view)
            .flatten()
            .filter(|it| it.ports.contains(&port))
            .count()
            >= view.nodes().count().max(1)
    };
    [80, 443]
        .into_iter()
        .filter(|port| is_published(*port) || is_closed(*port))
        .collect()
}
