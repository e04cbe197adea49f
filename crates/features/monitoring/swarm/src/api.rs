//! Registers the feature, with its routes and its checks of labels.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use futures::{StreamExt as _, stream};
use skep_api::Role::{Admin, Operator, Viewer};
use skep_api::{
    ApiError, Call, ChangeKind, Daemon, Feature, Response, Result, Route, ServiceChange, Setup,
    call, lookup, tunnel,
};
use skep_async_trait::async_trait;
use skep_manager::RecordClient;
use skep_manager::volumes::replicated::host;
use skep_objects::kept_logs::MASK_PARAMETER;
use skep_objects::labels;
use skep_objects::swarmkit::{Annotations, ClusterSpec, Node};
use skep_objects::thresholds::Metric;
use skep_objects::{LOGS_KEEP_LABEL, LOGS_MAX_DISK_LABEL};
use skep_rpc::skep_v1::service_traffic_client::ServiceTrafficClient;

use crate::leader::MonitoringLeader;
use crate::log_policy::LogPurge;
use crate::log_search::search_logs;
use crate::logged_tasks::LoggedTasks;
use crate::messages::RecentTraffic;
use crate::node::Monitor;
use crate::node_logs;

const TIMEOUT: Duration = Duration::from_secs(30);
const CONCURRENT_NODES: usize = 32;
const MAX_ENTRIES_PER_CHUNK: usize = 256;

const ROUTES: &[Route] = &[
    Route::unaudited("GET logs", Viewer, |call, _| Box::pin(search(call))),
    Route::audited(
        "DELETE services/*/logs",
        Operator,
        |it| format!("purged the kept logs of the service {}", it.name),
        |call, id| Box::pin(purge(call, id)),
    ),
    Route::unaudited("GET traffic", Viewer, |call, _| Box::pin(traffic(call))),
    Route::unaudited("GET system/logs", Admin, |call, _| {
        Box::pin(node_logs::serve_search(call))
    }),
    Route::audited(
        "DELETE system/logs/*",
        Admin,
        |it| format!("purged this node's kept logs of the service {}", it.name),
        |call, id| Box::pin(node_logs::serve_purge(call, id)),
    ),
];

#[derive(Debug)]
pub struct MonitoringFeature;

#[async_trait]
impl Feature for MonitoringFeature {
    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn register(&self, setup: &mut Setup) {
        setup.add_leader(MonitoringLeader::new());
        setup.add_state(Monitor::new(&setup.data_root));
        setup.add_state(LoggedTasks::default());
    }

    async fn admit_service(&self, _call: &Call, change: &mut ServiceChange) -> Result<()> {
        if change.kind == ChangeKind::Rollback {
            return Ok(());
        }
        let current = change
            .current
            .as_ref()
            .and_then(|service| service.spec.as_ref()?.annotations.as_ref());
        check_labels(change.spec.annotations.as_ref(), current)
    }

    fn admit_swarm(
        &self,
        _daemon: &Daemon,
        spec: &ClusterSpec,
        current: Option<&ClusterSpec>,
    ) -> Result<()> {
        check_labels(
            spec.annotations.as_ref(),
            current.and_then(|spec| spec.annotations.as_ref()),
        )
    }
}

/// Refuses a new value that is invalid. Otherwise logs would be deleted, or no alert be sent, after a mere warning.
fn check_labels(new: Option<&Annotations>, current: Option<&Annotations>) -> Result<()> {
    for (name, value) in new.iter().flat_map(|annotations| &annotations.labels) {
        let is_own = [LOGS_KEEP_LABEL, LOGS_MAX_DISK_LABEL].contains(&name.as_str())
            || Metric::ALL.iter().any(|metric| metric.label() == name);
        let is_new = current.is_none_or(|current| current.labels.get(name) != Some(value));
        if let Some(label) = labels::find(name).filter(|_| is_own && is_new) {
            label.check(value).map_err(|why| {
                ApiError::invalid(format!("invalid value of label {name}: {why}"))
            })?;
        }
    }
    Ok(())
}

async fn search(call: Call) -> Result<Response> {
    let manager = call.api.manager()?;
    let mut query = node_logs::parse_query(&call.query)?;
    if query.services.is_empty() {
        return Err(ApiError::invalid("name at least one service"));
    }
    for service in &mut query.services {
        *service = lookup::service(&manager, service).await?.id;
    }
    query.services.sort();
    query.services.dedup();
    let entries = search_logs(call.api.clone(), query, call.query.flag(MASK_PARAMETER)).await?;
    Ok(node_logs::respond(
        entries.ready_chunks(MAX_ENTRIES_PER_CHUNK),
    ))
}

/// Answers with the host names of the nodes that will purge when they reach the leader again.
async fn purge(call: Call, service: &str) -> Result<Response> {
    let manager = call.api.manager()?;
    let id = lookup::service(&manager, service).await?.id;
    RecordClient::new(manager)
        .put(&LogPurge::name(&id), &LogPurge(SystemTime::now()))
        .await?;
    let view = call.api.swarm.view()?;
    let nodes = view.nodes().filter(|node| node.runs_skep());
    let asked = Vec::from_iter(nodes.map(|node| purge_on(&call.api, node, &id)));
    let failed: Vec<_> = stream::iter(asked)
        .buffered(CONCURRENT_NODES)
        .collect()
        .await;
    call::ok(&serde_json::json!({"Unreached": Vec::from_iter(failed.into_iter().flatten())}))
}

/// Returns the node's host name if it has failed.
async fn purge_on(daemon: &Daemon, node: &Node, service: &str) -> Option<String> {
    let request = http::Request::delete(format!("/system/logs/{service}"));
    match tokio::time::timeout(TIMEOUT, tunnel::ask(&daemon.swarm, &node.id, request)).await {
        Ok(Ok((status, _))) if status.is_success() => None,
        _ => Some(host(node).to_owned()),
    }
}

async fn traffic(call: Call) -> Result<Response> {
    call.api.manager()?;
    let mut leader = ServiceTrafficClient::new(call.api.leader()?);
    let answer = tokio::time::timeout(TIMEOUT, leader.recent(Vec::new())).await;
    let answer = answer.map_err(|_| ApiError::unavailable("the leader does not answer"))??;
    let traffic = serde_json::from_slice::<BTreeMap<String, RecentTraffic>>(answer.get_ref());
    call::ok(&traffic.map_err(|error| ApiError::internal(error.to_string()))?)
}
