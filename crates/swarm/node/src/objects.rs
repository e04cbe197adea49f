//! Lists the swarm's objects in the API's form, for a dump.

use serde_json::{Value, json};
use skep_manager::dashboard_configs::is_dashboard_config;
use skep_objects::convert::{network, node, secret, service, task};
use skep_objects::swarmkit::StoreSnapshot;

use crate::tls_info::cluster_info;

/// Returns all objects in the API's form. The caller removes confidential values.
pub(super) fn readable(snapshot: &StoreSnapshot) -> Value {
    fn list<T, S: serde::Serialize>(all: &[T], show: impl Fn(&T) -> S) -> Value {
        let shown = all.iter().map(|one| serde_json::to_value(show(one)));
        shown.filter_map(Result::ok).collect()
    }
    let mut configs = snapshot.configs.clone();
    configs.retain(|config| !is_dashboard_config(config));
    json!({
        "Cluster": list(&snapshot.clusters, cluster_info),
        "Nodes": list(&snapshot.nodes, node::from_node),
        "Services": list(&snapshot.services, service::from_service),
        "Tasks": list(&snapshot.tasks, task::from_task),
        "Networks": list(&snapshot.networks, network::from_network),
        "Secrets": list(&snapshot.secrets, secret::from_secret),
        "Configs": list(&configs, secret::from_config),
    })
}
