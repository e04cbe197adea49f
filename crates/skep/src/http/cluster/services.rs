//! `/services/*`.

use std::collections::BTreeMap;

use http::StatusCode;
use proto::service_spec::Mode;
use proto::update_service_request::Rollback;
use skep_api::{ChangeKind, ServiceChange};
use skep_engine::Filters;
use skep_objects::api::service as api;
use skep_objects::convert::service;
use skep_objects::swarmkit as proto;

use super::admission::admit;
use super::{Manager, ask, filters, logs, lookup, port_forward, rebalance};
use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};

pub async fn route(call: Call, path: &[&str]) -> Result<Response> {
    match (call.method().as_str(), path) {
        ("GET", ["services"]) => list(&call).await,
        ("POST", ["services", "create"]) => create(call).await,
        ("POST", ["services", "plan"]) => super::plan::service(call).await,
        ("GET", ["services", id]) => inspect(&call, id).await,
        ("DELETE", ["services", id]) => remove(&call, id).await,
        ("POST", ["services", id, "update"]) => update(call, id).await,
        ("POST", ["services", id, "rebalance"]) => rebalance::service(&call, id).await,
        ("GET", ["services", id, "forward"]) => port_forward::check(&call, id).await,
        ("POST", ["services", id, "forward"]) => port_forward::to_service(call, id).await,
        ("GET", ["services", id, "logs"]) => logs::of_service(&call, id).await,
        _ => Err(ApiError::no_route()),
    }
}

async fn list(call: &Call) -> Result<Response> {
    let manager = call.api.manager()?;
    let wanted = call.query.filters()?;
    let filters = Some(filters::services(&wanted)?);
    let mut services = ask!(
        manager,
        list_services,
        proto::ListServicesRequest { filters }
    )?
    .services;
    services.retain(|service| mode_matches(&wanted, service));
    let mut statuses = None;
    if call.version.knows(41, call.query.given("status")).is_some() && call.query.flag("status") {
        statuses = Some(statuses_by_id(&manager, &services).await?);
    }
    call::list(services.into_iter().map(|service| {
        let mut row = service::from_service(&service);
        row.service_status = statuses
            .as_mut()
            .map(|it| it.remove(&row.id).unwrap_or_default());
        row
    }))
}

/// Managers do not filter by mode.
fn mode_matches(filters: &Filters, service: &proto::Service) -> bool {
    let mode = service.spec.as_ref().and_then(|spec| spec.mode.as_ref());
    let word = match mode {
        Some(Mode::Global(_)) => "global",
        Some(Mode::ReplicatedJob(_)) => "replicated-job",
        Some(Mode::GlobalJob(_)) => "global-job",
        Some(Mode::Replicated(_)) | None => "replicated",
    };
    filters.exact("mode", word)
}

async fn statuses_by_id(
    manager: &Manager,
    services: &[proto::Service],
) -> Result<BTreeMap<String, api::ServiceStatus>> {
    let services = services.iter().map(|service| service.id.clone()).collect();
    let request = proto::ListServiceStatusesRequest { services };
    let statuses = ask!(manager, list_service_statuses, request)?.statuses;
    let converted = statuses.into_iter().map(|it| {
        let status = api::ServiceStatus {
            running_tasks: it.running_tasks,
            desired_tasks: it.desired_tasks,
            completed_tasks: it.completed_tasks,
        };
        (it.service_id, status)
    });
    Ok(converted.collect())
}

async fn inspect(call: &Call, id: &str) -> Result<Response> {
    let manager = call.api.manager()?;
    let mut found = lookup::service(&manager, id).await?;
    if call.query.flag("insertDefaults") {
        let request = proto::GetServiceRequest {
            service_id: found.id.clone(),
            insert_defaults: true,
        };
        found = ask!(manager, get_service, request)?
            .service
            .unwrap_or(found);
    }
    call::ok(&service::from_service(&found))
}

async fn remove(call: &Call, id: &str) -> Result<Response> {
    let manager = call.api.manager()?;
    let service_id = lookup::service(&manager, id).await?.id;
    ask!(
        manager,
        remove_service,
        proto::RemoveServiceRequest { service_id }
    )?;
    Ok(call::empty(StatusCode::OK))
}

async fn create(mut call: Call) -> Result<Response> {
    let mut body: api::ServiceSpec = call.json().await?;
    let manager = call.api.manager()?;
    if body.name.is_empty() {
        body.name = crate::http::names::random();
    }
    let ServiceChange { spec, warnings, .. } = admit(call, ChangeKind::Apply, body, None).await?;
    let request = proto::CreateServiceRequest { spec: Some(spec) };
    let created = ask!(manager, create_service, request)?
        .service
        .unwrap_or_default();
    let answer = api::ServiceCreateResponse {
        id: created.id,
        warnings: Some(warnings).filter(|warnings| !warnings.is_empty()),
    };
    call::json(StatusCode::CREATED, &answer)
}

async fn update(mut call: Call, id: &str) -> Result<Response> {
    let body: api::ServiceSpec = call.json().await?;
    let index = call.query.version("service")?;
    let (rollback, kind) = match call.query.get("rollback") {
        "" | "none" => (Rollback::None, ChangeKind::Apply),
        "previous" => (Rollback::Previous, ChangeKind::Rollback),
        other => {
            return Err(ApiError::internal(format!(
                "unrecognized rollback option {other}"
            )));
        }
    };
    let manager = call.api.manager()?;
    let current = lookup::service(&manager, id).await?;
    let service_id = current.id.clone();
    let change = admit(call, kind, body, Some(current)).await?;
    let refusal = change.refusal();
    let ServiceChange { spec, warnings, .. } = change;
    let request = proto::UpdateServiceRequest {
        service_id,
        service_version: Some(proto::Version { index }),
        spec: Some(spec),
        rollback: rollback.into(),
    };
    // The leader records a refused update too, so that `update || rollback` does not undo the one before.
    ask!(manager, update_service, request)?;
    if let Some(refusal) = refusal {
        return Err(refusal);
    }
    call::ok(&api::ServiceUpdateResponse {
        warnings: Some(warnings).filter(|warnings| !warnings.is_empty()),
    })
}
