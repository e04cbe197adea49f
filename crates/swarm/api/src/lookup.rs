//! Finds an object by a user's text: the full id, then the exact name, then the beginning of an id. A volume goes by its
//! whole id or name, as with Docker.

use skep_objects::swarmkit as proto;
use tonic::Code;

use crate::ask;
use crate::control::Manager;
use crate::error::{ApiError, Result};

/// Which local volumes of other nodes count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Search {
    Any,
    /// Those that a service mounts or has mounted. A restore under any other name creates a volume on this node.
    OfServices,
}

/// Defines the look-up of one noun.
macro_rules! lookup {
    ($noun:ident, $object:ty, $get:ident($id:ident) -> $field:ident,
     $list:ident($filters:ident) -> $many:ident, $Get:ident, $List:ident, by $($by:ident),+) => {
        /// The one object that `reference` means.
        #[allow(clippy::needless_update)] // requests of some nouns have more fields than these
        pub async fn $noun(manager: &Manager, reference: &str) -> Result<$object> {
            let what = stringify!($noun);
            let request = proto::$Get {
                $id: reference.to_owned(),
                ..Default::default()
            };
            match ask!(manager, $get, request) {
                Ok(answer) => {
                    if let Some(object) = answer.$field {
                        return Ok(object);
                    }
                }
                Err(status) if is_no_such(&status) => {}
                // A dockerd before release 23 leads, and has no volumes.
                Err(status) if status.code() == Code::Unimplemented => {
                    return Err(ApiError::not_found(format!("{what} {reference} not found")));
                }
                Err(status) => return Err(status.into()),
            }
            $(
                let filters = proto::$filters::Filters {
                    $by: vec![reference.to_owned()],
                    ..Default::default()
                };
                let request = proto::$List {
                    filters: Some(filters),
                    ..Default::default()
                };
                let mut found = ask!(manager, $list, request)?.$many;
                match found.len() {
                    0 => {}
                    1 => return Ok(found.remove(0)),
                    many => return Err(ambiguous(what, reference, many)),
                }
            )+
            Err(ApiError::not_found(format!("{what} {reference} not found")))
        }
    };
}

/// Whether a lookup by id may fall back to names: text that is not an id is not an error.
fn is_no_such(status: &tonic::Status) -> bool {
    matches!(status.code(), Code::NotFound | Code::InvalidArgument)
}

fn ambiguous(what: &str, reference: &str, many: usize) -> ApiError {
    ApiError::invalid(format!(
        "{what} {reference} is ambiguous ({many} matches found)"
    ))
}

lookup!(node, proto::Node, get_node(node_id) -> node,
    list_nodes(list_nodes_request) -> nodes, GetNodeRequest, ListNodesRequest, by names, id_prefixes);
lookup!(service, proto::Service, get_service(service_id) -> service,
    list_services(list_services_request) -> services, GetServiceRequest, ListServicesRequest, by names, id_prefixes);
lookup!(task, proto::Task, get_task(task_id) -> task,
    list_tasks(list_tasks_request) -> tasks, GetTaskRequest, ListTasksRequest, by names, id_prefixes);
lookup!(secret, proto::Secret, get_secret(secret_id) -> secret,
    list_secrets(list_secrets_request) -> secrets, GetSecretRequest, ListSecretsRequest, by names, id_prefixes);
lookup!(config, proto::Config, get_config(config_id) -> config,
    list_configs(list_configs_request) -> configs, GetConfigRequest, ListConfigsRequest, by names, id_prefixes);
lookup!(network, proto::Network, get_network(network_id) -> network,
    list_networks(list_networks_request) -> networks, GetNetworkRequest, ListNetworksRequest, by names, id_prefixes);
lookup!(volume, proto::Volume, get_volume(volume_id) -> volume,
    list_volumes(list_volumes_request) -> volumes, GetVolumeRequest, ListVolumesRequest, by names);

pub async fn cluster(manager: &Manager) -> Result<proto::Cluster> {
    let request = proto::ListClustersRequest::default();
    let mut clusters = ask!(manager, list_clusters, request)?.clusters;
    match clusters.len() {
        0 => Err(ApiError::not_found("no cluster found")),
        _ => Ok(clusters.swap_remove(0)),
    }
}
