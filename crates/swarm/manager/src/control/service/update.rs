//! Updates and rollbacks of a service's spec.

use std::mem::discriminant;

use prost_types::Timestamp;
use skep_objects::jobs::{UNRESOLVED_MESSAGE, UpdateKind};
use skep_objects::project_snapshot;
use skep_objects::swarmkit::{
    JobStatus, Service, ServiceSpec, UpdateServiceRequest, UpdateServiceResponse, UpdateStatus,
    Version, service_spec, update_service_request::Rollback, update_status::UpdateState,
};
use skep_store::{StoreObject as _, Tx};

use super::{Answer, check, find, is_job};
use crate::control::{error::ControlError, replicated_volume, validate::validate_service_spec};
use crate::orchestrator::canary::Canary;

/// Replaces a service's spec, or restores the previous one.
pub fn update(tx: &mut Tx, request: UpdateServiceRequest) -> Answer<UpdateServiceResponse> {
    let rollback = request.rollback() == Rollback::Previous;
    let (Some(version), Some(spec)) = (request.service_version, request.spec) else {
        return Err(ControlError::missing_argument());
    };
    if request.service_id.is_empty() {
        return Err(ControlError::missing_argument());
    }
    validate_service_spec(&spec)?;
    let stored = find(tx, &request.service_id)?.clone();
    may_become(&stored, &spec)?;
    let mut service = Service::clone(&stored);
    let is_untried = Canary::is_untried(tx, &stored);
    if rollback {
        roll_back(&mut service, tx.now())?;
        if is_untried && service.spec_version != stored.spec_version {
            (service.previous_spec, service.previous_spec_version) = (None, None);
        }
        if let Some(undone) = &stored.spec {
            crate::image_records::hold_back_image(tx, undone)?;
        }
        replicated_volume::keep_grown_sizes(tx, service.spec.get_or_insert_default());
    } else if let Some(image) = unresolved_image(&spec) {
        show_as_paused(&mut service, image, tx.now());
    } else {
        if is_untried && has_no_replicas(&spec) {
            return Err(ControlError::Precondition(format!(
                "service {} has a canary, so it cannot be scaled to 0 until its update has completed or is rolled back",
                stored.name()
            )));
        }
        replace_spec(&mut service, spec);
        if is_untried {
            service.previous_spec.clone_from(&stored.previous_spec);
            service.previous_spec_version = stored.previous_spec_version;
        }
    }
    let now = tx.now();
    let spec = service.spec.get_or_insert_default();
    check::all(tx, spec, Some(&stored))?;
    replicated_volume::declare(tx, spec, &stored.id)?;
    if is_job(spec) {
        next_execution(&mut service.job_status, now);
    }
    let service = tx.update_spec(service, version.index)?;
    Ok(UpdateServiceResponse {
        service: Some(Service::clone(&service)),
    })
}

fn has_no_replicas(spec: &ServiceSpec) -> bool {
    matches!(spec.mode, Some(service_spec::Mode::Replicated(mode)) if mode.replicas == 0)
}

fn may_become(service: &Service, spec: &ServiceSpec) -> Answer<()> {
    let stored = service.spec.as_ref();
    let name = |spec: Option<&ServiceSpec>| {
        spec.and_then(|spec| spec.annotations.as_ref())
            .map(|annotations| annotations.name.clone())
    };
    if name(stored) != name(Some(spec)) {
        return Err(ControlError::Unimplemented(
            "renaming services is not supported".to_owned(),
        ));
    }
    let mode = |spec: &ServiceSpec| spec.mode.as_ref().map(discriminant);
    if stored.is_some_and(|stored| mode(stored) != mode(spec)) {
        return Err(ControlError::Unimplemented(
            "service mode change is not allowed".to_owned(),
        ));
    }
    Ok(())
}

/// Replaces the spec and its version. The spec's version is the object's version before this
/// update, because the version after it is only known once the transaction commits.
fn replace_spec(service: &mut Service, spec: ServiceSpec) {
    service.previous_spec = service.spec.replace(spec);
    service.previous_spec_version = service.spec_version.take();
    service.spec_version = service.meta.as_ref().and_then(|meta| meta.version);
    service.update_status = None;
}

fn unresolved_image(spec: &ServiceSpec) -> Option<&str> {
    let container = spec.task.as_ref()?.container_spec()?;
    container
        .image_resolution
        .as_ref()?
        .has_failed
        .then_some(container.image.as_str())
}

/// Tells clients that watch the update that it has failed. An earlier update that is in progress or has failed keeps its
/// status, so that a rollback undoes that one.
fn show_as_paused(service: &mut Service, image: &str, now: Timestamp) {
    let is_unfinished = |it: &UpdateStatus| {
        !matches!(
            it.state(),
            UpdateState::Completed | UpdateState::RollbackCompleted
        ) && it.kind() != UpdateKind::UnresolvedImage
    };
    if service.update_status.as_ref().is_some_and(is_unfinished) {
        return;
    }
    service.update_status = Some(UpdateStatus {
        state: UpdateState::Paused.into(),
        started_at: Some(now),
        completed_at: None,
        message: format!("{UNRESOLVED_MESSAGE} {image} cannot be resolved"),
    });
}

fn roll_back(service: &mut Service, now: Timestamp) -> Answer<()> {
    // `update || rollback` must not undo the update before the one that was not applied.
    let status = service.update_status.as_ref();
    if status.map(UpdateStatus::kind) != Some(UpdateKind::UnresolvedImage) {
        let Some(previous) = service.previous_spec.take() else {
            let text = format!("service {} does not have a previous spec", service.id);
            return Err(ControlError::Precondition(text));
        };
        let previous = project_snapshot::rolled_back(previous, service.spec.as_ref());
        service.previous_spec = service.spec.replace(previous);
        std::mem::swap(
            &mut service.spec_version,
            &mut service.previous_spec_version,
        );
    }
    service.update_status = Some(UpdateStatus {
        state: UpdateState::RollbackStarted.into(),
        started_at: Some(now),
        completed_at: None,
        message: "manually requested rollback".to_owned(),
    });
    Ok(())
}

/// Starts another run of a job. Every update does so, even one that changes nothing.
fn next_execution(status: &mut Option<JobStatus>, now: Timestamp) {
    let status = status.get_or_insert_default();
    let iteration = status.job_iteration.map_or(0, |iteration| iteration.index);
    status.job_iteration = Some(Version {
        index: iteration + 1,
    });
    status.last_execution = Some(now);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rollback_after_a_refused_update_undoes_only_an_unfinished_one() {
        for (state, version) in [
            (UpdateState::Completed, 2),
            (UpdateState::Paused, 1),
            (UpdateState::Updating, 1),
        ] {
            let mut service = Service {
                previous_spec: Some(ServiceSpec::default()),
                previous_spec_version: Some(Version { index: 1 }),
                spec_version: Some(Version { index: 2 }),
                update_status: Some(UpdateStatus {
                    state: state.into(),
                    ..UpdateStatus::default()
                }),
                ..Service::default()
            };
            show_as_paused(&mut service, "missing", Timestamp::default());
            roll_back(&mut service, Timestamp::default()).unwrap();
            assert_eq!(service.spec_version.unwrap().index, version, "{state:?}");
        }
    }
}
