//! The control API as a gRPC service.

use std::{fmt, sync::Arc};

use skep_lease::replica_set::STATUS_NOTE;
use skep_lease::{ReplicaSet, VolumeRecord as _};
use skep_objects::records::notes;
use skep_objects::swarmkit::*;
use skep_rpc::{NodeIdentity, swarmkit::control_server::Control};
use skep_store::StoreObject as _;
use skep_store::Tx;
use tonic::{Request, Response, Status};

use super::service::with_features;
use super::{
    cluster, config, error::ControlError, extension, members::Members, network, node, secret,
    service, task, volume,
};
use crate::engines::{Engines, ObjectCauses};
use crate::leader_part::LeaderPart;
use crate::logbroker::LogBroker;
use crate::{ca, leader_part::LateStore, service::LeaderServices};

/// The leader's control API.
#[derive(Clone)]
pub struct ControlServer {
    store: LateStore,
    members: Arc<dyn Members>,
    /// The identity for requests to external CAs. None in tests without such CAs.
    identity: Option<NodeIdentity>,
    services: LeaderServices,
    /// The nodes' reports. None in tests without nodes.
    engines: Option<LeaderPart<Engines>>,
    /// The broker, which remembers deleted tasks. None in tests without logs.
    logs: Option<LeaderPart<LogBroker>>,
}

/// Adds what the primary of a replicated volume reports of its backups to the volume's status.
fn add_backup_error(volume: &mut Volume, causes: &ObjectCauses) {
    let error = match ReplicaSet::of(volume) {
        Ok(state) => {
            state.and_then(|state| causes.of_volume(volume.name(), state.primary()?).cloned())
        }
        Err(error) => Some(format!(
            "the node that makes its backups is unknown: {error}"
        )),
    };
    if let Some(error) = error
        && let Some(Ok(mut status)) =
            notes::get(volume, STATUS_NOTE).map(serde_json::from_str::<serde_json::Value>)
    {
        status["Backup"]["Error"] = error.as_str().into();
        notes::set(volume, STATUS_NOTE, Some(&status.to_string()));
    }
}

impl fmt::Debug for ControlServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ControlServer")
            .field("store", &self.store)
            .finish_non_exhaustive()
    }
}

impl ControlServer {
    /// Creates the service. `members` gives it raft's membership.
    pub fn new(store: impl Into<LateStore>, members: Arc<dyn Members>) -> Self {
        Self {
            store: store.into(),
            members,
            identity: None,
            services: LeaderServices::default(),
            engines: None,
            logs: None,
        }
    }

    /// Lets features take part in requests.
    #[must_use]
    pub fn with_services(mut self, services: LeaderServices) -> Self {
        self.services = services;
        self
    }

    /// Shows what the nodes report on the objects that it concerns.
    #[must_use]
    pub(crate) fn with_engines(mut self, engines: LeaderPart<Engines>) -> Self {
        self.engines = Some(engines);
        self
    }

    /// Lets clients inspect a deleted task while they read its log.
    #[must_use]
    pub(crate) fn with_logs(mut self, logs: LeaderPart<LogBroker>) -> Self {
        self.logs = Some(logs);
        self
    }

    fn logged_task(&self, id: &str) -> Option<GetTaskResponse> {
        let task = self.logs.as_ref()?.get().ok()?.logged_task(id)?;
        Some(GetTaskResponse { task: Some(task) })
    }

    fn object_causes(&self) -> ObjectCauses {
        let engines = self.engines.as_ref().and_then(|it| it.get().ok());
        let known = engines.zip(self.store.get().ok());
        known.map_or_else(ObjectCauses::default, |(engines, store)| {
            engines.object_causes(&store.view())
        })
    }

    fn describe(&self, volumes: &mut [Volume]) {
        let causes = self.object_causes();
        for volume in volumes {
            self.services
                .iter()
                .for_each(|it| it.describe_volume(volume));
            add_backup_error(volume, &causes);
        }
    }

    /// Writes the features' and the nodes' warnings where `docker service ps` shows errors.
    fn explain(&self, tasks: &mut [Task]) {
        let causes = self.object_causes();
        for task in tasks {
            let status = task.status.as_ref();
            if status.is_some_and(|it| it.state() == TaskState::Running)
                && let Some(warning) = self
                    .services
                    .iter()
                    .find_map(|it| it.task_warning(task))
                    .or_else(|| causes.of_task(task).cloned())
            {
                let err = &mut task.status.get_or_insert_default().err;
                *err = match err.as_str() {
                    "" => warning.as_str().into(),
                    own => format!("{warning}; {own}").into(),
                };
            }
        }
    }

    /// Checks external CAs with this node's identity before it accepts them.
    #[must_use]
    pub fn with_identity(mut self, identity: NodeIdentity) -> Self {
        self.identity = Some(identity);
        self
    }

    async fn check_external_cas(&self, asked: &UpdateClusterRequest) -> Result<(), Status> {
        let config = asked.spec.as_ref().and_then(|s| s.ca_config.as_ref());
        let (Some(config), Some(identity)) = (config, &self.identity) else {
            return Ok(());
        };
        let view = self.store.get()?.view();
        let Some(cluster) = view.cluster(&asked.cluster_id) else {
            return Ok(());
        };
        let checked = ca::external::check_settings(cluster, config, identity).await;
        Ok(checked.map_err(ControlError::from)?)
    }

    async fn write<T>(
        &self,
        change: impl FnOnce(&mut Tx) -> Result<T, ControlError>,
    ) -> Result<Response<T>, Status> {
        let result = self.store.get()?.update(change).await;
        Ok(Response::new(
            result.map_err(|error| error.into::<ControlError>())?,
        ))
    }
}

fn answer<T>(result: Result<T, ControlError>) -> Result<Response<T>, Status> {
    Ok(Response::new(result?))
}

/// Each line is one method: its request, its response, and the function that answers.
macro_rules! control_api {
    ($($method:ident($request:ident) -> $response:ident = |$server:ident, $asked:ident| $body:expr;)*) => {
        #[skep_async_trait::async_trait]
        impl Control for ControlServer {
            $(async fn $method(
                &self,
                request: Request<$request>,
            ) -> Result<Response<$response>, Status> {
                let ($server, $asked) = (self, request.into_inner());
                $body
            })*
        }
    };
}

control_api! {
    get_node(GetNodeRequest) -> GetNodeResponse =
        |s, asked| answer(node::get(&s.store.get()?.view(), &*s.members, &asked));
    list_nodes(ListNodesRequest) -> ListNodesResponse =
        |s, asked| answer(node::list(&s.store.get()?.view(), &*s.members, asked));
    update_node(UpdateNodeRequest) -> UpdateNodeResponse =
        |s, asked| s.write(|tx| node::update(tx, &*s.members, &s.services, asked)).await;
    remove_node(RemoveNodeRequest) -> RemoveNodeResponse =
        |s, asked| s.write(|tx| node::remove(tx, &*s.members, &asked)).await;

    get_task(GetTaskRequest) -> GetTaskResponse =
        |s, asked| {
            let stored = task::get(&s.store.get()?.view(), &asked);
            let mut found = stored.or_else(|error| s.logged_task(&asked.task_id).ok_or(error))?;
            s.explain(found.task.as_mut_slice());
            answer(Ok(found))
        };
    list_tasks(ListTasksRequest) -> ListTasksResponse =
        |s, asked| {
            let view = s.store.get()?.view();
        let is_up_to_date = asked.filters.as_ref().is_some_and(|it| it.up_to_date);
        let mut found = task::list(&view, asked)?;
        if is_up_to_date {
            with_features::retain_up_to_date(&view, &s.services, &mut found.tasks);
        }
            s.explain(&mut found.tasks);
            answer(Ok(found))
        };
    remove_task(RemoveTaskRequest) -> RemoveTaskResponse =
        |s, asked| s.write(|tx| task::remove(tx, &asked)).await;

    get_service(GetServiceRequest) -> GetServiceResponse =
        |s, asked| answer(with_features::get(&s.store.get()?.view(), &s.services, &asked));
    list_services(ListServicesRequest) -> ListServicesResponse =
        |s, asked| answer(with_features::list(&s.store.get()?.view(), &s.services, asked));
    create_service(CreateServiceRequest) -> CreateServiceResponse =
        |s, asked| s.write(|tx| with_features::create(tx, &s.services, asked)).await;
    update_service(UpdateServiceRequest) -> UpdateServiceResponse =
        |s, asked| s.write(|tx| with_features::update(tx, &s.services, asked)).await;
    remove_service(RemoveServiceRequest) -> RemoveServiceResponse =
        |s, asked| s.write(|tx| service::remove(tx, &s.services, &asked)).await;
    list_service_statuses(ListServiceStatusesRequest) -> ListServiceStatusesResponse =
        |s, asked| answer(service::list_statuses(&s.store.get()?.view(), &asked));

    get_network(GetNetworkRequest) -> GetNetworkResponse =
        |s, asked| answer(network::get(&s.store.get()?.view(), &asked));
    list_networks(ListNetworksRequest) -> ListNetworksResponse =
        |s, asked| answer(network::list(&s.store.get()?.view(), asked));
    create_network(CreateNetworkRequest) -> CreateNetworkResponse =
        |s, asked| s.write(|tx| network::create(tx, asked)).await;
    remove_network(RemoveNetworkRequest) -> RemoveNetworkResponse =
        |s, asked| s.write(|tx| network::remove(tx, &asked)).await;

    get_cluster(GetClusterRequest) -> GetClusterResponse =
        |s, asked| answer(cluster::get(&s.store.get()?.view(), &asked));
    list_clusters(ListClustersRequest) -> ListClustersResponse =
        |s, asked| answer(cluster::list(&s.store.get()?.view(), asked));
    update_cluster(UpdateClusterRequest) -> UpdateClusterResponse =
        |s, asked| {
            s.check_external_cas(&asked).await?;
            s.write(|tx| cluster::update(tx, &s.services, asked)).await
        };

    get_secret(GetSecretRequest) -> GetSecretResponse =
        |s, asked| answer(secret::get(&s.store.get()?.view(), &asked));
    update_secret(UpdateSecretRequest) -> UpdateSecretResponse =
        |s, asked| s.write(|tx| secret::update(tx, asked)).await;
    list_secrets(ListSecretsRequest) -> ListSecretsResponse =
        |s, asked| answer(secret::list(&s.store.get()?.view(), asked));
    create_secret(CreateSecretRequest) -> CreateSecretResponse =
        |s, asked| s.write(|tx| secret::create(tx, asked)).await;
    remove_secret(RemoveSecretRequest) -> RemoveSecretResponse =
        |s, asked| s.write(|tx| secret::remove(tx, &s.services, &asked)).await;

    get_config(GetConfigRequest) -> GetConfigResponse =
        |s, asked| answer(config::get(&s.store.get()?.view(), &asked));
    update_config(UpdateConfigRequest) -> UpdateConfigResponse =
        |s, asked| s.write(|tx| config::update(tx, asked)).await;
    list_configs(ListConfigsRequest) -> ListConfigsResponse =
        |s, asked| answer(config::list(&s.store.get()?.view(), asked));
    create_config(CreateConfigRequest) -> CreateConfigResponse =
        |s, asked| s.write(|tx| config::create(tx, asked)).await;
    remove_config(RemoveConfigRequest) -> RemoveConfigResponse =
        |s, asked| s.write(|tx| config::remove(tx, &s.services, &asked)).await;

    get_extension(GetExtensionRequest) -> GetExtensionResponse =
        |s, asked| answer(extension::get(&s.store.get()?.view(), &asked));
    create_extension(CreateExtensionRequest) -> CreateExtensionResponse =
        |s, asked| s.write(|tx| extension::create(tx, asked)).await;
    remove_extension(RemoveExtensionRequest) -> RemoveExtensionResponse =
        |s, asked| s.write(|tx| extension::remove(tx, &asked)).await;

    get_resource(GetResourceRequest) -> GetResourceResponse =
        |s, asked| answer(extension::get_resource(&s.store.get()?.view(), &asked));
    update_resource(UpdateResourceRequest) -> UpdateResourceResponse =
        |s, asked| s.write(|tx| extension::update_resource(tx, asked)).await;
    list_resources(ListResourcesRequest) -> ListResourcesResponse =
        |s, asked| answer(extension::list_resources(&s.store.get()?.view(), asked));
    create_resource(CreateResourceRequest) -> CreateResourceResponse =
        |s, asked| s.write(|tx| extension::create_resource(tx, asked)).await;
    remove_resource(RemoveResourceRequest) -> RemoveResourceResponse =
        |s, asked| s.write(|tx| extension::remove_resource(tx, &asked)).await;

    create_volume(CreateVolumeRequest) -> CreateVolumeResponse =
        |s, asked| s.write(|tx| volume::create(tx, asked)).await;
    get_volume(GetVolumeRequest) -> GetVolumeResponse =
        |s, asked| {
            let mut found = volume::get(&s.store.get()?.view(), &asked)?;
            s.describe(found.volume.as_mut_slice());
            answer(Ok(found))
        };
    update_volume(UpdateVolumeRequest) -> UpdateVolumeResponse =
        |s, asked| s.write(|tx| volume::update(tx, asked)).await;
    list_volumes(ListVolumesRequest) -> ListVolumesResponse =
        |s, asked| {
            let mut found = volume::list(&s.store.get()?.view(), asked)?;
            s.describe(&mut found.volumes);
            answer(Ok(found))
        };
    remove_volume(RemoveVolumeRequest) -> RemoveVolumeResponse =
        |s, asked| s.write(|tx| volume::remove(tx, &asked)).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::volumes::replicated::tests::undecodable_volume;

    #[test]
    fn backups_do_not_look_fine_while_the_state_cannot_be_decoded() {
        let mut volume = undecodable_volume();
        notes::set(&mut volume, STATUS_NOTE, Some("{}"));
        add_backup_error(&mut volume, &ObjectCauses::default());
        let status = notes::get(&volume, STATUS_NOTE).unwrap();
        assert!(status.contains("cannot be decoded"), "{status}");
    }
}
