//! Clients' requests about services, with the parts that features have in them.

use std::collections::BTreeMap;

use skep_objects::project_snapshot;
use skep_objects::swarmkit::{
    CreateServiceRequest, CreateServiceResponse, GetServiceRequest, GetServiceResponse,
    ListServicesRequest, ListServicesResponse, Service, ServiceSpec, Task, UpdateServiceRequest,
    UpdateServiceResponse, service_spec::Mode, update_service_request::Rollback,
};
use skep_store::{Tx, View};

use super::{Answer, find, insert_defaults};
use crate::control_error::ControlError;
use crate::pending_lookup::PendingLookup;
use crate::service::LeaderServices;

pub fn create(
    tx: &mut Tx,
    features: &LeaderServices,
    request: CreateServiceRequest,
) -> Answer<CreateServiceResponse> {
    let created = super::create(tx, request)?.service.unwrap_or_default();
    let tell_features = |tx: &mut Tx| {
        features
            .iter()
            .try_for_each(|feature| feature.on_service_change(tx, &created.id, None))
    };
    match created.spec.as_ref() {
        // The features may refuse the service now, but must not act on it before its image is known.
        Some(spec) if spec.pending_lookup().is_some() => {
            tell_features(&mut tx.dry_run())?;
            PendingLookup::new(&created.id, spec, true).save(tx)?;
        }
        _ => tell_features(tx)?,
    }
    let service = Some(described(tx, features, &created.id)?);
    Ok(CreateServiceResponse { service })
}

pub fn update(
    tx: &mut Tx,
    features: &LeaderServices,
    request: UpdateServiceRequest,
) -> Answer<UpdateServiceResponse> {
    let Some(stored) = tx.service(&request.service_id).cloned() else {
        return super::update(tx, request);
    };
    let pending = PendingLookup::of(tx, &stored.id)?;
    let is_creation = pending.as_ref().is_some_and(|pending| pending.is_creation);
    let is_rollback = request.rollback() == Rollback::Previous;
    if let Some((pending, read_at)) = pending.as_ref().zip(request.service_version)
        && pending.is_newer_than(read_at.index, &stored)
    {
        return Err(ControlError::OutOfSequence);
    }
    let waits = request.spec.as_ref().and_then(ServiceSpec::pending_lookup);
    if is_rollback && pending.is_some() && !is_creation {
        // `update || rollback` must not undo the update before the one that was not applied.
        PendingLookup::cancel(tx, &stored.id)?;
    } else if waits.is_some() && !is_rollback {
        defer(tx, features, &stored, pending, request)?;
    } else if is_creation {
        update_now(tx, features, request)?;
    } else {
        update_unless_intercepted(tx, features, &stored, request)?;
    }
    let service = Some(described(tx, features, &stored.id)?);
    Ok(UpdateServiceResponse { service })
}

fn update_unless_intercepted(
    tx: &mut Tx,
    features: &LeaderServices,
    stored: &Service,
    mut request: UpdateServiceRequest,
) -> Answer<()> {
    if let Some((new, old)) = request.spec.as_mut().zip(stored.spec.as_ref()) {
        crate::data_location::copied_mounts::keep_for_docker(new, old);
        let now = tx.now();
        project_snapshot::label_update(
            new,
            old,
            now.seconds * 1000 + i64::from(now.nanos / 1_000_000),
        );
    }
    for feature in features.iter() {
        if feature.intercept_service_update(tx, stored, &request)? {
            return Ok(PendingLookup::clear(tx, &stored.id)?);
        }
    }
    update_now(tx, features, request)
}

/// An update that no feature may intercept. It replaces one that waits for the lookup of its image.
pub fn update_now(
    tx: &mut Tx,
    features: &LeaderServices,
    request: UpdateServiceRequest,
) -> Answer<()> {
    let stored = find(tx, &request.service_id)?.clone();
    let is_applied = !request
        .spec
        .as_ref()
        .is_some_and(ServiceSpec::has_unresolved_image);
    super::update(tx, request)?;
    let mut old = Some(&*stored);
    if is_applied && let Some(pending) = PendingLookup::of(tx, &stored.id)? {
        PendingLookup::clear(tx, &stored.id)?;
        if pending.is_creation {
            // This completes the creation, so there is nothing to roll back to, and a job has its first run.
            old = None;
            tx.edit_service(&stored.id, |service| {
                service.previous_spec = None;
                service.previous_spec_version = None;
                service.job_status = stored.job_status;
            })?;
        }
    }
    features
        .iter()
        .try_for_each(|feature| feature.on_service_change(tx, &stored.id, old))
}

/// Keeps an update aside until the lookup of its image has ended. It replaces the `earlier` one.
fn defer(
    tx: &mut Tx,
    features: &LeaderServices,
    stored: &Service,
    earlier: Option<PendingLookup>,
    request: UpdateServiceRequest,
) -> Answer<()> {
    // The client must get every refusal that does not depend on the image.
    let spec = request.spec.clone().unwrap_or_default();
    update_unless_intercepted(&mut tx.dry_run(), features, stored, request)?;
    let is_creation = earlier.as_ref().is_some_and(|earlier| earlier.is_creation);
    // A scaling does not depend on the image. That of a job waits, because it would start a run.
    let is_scaling = earlier.is_some_and(|earlier| earlier.is_scaled_by(&spec));
    if is_scaling && !is_creation && matches!(spec.mode, Some(Mode::Replicated(_))) {
        let mut scaled = stored.spec.clone().unwrap_or_default();
        scaled.mode = spec.mode;
        update_now(tx, features, update_request(stored, scaled))?;
    }
    Ok(PendingLookup::new(&stored.id, &spec, is_creation).save(tx)?)
}

/// Applies the spec that a lookup has completed, or records why there is none. Does nothing if a later request has
/// replaced the one that was looked up.
pub fn finish_lookup(
    tx: &mut Tx,
    features: &LeaderServices,
    looked_up: &PendingLookup,
    outcome: Result<ServiceSpec, String>,
) -> Answer<()> {
    let id = &looked_up.service_id;
    let pending = PendingLookup::of(tx, id)?;
    let Some(mut pending) = pending.filter(|pending| pending.version == looked_up.version) else {
        return Ok(());
    };
    let stored = find(tx, id)?.clone();
    let checked = outcome.and_then(|spec| {
        let request = update_request(&stored, spec);
        // A secret or a network of the spec may have been removed meanwhile.
        match update(&mut tx.dry_run(), features, request.clone()) {
            Ok(_) => Ok(request),
            Err(error) => Err(format!("it was refused: {error}")),
        }
    });
    match checked {
        Ok(request) => update(tx, features, request).map(drop),
        Err(failure) => {
            pending.failure = Some(failure);
            Ok(pending.save(tx)?)
        }
    }
}

fn update_request(stored: &Service, spec: ServiceSpec) -> UpdateServiceRequest {
    UpdateServiceRequest {
        service_id: stored.id.clone(),
        service_version: stored.meta.as_ref().and_then(|meta| meta.version),
        spec: Some(spec),
        rollback: Rollback::None.into(),
    }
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
        describe(view, features, service);
    }
    Ok(found)
}

/// Docker's CLI waits for up-to-date tasks. It would take the old ones for the result of a pending update.
pub fn retain_up_to_date(view: &View, features: &LeaderServices, tasks: &mut Vec<Task>) {
    let mut pending = BTreeMap::new();
    tasks.retain(|task| {
        let is_pending = || {
            PendingLookup::is_waiting(view, &task.service_id)
                || features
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
    describe(view, features, &mut service);
    Ok(service)
}

fn describe(view: &View, features: &LeaderServices, service: &mut Service) {
    features
        .iter()
        .for_each(|feature| feature.describe_service(view, service));
    PendingLookup::describe(view, service);
}
