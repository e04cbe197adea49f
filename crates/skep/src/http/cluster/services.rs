//! `/services/*`.

use std::collections::BTreeMap;

use http::StatusCode;
use proto::container_spec::PullOptions;
use proto::service_spec::Mode;
use proto::update_service_request::Rollback;
use skep_engine::Filters;
use skep_objects::api::service as api;
use skep_objects::labels::Kind;
use skep_objects::swarmkit as proto;

use super::{
    Manager, ask, attached_jobs, filters, jobs, logs, lookup, networks, pin, port_forward,
    rebalance, secret_variables, volume_names,
};
use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};
use crate::http::label_warnings;
use crate::http::version;
use skep_objects::convert::service;

pub async fn route(call: Call, path: &[&str]) -> Result<Response> {
    match (call.method().as_str(), path) {
        ("GET", ["services"]) => list(&call).await,
        ("POST", ["services", "create"]) => create(call).await,
        ("POST", ["services", "plan"]) => super::plan::service(call).await,
        ("GET", ["services", id]) => inspect(&call, id).await,
        ("DELETE", ["services", id]) => remove(&call, id).await,
        ("POST", ["services", id, "update"]) => update(call, id).await,
        ("POST", ["services", id, "check-image"]) => super::image_check::check(&call, id).await,
        ("POST", ["services", id, "rebalance"]) => rebalance::service(&call, id).await,
        ("GET", ["services", id, "forward"]) => port_forward::check(&call, id).await,
        ("POST", ["services", id, "forward"]) => port_forward::to_service(call, id).await,
        ("POST", ["services", id, "run"]) => jobs::run(call, id).await,
        ("POST", ["services", id, "attach"]) => attached_jobs::attach(&call, id).await,
        ("POST", ["services", id, "heartbeat"]) => attached_jobs::heartbeat(&call, id),
        ("POST", ["services", id, "move"]) => super::local_data::begin_move(call, id).await,
        ("GET", ["services", id, "data"]) => super::local_data::locate(&call, id).await,
        ("GET", ["services", id, "runs"]) => jobs::runs(&call, id).await,
        ("GET", ["services", id, "logs"]) => logs::of_service(&call, id).await,
        ("GET", ["services", id, "names"]) => names(&call, id).await,
        _ => Err(ApiError::no_route()),
    }
}

async fn list(call: &Call) -> Result<Response> {
    let manager = call.api.manager()?;
    let wanted = call.query.filters()?;
    let filters = Some(filters::services(&wanted)?);
    let services = ask!(
        manager,
        list_services,
        proto::ListServicesRequest { filters }
    )?
    .services;
    let mut rows: Vec<api::Service> = services
        .iter()
        .filter(|service| mode_matches(&wanted, service))
        .map(service::from_service)
        .collect();
    if call.version.knows(41, call.query.given("status")).is_some() && call.query.flag("status") {
        add_statuses(&manager, &mut rows).await?;
    }
    call::list(&rows)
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

async fn add_statuses(manager: &Manager, rows: &mut [api::Service]) -> Result<()> {
    let services = rows.iter().map(|service| service.id.clone()).collect();
    let request = proto::ListServiceStatusesRequest { services };
    let statuses = ask!(manager, list_service_statuses, request)?.statuses;
    let statuses: BTreeMap<_, _> = statuses
        .into_iter()
        .map(|status| (status.service_id.clone(), status))
        .collect();
    for row in rows {
        let status = statuses.get(&row.id).cloned().unwrap_or_default();
        row.service_status = Some(api::ServiceStatus {
            running_tasks: status.running_tasks,
            desired_tasks: status.desired_tasks,
            completed_tasks: status.completed_tasks,
        });
    }
    Ok(())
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

/// What only skep has: the names that a service answers by, with their certificates.
async fn names(call: &Call, id: &str) -> Result<Response> {
    let found = lookup::service(&call.api.manager()?, id).await?;
    let view = call.api.swarm.view()?;
    call::ok(&skep_proxy_leader::ServiceNames::of(&view, &found.id))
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

/// A body's spec as the managers want it: networks by id, credentials in their place.
async fn to_spec(
    call: &Call,
    manager: &Manager,
    mut spec: api::ServiceSpec,
) -> Result<proto::ServiceSpec> {
    version::services::drop_newer(call.version, &mut spec);
    let mut spec = service::to_spec(spec)?;
    if let Some(task) = &mut spec.task {
        networks::to_ids(&call.api, manager, &mut task.networks).await?;
    }
    volume_names::check_service(call, &mut spec).await?;
    Ok(spec)
}

/// What is accepted, as dockerd accepts it, and does nothing.
fn without_effect(spec: &proto::ServiceSpec) -> Option<String> {
    let resources = spec.task.as_ref()?.resources.as_ref()?;
    let limits = resources.limits.as_ref();
    let has_memory = limits.is_some_and(|limits| limits.memory_bytes > 0);
    let text = "the swap limit has no effect without a memory limit";
    (resources.swap_bytes.is_some() && !has_memory).then(|| text.to_owned())
}

fn container(spec: Option<&mut proto::ServiceSpec>) -> Option<&mut proto::ContainerSpec> {
    spec?.task.as_mut()?.container_spec_mut()
}

async fn create(mut call: Call) -> Result<Response> {
    let mut body: api::ServiceSpec = call.json().await?;
    let label_warnings = label_warnings::of(Kind::Service, &body);
    let manager = call.api.manager()?;
    if body.name.is_empty() {
        body.name = crate::http::names::random();
    }
    let mut spec = to_spec(&call, &manager, body).await?;
    secret_variables::resolve(&manager, &mut spec, None).await?;
    let job_warnings = jobs::check_service(&call, &spec)?;
    super::proxy::check_service(&call, &spec, None)?;
    let auth = call.header("x-registry-auth").to_owned();
    if let Some(task) = container(Some(&mut spec)).filter(|_| !auth.is_empty()) {
        task.pull_options = Some(PullOptions {
            registry_auth: auth,
        });
    }
    let mut warnings = pin::pin(&call, &mut spec, None).await;
    warnings.extend(without_effect(&spec));
    warnings.extend(super::local_data::order_warning(&call, &spec));
    warnings.extend(label_warnings);
    warnings.extend(job_warnings);
    warnings.extend(super::proxy::domains_in_use(&call, &spec));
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
    let label_warnings = label_warnings::of(Kind::Service, &body);
    let index = call.query.version("service")?;
    let rollback = match call.query.get("rollback") {
        "" | "none" => Rollback::None,
        "previous" => Rollback::Previous,
        other => {
            return Err(ApiError::internal(format!(
                "unrecognized rollback option {other}"
            )));
        }
    };
    let manager = call.api.manager()?;
    let mut current = lookup::service(&manager, id).await?;
    let mut spec = to_spec(&call, &manager, body).await?;
    secret_variables::resolve(&manager, &mut spec, current.spec.as_ref()).await?;
    let job_warnings = jobs::check_service(&call, &spec)?;
    volume_names::check_update(&call, &current, &spec).await?;
    let restored = current
        .previous_spec
        .as_ref()
        .filter(|_| rollback == Rollback::Previous);
    super::proxy::check_service(&call, restored.unwrap_or(&spec), current.spec.as_ref())?;
    let auth = call.header("x-registry-auth");
    let mut warnings = Vec::new();
    if let Some(task) = container(Some(&mut spec)) {
        task.pull_options = if auth.is_empty() {
            kept_credentials(call.query.get("registryAuthFrom"), &mut current)?
        } else {
            Some(PullOptions {
                registry_auth: auth.to_owned(),
            })
        };
    }
    if rollback == Rollback::None {
        warnings = pin::pin(&call, &mut spec, current.spec.as_ref()).await;
        warnings.extend(super::unresolved::keep_current_image(&call, &mut spec, &current).await);
    }
    warnings.extend(without_effect(&spec));
    warnings.extend(super::local_data::order_warning(&call, &spec));
    warnings.extend(label_warnings);
    warnings.extend(job_warnings);
    warnings.extend(super::proxy::domains_in_use(&call, &spec));
    let request = proto::UpdateServiceRequest {
        service_id: current.id,
        service_version: Some(proto::Version { index }),
        spec: Some(spec),
        rollback: rollback.into(),
    };
    ask!(manager, update_service, request)?;
    call::ok(&api::ServiceUpdateResponse {
        warnings: Some(warnings).filter(|warnings| !warnings.is_empty()),
    })
}

/// Credentials stay when an update brings none: those of the spec now, or of the one before.
fn kept_credentials(from: &str, current: &mut proto::Service) -> Result<Option<PullOptions>> {
    let spec = match from {
        "" | "spec" => current.spec.as_mut(),
        "previous-spec" => match current.previous_spec.as_mut() {
            Some(previous) => Some(previous),
            None => return Err(ApiError::internal("service does not have a previous spec")),
        },
        _ => return Err(ApiError::internal("unsupported registryAuthFrom value")),
    };
    let none = || ApiError::internal("service does not use container tasks");
    Ok(container(spec).ok_or_else(none)?.pull_options.take())
}
