//! `POST /services/{id}/move` and `GET /services/{id}/data`, which only skep has. The leader answers both.

use skep_objects::local_data::{MoveRequest, SlotData};
use skep_objects::swarmkit::{Service, ServiceSpec, update_config::UpdateOrder};
use skep_rpc::skep_v1::data_moves_client::DataMovesClient;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::lookup;
use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};

/// Returns when the move is stored. Repeating the request has no effect.
pub async fn begin_move(mut call: Call, id: &str) -> Result<Response> {
    let mut request: MoveRequest = call.json().await?;
    if request.node.is_empty() {
        return Err(ApiError::invalid("a move needs a node"));
    }
    let manager = call.api.manager()?;
    let service = lookup::service(&manager, id).await?;
    request.node = lookup::node(&manager, &request.node).await?.id;
    let text = serde_json::to_vec(&(service.id, request)).unwrap_or_default();
    leader(&call)?.begin(text).await.map_err(explain)?;
    call::ok(&serde_json::json!({}))
}

pub async fn locate(call: &Call, id: &str) -> Result<Response> {
    let service = lookup::service(&call.api.manager()?, id).await?;
    let text = leader(call)?.locate(service.id).await.map_err(explain)?;
    let located = serde_json::from_slice::<Vec<SlotData>>(text.get_ref());
    call::ok(&located.map_err(|error| ApiError::internal(error.to_string()))?)
}

fn leader(call: &Call) -> Result<DataMovesClient<Channel>> {
    let channel = skep_rpc::connect_local(&call.api.swarm.local_dialer()?);
    channel
        .map(DataMovesClient::new)
        .map_err(|error| ApiError::unavailable(error.to_string()))
}

fn explain(status: Status) -> ApiError {
    match status.code() {
        Code::Unimplemented => ApiError::not_implemented(
            "the leader runs dockerd or an older skep, which does not track local data",
        ),
        Code::Aborted => ApiError::unavailable(status.message()),
        _ => status.into(),
    }
}

/// Says that `start-first` does not apply to this service.
pub fn order_warning(call: &Call, spec: &ServiceSpec) -> Option<String> {
    let mut configs = spec.update.iter().chain(&spec.rollback);
    configs.find(|it| it.order() == UpdateOrder::StartFirst)?;
    let service = Service {
        spec: Some(spec.clone()),
        ..Service::default()
    };
    let view = call.api.swarm.view().ok()?;
    let source = skep_manager::local_data::single_writer_source(&view, &service)?;
    Some(format!(
        "the old task stops first despite start-first, because two tasks that write to {source} could corrupt it. \
         To update without a pause, mount it read-only or run 2 replicas"
    ))
}
