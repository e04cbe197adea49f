//! Clients' requests about services, with the parts that features have in them.

use std::collections::BTreeMap;

use skep_objects::project_snapshot;
use skep_objects::swarmkit::{
    CreateServiceRequest, CreateServiceResponse, GetServiceRequest, GetServiceResponse,
    ListServicesRequest, ListServicesResponse, Service, Task, UpdateServiceRequest,
    UpdateServiceResponse,
};
use skep_store::{Tx, View};

use super::{Answer, find, insert_defaults};
use crate::service::LeaderServices;

pub fn create(
    tx: &mut Tx,
    features: &LeaderServices,
    request: CreateServiceRequest,
) -> Answer<CreateServiceResponse> {
    let id = super::create(tx, request)?.service.unwrap_or_default().id;
    features
        .iter()
        .try_for_each(|it| it.on_service_change(tx, &id, None))?;
    let service = Some(described(tx, features, &id)?);
    Ok(CreateServiceResponse { service })
}

pub fn update(
    tx: &mut Tx,
    features: &LeaderServices,
    mut request: UpdateServiceRequest,
) -> Answer<UpdateServiceResponse> {
    let Some(stored) = tx.service(&request.service_id).cloned() else {
        return super::update(tx, request);
    };
    if let Some((new, old)) = request.spec.as_mut().zip(stored.spec.as_ref()) {
        let now = tx.now();
        project_snapshot::label_update(
            new,
            old,
            now.seconds * 1000 + i64::from(now.nanos / 1_000_000),
        );
    }
    let mut is_intercepted = false;
    for feature in features.iter() {
        is_intercepted =
            is_intercepted || feature.intercept_service_update(tx, &stored, &request)?;
    }
    if !is_intercepted {
        update_now(tx, features, request)?;
    }
    let service = Some(described(tx, features, &stored.id)?);
    Ok(UpdateServiceResponse { service })
}

/// An update that no feature may intercept.
pub fn update_now(
    tx: &mut Tx,
    features: &LeaderServices,
    request: UpdateServiceRequest,
) -> Answer<()> {
    let stored = find(tx, &request.service_id)?.clone();
    super::update(tx, request)?;
    features
        .iter()
        .try_for_each(|it| it.on_service_change(tx, &stored.id, Some(&stored)))
}

/// Returns a service by id, with defaults filled in if the request asks for them.
pub fn get(
    view: &View,
    features: &LeaderServices,
    request: &GetServiceRequest,
) -> Answer<GetServiceResponse> {
    let mut service = described(view, features, &request.service_id)?;
    if request.insert_defaults {
        insert_defaults(service.spec.get_or_insert_default());
    }
    Ok(GetServiceResponse {
        service: Some(service),
    })
}

pub fn list(
    view: &View,
    features: &LeaderServices,
    request: ListServicesRequest,
) -> Answer<ListServicesResponse> {
    let mut found = super::list(view, request)?;
    for service in &mut found.services {
        features
            .iter()
            .for_each(|it| it.describe_service(view, service));
    }
    Ok(found)
}

/// Docker's CLI waits for up-to-date tasks. It would take the old ones for the result of a pending update.
pub fn retain_up_to_date(view: &View, features: &LeaderServices, tasks: &mut Vec<Task>) {
    let mut pending = BTreeMap::new();
    tasks.retain(|task| {
        let is_pending = || {
            features
                .iter()
                .any(|it| it.has_pending_update(view, &task.service_id))
        };
        !*pending
            .entry(task.service_id.clone())
            .or_insert_with(is_pending)
    });
}

fn described(view: &View, features: &LeaderServices, id: &str) -> Answer<Service> {
    let mut service = Service::clone(find(view, id)?);
    features
        .iter()
        .for_each(|it| it.describe_service(view, &mut service));
    Ok(service)
}
