//! `service maintenance` and `service promote`: their routes on any manager, and their work on the leader.

use std::time::Duration;

use http::StatusCode;
use serde::Deserialize;
use skep_api::{ApiError, Call, Response, call, call_leader, lookup};
use skep_manager::support::{ControlError, LeaderPart};
use skep_objects::skep_v1::{MaintenanceRequest, PromoteRequest, RoutingDone};
use skep_rpc::skep_v1::routing_client::RoutingClient;
use skep_rpc::skep_v1::routing_server::Routing;
use skep_store::UpdateError;
use tonic::{Code, Request, Status};

use crate::canary;
use crate::maintenance::Maintenance;
use crate::server::FrontStates;

const DEFAULT_TEXT: &str = "This service is down for maintenance. Please try again later.";
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// For the leader to build the table with a change.
const TABLE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct MaintenanceBody {
    message: String,
}

#[derive(Debug)]
pub(super) struct RoutingServer(pub LeaderPart<FrontStates>);

#[skep_async_trait::async_trait]
impl Routing for RoutingServer {
    async fn set_maintenance(
        &self,
        request: Request<MaintenanceRequest>,
    ) -> Result<tonic::Response<RoutingDone>, Status> {
        let states = self.0.get()?;
        let MaintenanceRequest { service_id, text } = request.into_inner();
        let stored = states
            .store
            .update(|tx| Maintenance::set(tx, &service_id, &text));
        stored.await.map_err(UpdateError::into::<ControlError>)?;
        let mut routes = states.names();
        let is_built = routes.wait_for(|routes| {
            let current = routes
                .as_ref()
                .and_then(|routes| routes.maintenance.get(&service_id));
            current.map_or("", String::as_str) == text
        });
        // Another client may have changed it again.
        drop(tokio::time::timeout(TABLE_TIMEOUT, is_built).await);
        states.wait_for_acks().await;
        let unreached = states.unreached();
        Ok(RoutingDone { unreached }.into())
    }

    async fn promote(
        &self,
        request: Request<PromoteRequest>,
    ) -> Result<tonic::Response<RoutingDone>, Status> {
        let states = self.0.get()?;
        let stored = states
            .store
            .update(|tx| canary::promote(tx, &request.get_ref().service_id));
        stored.await.map_err(UpdateError::into::<ControlError>)?;
        Ok(RoutingDone::default().into())
    }
}

pub(super) async fn begin_maintenance(mut call: Call, service: &str) -> skep_api::Result<Response> {
    let MaintenanceBody { message } = call.json_or_default().await?;
    let text = if message.trim().is_empty() {
        DEFAULT_TEXT
    } else {
        &message
    };
    set_maintenance(call, service, text).await
}

/// An empty text ends it.
pub(super) async fn set_maintenance(
    call: Call,
    service: &str,
    text: &str,
) -> skep_api::Result<Response> {
    let request = MaintenanceRequest {
        service_id: lookup::service(&call.api.manager()?, service).await?.id,
        text: text.to_owned(),
    };
    let asked = call_leader(call.api.leader()?, request, |leader, request| async {
        RoutingClient::new(leader).set_maintenance(request).await
    });
    let done = answer(asked).await?;
    call::ok(&serde_json::json!({"Unreached": done.get_ref().unreached}))
}

pub(super) async fn promote(call: Call, service: &str) -> skep_api::Result<Response> {
    let service_id = lookup::service(&call.api.manager()?, service).await?.id;
    let request = PromoteRequest { service_id };
    let asked = call_leader(call.api.leader()?, request, |leader, request| async {
        RoutingClient::new(leader).promote(request).await
    });
    answer(asked).await?;
    Ok(call::empty(StatusCode::NO_CONTENT))
}

async fn answer<T>(asked: impl Future<Output = Result<T, Status>>) -> skep_api::Result<T> {
    match tokio::time::timeout(LEADER_TIMEOUT, asked).await {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(status)) => Err(match status.code() {
            Code::InvalidArgument => ApiError::invalid(status.message()),
            Code::Unimplemented => {
                ApiError::not_implemented("the leader runs dockerd, which does not support this")
            }
            _ => status.into(),
        }),
        Err(_) => Err(ApiError::unavailable("the leader does not answer")),
    }
}
