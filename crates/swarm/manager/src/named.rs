//! Services that are routed by domain, at the reverse proxy of every node.

use std::collections::{BTreeMap, BTreeSet};

use skep_objects::HTTP_LABELS_LABEL;
use skep_objects::swarmkit::{Cluster, Service};
use skep_routes::Settings;
use skep_store::records::{Json, Record};
use skep_store::{Event, Object, View};

/// The ports at which the reverse proxies ask a service for forward auth. The labels of other services name them.
#[derive(Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct AuthPorts(pub BTreeSet<u16>);

impl Record for AuthPorts {
    const KIND: &str = "skep.auth-ports";
    type Encoding = Json;
}

impl AuthPorts {
    const PREFIX: &str = "auth-ports-";

    #[must_use]
    pub fn name(service_id: &str) -> String {
        format!("{}{service_id}", Self::PREFIX)
    }

    /// The id of the service whose record an event changes.
    pub(crate) fn service_in(event: &Event) -> Option<&str> {
        Self::name_in(event)?.strip_prefix(Self::PREFIX)
    }
}

pub fn labels(service: &Service) -> Option<&BTreeMap<String, String>> {
    let annotations = service.annotations()?;
    Some(&annotations.labels)
}

pub fn labels_of_swarm(cluster: &Cluster) -> Option<&BTreeMap<String, String>> {
    let annotations = cluster.annotations()?;
    Some(&annotations.labels)
}

/// Which tools' labels are read in this swarm. It costs one lookup, because it is called for each task.
pub fn readers(view: &View) -> Settings {
    let labels = view.the_cluster().and_then(|it| labels_of_swarm(it));
    let tools = labels.and_then(|labels| labels.get(HTTP_LABELS_LABEL));
    let has = |tool: &str| tools.is_some_and(|tools| tools.contains(tool));
    Settings {
        reads_traefik: has("traefik"),
        reads_caddy: has("caddy"),
        ..Settings::default()
    }
}

/// Whether the reverse proxies connect to the service, so that its tasks must be reachable from all nodes.
pub fn is_proxied(service: &Service, view: &View) -> bool {
    is_routed_by_domain(service, &readers(view))
        || AuthPorts::exists(view, &AuthPorts::name(&service.id))
}

/// The ports to which they connect, besides the one that its image exposes.
pub fn proxied_ports(service: &Service, view: &View) -> BTreeSet<u16> {
    let mut ports = labels(service)
        .map(|it| skep_routes::ports(it, &readers(view)))
        .unwrap_or_default();
    // `swarm doctor` names a record that cannot be decoded.
    ports.extend(
        AuthPorts::get(view, &AuthPorts::name(&service.id))
            .into_iter()
            .flatten()
            .flat_map(|it| it.0),
    );
    ports
}

/// Whether the service's labels define routes.
pub fn is_routed_by_domain(service: &Service, readers: &Settings) -> bool {
    labels(service).is_some_and(|labels| skep_routes::is_routed(labels, readers))
}

/// Whether this event changes which tools' labels are read. That affects every service.
pub fn changes_readers(event: &Event) -> bool {
    let Event::Updated {
        old: Object::Cluster(old),
        new: Object::Cluster(new),
    } = event
    else {
        return false;
    };
    let tools = |cluster: &Cluster| labels_of_swarm(cluster)?.get(HTTP_LABELS_LABEL).cloned();
    tools(old) != tools(new)
}
