//! Runs a hook for a stack's release, which applies the spec itself when all its hooks have succeeded.

use skep_manager::support::{ControlError, HookStatus, PreDeploy};
use skep_objects::swarmkit::update_service_request::Rollback;
use skep_objects::swarmkit::{Service, ServiceSpec, UpdateServiceRequest};
use skep_store::records::Protobuf;
use skep_store::{StoreObject as _, Tx, View};

use super::{announce, needs_own_hook, run, save};
use crate::one_off;
use crate::records::{HookState, ReleaseHook, ServiceRecord as _};
use crate::settings::{Hook, labels_of};
use crate::step::Result;

#[derive(Debug)]
pub struct ReleaseHooks;

impl PreDeploy for ReleaseHooks {
    fn is_needed(&self, view: &View, stored: Option<&Service>, spec: &ServiceSpec) -> Result<bool> {
        if Hook::read(labels_of(Some(spec)))?.is_none() {
            return Ok(false);
        }
        let Some(stored) = stored else {
            return Ok(true);
        };
        Ok(HookState::load(view, &stored.id)?.is_first
            || stored
                .spec
                .as_ref()
                .is_none_or(|it| needs_own_hook(it, spec)))
    }

    fn start(&self, tx: &mut Tx, id: &str, spec: &ServiceSpec) -> Result<()> {
        let mut state = HookState::load(tx, id)?;
        withdraw(tx, &mut state)?;
        state.pending = Some(Protobuf(spec.clone()));
        state.for_release = Some(ReleaseHook::Started);
        run::start(tx, id, &mut state)?;
        announce(tx, id, &mut state)?;
        save(tx, id, &state)
    }

    fn status(&self, view: &View, id: &str) -> Result<HookStatus> {
        let state = HookState::load(view, id)?;
        Ok(match (state.pending, state.for_release, state.failure) {
            (pending, ..)
                if pending.is_some() || state.job.as_ref().is_some_and(|it| !it.is_lost) =>
            {
                HookStatus::Running
            }
            (_, Some(ReleaseHook::Succeeded), _) => HookStatus::Succeeded,
            (.., Some(failure)) => HookStatus::Failed(failure),
            _ => HookStatus::Failed("another client has updated it".to_owned()),
        })
    }

    fn finish(&self, tx: &mut Tx, id: &str) -> Result<()> {
        let mut state = HookState::load(tx, id)?;
        if state.pending.is_some() || state.failure.is_some() {
            announce(tx, id, &mut state)?;
        }
        withdraw(tx, &mut state)?;
        run::end_first_deployment(tx, id, &mut state)?;
        save(tx, id, &state)
    }
}

/// Drops the pending spec. A hook that has a task runs to its end.
fn withdraw(tx: &mut Tx, state: &mut HookState) -> Result<()> {
    (state.pending, state.failure, state.for_release) = (None, None, None);
    if let Some(job) = state
        .job
        .take_if(|it| tx.tasks_by_service(&it.id).next().is_none())
    {
        one_off::remove(tx, &job.id)?;
    }
    if let Some(job) = &mut state.job {
        job.is_outdated = true;
    }
    Ok(())
}

/// While the hook of a release runs, clients may change only what needs no hook, such as the number of replicas.
pub(super) fn check_update(stored: &Service, request: &UpdateServiceRequest) -> Result<()> {
    let specs = stored.spec.as_ref().zip(request.spec.as_ref());
    if request.rollback() == Rollback::Previous
        || specs.is_some_and(|(old, new)| needs_own_hook(old, new))
    {
        return Err(ControlError::Precondition(format!(
            "a release of its stack is running the pre-deploy hook of {}: wait for it, or use skep stack rollback",
            stored.name()
        )));
    }
    Ok(())
}
