//! Pre-deploy hooks: keeps a client's spec aside until its hook has succeeded.

mod for_release;
mod run;

use skep_manager::support::{ControlError, Hold, hold_back_image, keep_images, update_service};
use skep_objects::swarmkit::service_spec::Mode;
use skep_objects::swarmkit::update_service_request::Rollback;
use skep_objects::swarmkit::{Service, ServiceSpec, UpdateServiceRequest};
use skep_objects::{PRE_DEPLOY_ENTRYPOINT_LABEL, PRE_DEPLOY_LABEL};
use skep_store::records::Protobuf;
use skep_store::{StoreObject as _, Tx};

pub use self::for_release::ReleaseHooks;
pub use self::run::advance;
use crate::records::{HookState, ServiceRecord as _};
use crate::settings::{Hook, labels_of};
use crate::step::Result;
use crate::{one_off, schedules};

const HOLD_REASON: &str = "pre-deploy";

/// A new service gets no tasks before its hook has succeeded.
pub fn on_creation(tx: &mut Tx, service: &Service) -> Result<()> {
    if Hook::read(labels_of(service.spec.as_ref()))?.is_none() {
        return Ok(());
    }
    if one_off::has_orphaned_hook(tx, service.name()) {
        return Err(ControlError::Precondition(format!(
            "the pre-deploy hook of the removed service {} has not stopped yet",
            service.name()
        )));
    }
    let mut state = HookState {
        pending: service.spec.clone().map(Protobuf),
        is_first: true,
        ..HookState::default()
    };
    run::start(tx, &service.id, &mut state)?;
    save(tx, &service.id, &state)
}

/// Returns false if the update needs no hook, and is to be applied now.
pub fn intercept(tx: &mut Tx, stored: &Service, request: &UpdateServiceRequest) -> Result<bool> {
    let mut state = HookState::load(tx, &stored.id)?;
    let (Some(spec), Some(current), Some(version)) =
        (&request.spec, &stored.spec, request.service_version)
    else {
        return Ok(false);
    };
    if state.for_release.is_some() && state.pending.is_some() {
        return for_release::check_update(stored, request).map(|()| false);
    }
    // Versions begin again in a swarm that was restored from a backup.
    if version.index < state.min_version.min(stored.version()) {
        return Err(ControlError::OutOfSequence);
    }
    let is_rollback = request.rollback() == Rollback::Previous;
    // `update || rollback` must not undo the update before the one that was not applied.
    let cancels = !state.is_first && (state.pending.is_some() || state.failure.is_some());
    if is_rollback && !cancels || !is_rollback && spec.has_unresolved_image() {
        return Ok(false);
    }
    let needs_hook = !is_rollback
        && Hook::read(labels_of(Some(spec)))?.is_some()
        && (state.is_first || needs_own_hook(current, spec));
    let is_same = needs_hook
        && state
            .pending
            .as_ref()
            .is_some_and(|it| !needs_own_hook(&it.0, spec));
    let is_scaling = is_same
        && state
            .pending
            .as_ref()
            .is_some_and(|it| it.0.mode != spec.mode);
    if let Some(job) = &mut state.job {
        job.is_outdated |= !is_same;
    }
    state.failure = None;
    state.for_release.take_if(|_| needs_hook);
    let is_intercepted = needs_hook || is_rollback || state.is_first;
    state.pending = needs_hook.then(|| Protobuf(spec.clone()));
    if needs_hook {
        // A spec that would be refused must not migrate a database first.
        let mut trial = tx.dry_run();
        update_service(&mut trial, request.clone())?;
        schedules::on_change(&mut trial, &stored.id, Some(stored))?;
        hold_back_image(tx, spec)?;
        run::start(tx, &stored.id, &mut state)?;
        // A scaling does not depend on the hook. That of a job waits, because it would start a run.
        if is_scaling && matches!(spec.mode, Some(Mode::Replicated(_))) {
            let mut scaled = current.clone();
            scaled.mode = spec.mode;
            run::apply(tx, stored, &scaled)?;
        }
    } else if state.is_first {
        run::apply(tx, stored, spec)?;
        run::end_first_deployment(tx, &stored.id, &mut state)?;
    }
    if is_intercepted {
        announce(tx, &stored.id, &mut state)?;
    }
    save(tx, &stored.id, &state)?;
    Ok(is_intercepted)
}

fn save(tx: &mut Tx, id: &str, state: &HookState) -> Result<()> {
    Hold::set(tx, id, HOLD_REASON, state.is_first)?;
    let pending = state.pending.as_ref().map(|it| &it.0);
    keep_images(tx, &[HookState::PREFIX, id].concat(), pending.as_slice())?;
    Ok(state.save(tx, id)?)
}

/// Gives the service a new version and an event, because clients now see another spec or status.
fn announce(tx: &mut Tx, id: &str, state: &mut HookState) -> Result<()> {
    if let Some(service) = tx.service(id).map(|it| Service::clone(it)) {
        state.min_version = tx.update_service(service)?.version();
    }
    Ok(())
}

/// Whether the specs differ in their hooks or in what their tasks run.
fn needs_own_hook(old: &ServiceSpec, new: &ServiceSpec) -> bool {
    let essence = |spec: &ServiceSpec| {
        let mut task = spec.task.as_deref().cloned().unwrap_or_default();
        if let Some(container) = task.container_spec_mut() {
            (container.pull_options, container.image_resolution) = (None, None);
        }
        let hook = [PRE_DEPLOY_LABEL, PRE_DEPLOY_ENTRYPOINT_LABEL]
            .map(|it| labels_of(Some(spec)).get(it).cloned());
        (task.runtime, task.networks, task.force_update, hook)
    };
    essence(old) != essence(new)
}
