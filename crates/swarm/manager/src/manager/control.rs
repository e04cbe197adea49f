//! The control API for this process. This manager answers while it leads, and forwards requests to
//! the leader otherwise.

use std::{
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::BoxFuture;
use skep_objects::swarmkit::*;
use skep_rpc::{Leader, LeaderLink as _, swarmkit::control_server::Control};
use skep_store::CommitError;
use tonic::{Request, Response, Status};

use super::own_writes::await_applied;
use crate::leader_call::{RETRY_TIMEOUT, retry_pauses, was_not_taken};
use crate::{control::ControlServer, metrics::Counters, raft::Quorum};

/// The service's name in the protocol.
const SERVICE_NAME: &str = "docker.swarmkit.v1.Control";
/// Replaces [`RETRY_TIMEOUT`] if this manager's disk is full, because it then learns of no new leader.
const FULL_DISK_RETRY_TIMEOUT: Duration = Duration::from_secs(3);

/// How long requests keep waiting after the first one has found no leader.
const STALL_TOLERANCE: Duration = Duration::from_secs(10);

/// The control API, wherever the leader is.
pub struct ForwardingControl {
    here: ControlServer,
    quorum: Quorum,
    counters: Arc<Counters>,
}

/// Measures a request. When dropped, it records how long the request took.
struct Timer<'a>(&'a Counters, Instant);

impl Drop for Timer<'_> {
    fn drop(&mut self) {
        self.0.control.observe(self.1.elapsed().as_secs_f64());
    }
}

impl fmt::Debug for ForwardingControl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ForwardingControl").finish_non_exhaustive()
    }
}

impl ForwardingControl {
    /// `here` answers while this manager leads.
    pub fn new(here: ControlServer, quorum: Quorum, counters: Arc<Counters>) -> Self {
        Self {
            here,
            quorum,
            counters,
        }
    }

    fn retry_timeout(&self) -> Duration {
        let problem = self.quorum.disk_problem();
        problem.map_or(RETRY_TIMEOUT, |_| FULL_DISK_RETRY_TIMEOUT)
    }

    /// Replaces the error if this manager's disk is full. Such a manager does not hear of
    /// elections, so it reports a missing leader although there may be one.
    fn name_disk_trouble(&self, status: Status) -> Status {
        self.quorum
            .disk_problem()
            .map_or(status, Status::unavailable)
    }
}

/// Requests that this manager answers from its own store while there is no leader. The answers may
/// be outdated, which does no harm. Users need the list of nodes most when the quorum is lost.
const ANSWERED_WITHOUT_LEADER: [&str; 4] = ["GetNode", "ListNodes", "GetCluster", "ListClusters"];

/// Whether a method only reads.
fn is_read(method: &str) -> bool {
    ["Get", "List"]
        .iter()
        .any(|prefix| method.starts_with(prefix))
}

/// Whether this manager answers a request that found no leader.
fn is_answered_here(method: &str, quorum: &Quorum) -> bool {
    ANSWERED_WITHOUT_LEADER.contains(&method) || is_read(method) && quorum.disk_problem().is_some()
}

/// Whether the request may have had an effect. A status that the leader has sent has no source.
fn is_outcome_unknown(status: &Status) -> bool {
    let is = |error: CommitError| status.message().contains(&error.to_string());
    !was_not_taken(status)
        && (std::error::Error::source(status).is_some()
            || status.message().starts_with("leadership was lost")
            || is(CommitError::Stopped))
}

/// The error for a request that a leader did not answer before another manager was elected.
fn unanswered(method: &str) -> Status {
    let error = if is_read(method) {
        CommitError::NotLeader
    } else {
        CommitError::LeadershipLost
    };
    Status::unavailable(error.to_string())
}

type Answer<R> = Result<Response<R>, Status>;

/// How this manager answers a call itself.
type AnswerHere<M, R> = for<'a> fn(&'a ControlServer, Request<M>) -> BoxFuture<'a, Answer<R>>;

impl ForwardingControl {
    /// Waits longer for a leader than other callers: dockerd's managers would still have theirs.
    async fn leader(&self, method: &str, failed: bool) -> Result<Leader, Status> {
        loop {
            let found = self.quorum.leader(failed).await;
            let is_recent = self
                .quorum
                .leaderless_for()
                .is_some_and(|it| it < STALL_TOLERANCE);
            if found.is_ok() || !is_recent || is_answered_here(method, &self.quorum) {
                return found;
            }
        }
    }

    /// Sends a call to the leader, whether that is this manager or another.
    ///
    /// A write with an unknown outcome is repeated too. It cannot take effect twice, because it names a version, a
    /// unique name or an id. If it then fails, the first try may be the cause.
    fn forward<'a, M, R>(
        &'a self,
        method: &'static str,
        message: M,
        answer_here: AnswerHere<M, R>,
    ) -> BoxFuture<'a, Answer<R>>
    where
        M: prost::Message + Clone + 'static,
        R: prost::Message + Default + 'static,
    {
        Box::pin(async move {
            let _timer = Timer(&self.counters, Instant::now());
            let mut backoff = retry_pauses();
            let (mut failed_at, mut may_be_applied) = (None::<Instant>, false);
            loop {
                let leader = match self.leader(method, failed_at.is_some()).await {
                    Ok(found) => found,
                    Err(_) if is_answered_here(method, &self.quorum) => {
                        return answer_here(&self.here, Request::new(message)).await;
                    }
                    Err(_) if may_be_applied => return Err(unanswered(method)),
                    Err(status) => return Err(status),
                };
                let request = Request::new(message.clone());
                let answer = match leader {
                    Leader::Local => answer_here(&self.here, request).await,
                    Leader::Remote { raft_id, channel } => {
                        tokio::select! {
                            answer = skep_rpc::call(channel, SERVICE_NAME, method, request) => answer,
                            () = self.quorum.deposed(raft_id) => Err(unanswered(method)),
                        }
                    }
                };
                let is_unknown = answer.as_ref().is_err_and(is_outcome_unknown);
                may_be_applied |= is_unknown && !is_read(method);
                let has_time = failed_at.is_none_or(|it| it.elapsed() < self.retry_timeout());
                match answer {
                    Err(status) if has_time && (is_unknown || was_not_taken(&status)) => {
                        failed_at.get_or_insert_with(Instant::now);
                        tokio::time::sleep(backoff.next_delay()).await;
                    }
                    Err(_) if may_be_applied => return Err(unanswered(method)),
                    Err(status) if was_not_taken(&status) => {
                        return Err(self.name_disk_trouble(status));
                    }
                    answer => return answer,
                }
            }
        })
    }
}

/// The name of the method that a request belongs to, as the protocol has it: `GetNode`.
fn method_of(request: &'static str) -> &'static str {
    request.strip_suffix("Request").unwrap_or(request)
}

/// `awaits FIELD` answers only when this manager's own store has the object in that field of the response. Services do
/// without: they are written in large numbers, and requests read them from the leader.
macro_rules! forward {
    ($($method:ident($request:ident) -> $response:ident $(awaits $field:ident)?;)*) => {
        impl Control for ForwardingControl {
            $(fn $method(&self, request: Request<$request>) -> BoxFuture<'_, Answer<$response>> {
                let method = method_of(stringify!($request));
                let here: AnswerHere<$request, $response> = |here, request| here.$method(request);
                let answer = self.forward(method, request.into_inner(), here);
                $(let answer = Box::pin(async move {
                    let response = answer.await?;
                    if let (Some(store), Some(written)) = (self.quorum.store(), &response.get_ref().$field) {
                        await_applied(store, written).await;
                    }
                    Ok(response)
                });)?
                answer
            })*
        }
    };
}

forward! {
    get_node(GetNodeRequest) -> GetNodeResponse;
    list_nodes(ListNodesRequest) -> ListNodesResponse;
    update_node(UpdateNodeRequest) -> UpdateNodeResponse awaits node;
    remove_node(RemoveNodeRequest) -> RemoveNodeResponse;
    get_task(GetTaskRequest) -> GetTaskResponse;
    list_tasks(ListTasksRequest) -> ListTasksResponse;
    remove_task(RemoveTaskRequest) -> RemoveTaskResponse;
    get_service(GetServiceRequest) -> GetServiceResponse;
    list_services(ListServicesRequest) -> ListServicesResponse;
    create_service(CreateServiceRequest) -> CreateServiceResponse;
    update_service(UpdateServiceRequest) -> UpdateServiceResponse;
    remove_service(RemoveServiceRequest) -> RemoveServiceResponse;
    list_service_statuses(ListServiceStatusesRequest) -> ListServiceStatusesResponse;
    get_network(GetNetworkRequest) -> GetNetworkResponse;
    list_networks(ListNetworksRequest) -> ListNetworksResponse;
    create_network(CreateNetworkRequest) -> CreateNetworkResponse;
    remove_network(RemoveNetworkRequest) -> RemoveNetworkResponse;
    get_cluster(GetClusterRequest) -> GetClusterResponse;
    list_clusters(ListClustersRequest) -> ListClustersResponse;
    update_cluster(UpdateClusterRequest) -> UpdateClusterResponse awaits cluster;
    get_secret(GetSecretRequest) -> GetSecretResponse;
    update_secret(UpdateSecretRequest) -> UpdateSecretResponse awaits secret;
    list_secrets(ListSecretsRequest) -> ListSecretsResponse;
    create_secret(CreateSecretRequest) -> CreateSecretResponse awaits secret;
    remove_secret(RemoveSecretRequest) -> RemoveSecretResponse;
    get_config(GetConfigRequest) -> GetConfigResponse;
    update_config(UpdateConfigRequest) -> UpdateConfigResponse awaits config;
    list_configs(ListConfigsRequest) -> ListConfigsResponse;
    create_config(CreateConfigRequest) -> CreateConfigResponse awaits config;
    remove_config(RemoveConfigRequest) -> RemoveConfigResponse;
    get_extension(GetExtensionRequest) -> GetExtensionResponse;
    create_extension(CreateExtensionRequest) -> CreateExtensionResponse;
    remove_extension(RemoveExtensionRequest) -> RemoveExtensionResponse;
    get_resource(GetResourceRequest) -> GetResourceResponse;
    update_resource(UpdateResourceRequest) -> UpdateResourceResponse awaits resource;
    list_resources(ListResourcesRequest) -> ListResourcesResponse;
    create_resource(CreateResourceRequest) -> CreateResourceResponse awaits resource;
    remove_resource(RemoveResourceRequest) -> RemoveResourceResponse;
    create_volume(CreateVolumeRequest) -> CreateVolumeResponse;
    get_volume(GetVolumeRequest) -> GetVolumeResponse;
    update_volume(UpdateVolumeRequest) -> UpdateVolumeResponse;
    list_volumes(ListVolumesRequest) -> ListVolumesResponse;
    remove_volume(RemoveVolumeRequest) -> RemoveVolumeResponse;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lost_leadership_or_a_stop_leaves_the_outcome_of_a_write_unknown() {
        let is_unknown = |text: &str| is_outcome_unknown(&Status::unavailable(text));
        for error in [CommitError::LeadershipLost, CommitError::Stopped] {
            assert!(is_unknown(&error.to_string()), "{error}");
        }
        assert!(is_unknown("leadership was lost before the leader answered"));
        assert!(!is_unknown(&CommitError::NotLeader.to_string()));
        assert!(!is_unknown("name conflicts with an existing object"));
    }
}
