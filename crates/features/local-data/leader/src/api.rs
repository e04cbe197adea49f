//! Registers the feature, with its routes.

use skep_api::{
    ApiError, Call, Feature, Response, Result, Role, Route, ServiceChange, Setup, call,
    call_leader, lookup,
};
use skep_async_trait::async_trait;
use skep_manager::local_data;
use skep_objects::api::route::AuditInput;
use skep_objects::local_data::project::Project;
use skep_objects::local_data::{MoveRequest, SlotData};
use skep_objects::swarmkit::Service;
use skep_rpc::skep_v1::data_moves_client::DataMovesClient;
use tonic::{Code, Status};

use crate::order;
use crate::service::LocalDataLeader;

const ROUTES: &[Route] = &[
    Route::unaudited("GET services/*/data", Role::Viewer, |call, id| {
        Box::pin(locate(call, id))
    }),
    Route::unaudited("GET services/*/mounts", Role::Viewer, |call, id| {
        Box::pin(mount_places(call, id))
    }),
    Route::unaudited("POST services/data-labels", Role::Viewer, |call, _| {
        Box::pin(data_labels(call))
    }),
    Route::audited("POST services/*/move", Role::Operator, moved, |call, id| {
        Box::pin(begin_move(call, id))
    })
    .with_body(),
];

#[derive(Debug)]
pub struct LocalDataFeature;

#[async_trait]
impl Feature for LocalDataFeature {
    fn routes(&self) -> &'static [Route] {
        ROUTES
    }

    fn register(&self, setup: &mut Setup) {
        setup.add_leader(LocalDataLeader::default());
    }

    async fn admit_service(&self, call: &Call, change: &mut ServiceChange) -> Result<()> {
        // This step only warns.
        let Ok(view) = call.api.swarm.view() else {
            return Ok(());
        };
        let service = Service {
            spec: Some(change.spec.clone()),
            ..Service::default()
        };
        change.warnings.extend(order::notice(&view, &service));
        // The doctor lists unreadable records.
        let left_behind = local_data::left_behind_warnings(&view, &change.spec);
        change.warnings.extend(left_behind.unwrap_or_default());
        Ok(())
    }
}

fn moved(AuditInput { name, body, .. }: &AuditInput<'_>) -> String {
    let node = body["Node"].as_str().unwrap_or_default();
    let with = if body["NoCopy"] == true {
        "without"
    } else {
        "with"
    };
    format!("moved the service {name} to the node {node}, {with} its data")
}

/// Returns when the move is stored. Repeating the request has no effect.
async fn begin_move(mut call: Call, id: &str) -> Result<Response> {
    let mut request: MoveRequest = call.json().await?;
    if request.node.is_empty() {
        return Err(ApiError::invalid("a move needs a node"));
    }
    let manager = call.api.manager()?;
    let service = lookup::service(&manager, id).await?;
    request.node = lookup::node(&manager, &request.node).await?.id;
    let text = serde_json::to_vec(&(service.id, request)).unwrap_or_default();
    call_leader(call.api.leader()?, text, |leader, text| async {
        DataMovesClient::new(leader).begin(text).await
    })
    .await
    .map_err(explain)?;
    call::ok(&serde_json::json!({}))
}

async fn locate(call: Call, id: &str) -> Result<Response> {
    let service = lookup::service(&call.api.manager()?, id).await?;
    let text = call_leader(call.api.leader()?, service.id, |leader, id| async {
        DataMovesClient::new(leader).locate(id).await
    })
    .await
    .map_err(explain)?;
    let located = serde_json::from_slice::<Vec<SlotData>>(text.get_ref());
    call::ok(&located.map_err(|error| ApiError::internal(error.to_string()))?)
}

async fn mount_places(call: Call, id: &str) -> Result<Response> {
    let service = lookup::service(&call.api.manager()?, id).await?;
    let places = local_data::mount_places(&call.api.swarm.view()?, &service.into());
    call::ok(&places.map_err(|error| ApiError::internal(error.to_string()))?)
}

/// Changes nothing: the client deploys the services with these labels.
async fn data_labels(mut call: Call) -> Result<Response> {
    let project: Project = call.json().await?;
    call.api.manager()?;
    let view = call.api.swarm.view()?;
    let storage_of = |volume: &str| local_data::storage_of_volume(&view, volume, None);
    let labels = project.labels(&storage_of);
    call::ok(&labels.map_err(ApiError::invalid)?)
}

fn explain(status: Status) -> ApiError {
    match status.code() {
        Code::Unimplemented => {
            ApiError::not_implemented("the leader runs dockerd, which does not track local data")
        }
        Code::Aborted => ApiError::unavailable(status.message()),
        _ => status.into(),
    }
}
