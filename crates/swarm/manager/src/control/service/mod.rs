//! Services: create, inspect, list, update and remove.

mod check;
mod defaults;
mod status;
mod update;
pub mod with_features;

use std::sync::Arc;

use prost_types::Timestamp;
use skep_objects::{
    ids::new_id,
    swarmkit::{
        CreateServiceRequest, CreateServiceResponse, JobStatus, ListServicesRequest,
        ListServicesResponse, RemoveServiceRequest, RemoveServiceResponse, Service, ServiceSpec,
        Version, list_services_request::Filters, service_spec::Mode, task_spec::Runtime,
    },
};
use skep_store::{StoreObject, Tx, TxError, View};

pub use check::needs_ingress;
pub use defaults::insert_defaults;
pub use status::list_statuses;
pub use update::update;

use super::{
    error::ControlError,
    filter::{any, name_filter},
    replicated_volume,
    validate::validate_service_spec,
};

type Answer<T> = Result<T, ControlError>;

/// Creates a service. The orchestrator creates its tasks.
pub fn create(tx: &mut Tx, request: CreateServiceRequest) -> Answer<CreateServiceResponse> {
    let mut spec = request.spec.ok_or_else(ControlError::missing_argument)?;
    validate_service_spec(&spec)?;
    check::all(tx, &spec, None)?;
    let id = new_id();
    // The conflict of names is the reason to give, not that the other service has the volumes.
    let name = spec.annotations.as_ref().map_or("", |it| &it.name);
    if tx.by_name::<Service>(name).next().is_none() {
        replicated_volume::declare(tx, &mut spec, &id)?;
    }
    let service = Service {
        id,
        job_status: is_job(&spec).then(|| first_execution(tx.now())),
        spec_version: Some(Version::default()),
        spec: Some(spec),
        ..Service::default()
    };
    match tx.create_service(service) {
        Ok(service) => Ok(CreateServiceResponse {
            service: Some(Service::clone(&service)),
        }),
        Err(TxError::NameConflict { name, .. }) => Err(ControlError::Exists(format!(
            "name conflicts with an existing object: service {name} already exists"
        ))),
        Err(error) => Err(error.into()),
    }
}

/// Returns the services that pass the filters.
pub fn list(view: &View, request: ListServicesRequest) -> Answer<ListServicesResponse> {
    let filters = request.filters.unwrap_or_default();
    let passing = view.services().filter(|service| passes(service, &filters));
    Ok(ListServicesResponse {
        services: passing.map(|service| Service::clone(service)).collect(),
    })
}

/// Removes a service. The orchestrator stops its tasks.
pub fn remove(
    tx: &mut Tx,
    features: &crate::service::LeaderServices,
    request: &RemoveServiceRequest,
) -> Answer<RemoveServiceResponse> {
    let service = find(tx, &request.service_id)?.clone();
    features
        .iter()
        .try_for_each(|it| it.on_service_removal(tx, &service))?;
    crate::orchestrator::Hold::clear(tx, &service.id)?;
    crate::image_records::HeldBackImages::clear(tx, &service.id)?;
    crate::pending_lookup::PendingLookup::clear(tx, &service.id)?;
    tx.remove_service(&request.service_id)?;
    Ok(RemoveServiceResponse {})
}

fn find<'a>(view: &'a View, id: &str) -> Answer<&'a Arc<Service>> {
    if id.is_empty() {
        return Err(ControlError::missing_argument());
    }
    view.service(id)
        .ok_or_else(|| ControlError::not_found("service", id))
}

/// Whether the service is a job: its tasks run to completion.
fn is_job(spec: &ServiceSpec) -> bool {
    matches!(spec.mode, Some(Mode::ReplicatedJob(_) | Mode::GlobalJob(_)))
}

fn first_execution(now: Timestamp) -> JobStatus {
    JobStatus {
        job_iteration: Some(Version::default()),
        last_execution: Some(now),
    }
}

fn runtime_name(service: &Service) -> &str {
    let task = service.spec.as_ref().and_then(|spec| spec.task.as_ref());
    match task.and_then(|task| task.runtime.as_ref()) {
        Some(Runtime::Container(_)) => "container",
        Some(Runtime::Attachment(_)) => "attachment",
        Some(Runtime::Generic(generic)) => &generic.kind,
        None => "",
    }
}

fn passes(service: &Service, filters: &Filters) -> bool {
    let labels = service.labels();
    name_filter!(filters).passes(&service.id, service.name(), labels)
        && any(&filters.runtimes, |wanted| {
            wanted.eq_ignore_ascii_case(runtime_name(service))
        })
}
