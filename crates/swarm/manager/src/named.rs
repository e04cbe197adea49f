//! Services that are routed by domain, at the reverse proxy of every node.

use std::collections::BTreeMap;

use skep_objects::HTTP_LABELS_LABEL;
use skep_objects::swarmkit::{Cluster, Service};
use skep_routes::Settings;
use skep_store::{Event, Object, View};

pub fn labels(service: &Service) -> Option<&BTreeMap<String, String>> {
    let annotations = service.spec.as_ref()?.annotations.as_ref()?;
    Some(&annotations.labels)
}

pub fn labels_of_swarm(cluster: &Cluster) -> Option<&BTreeMap<String, String>> {
    let annotations = cluster.spec.as_ref()?.annotations.as_ref()?;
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

/// Whether the reverse proxies route to the service, so that its tasks must be reachable from all nodes.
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
