//! The changes that a release makes to one service. The check and the rollout both use them.

use skep_manager::LeaderServices;
use skep_manager::support::{
    Canary, CanaryState, ControlError, Hold, PendingLookup, keep_grown_sizes, remove_service,
    with_features,
};
use skep_objects::AUTOSCALE_MAX_LABEL;
use skep_objects::canary::CanaryMode;
use skep_objects::swarmkit::update_status::UpdateState;
use skep_objects::swarmkit::{
    CreateServiceRequest, RemoveServiceRequest, Service, ServiceSpec, TaskState,
    UpdateServiceRequest,
};
use skep_store::{StoreObject as _, Tx};

use crate::records::{Progress, Result};
use crate::restored_files;
use crate::specs::{self, exclusive_resources, normalized};
use crate::stopped;

pub struct Applier<'a> {
    pub tx: &'a mut Tx,
    pub features: &'a LeaderServices,
    pub progress: &'a mut Progress,
}

impl Applier<'_> {
    /// A new service is created for it, and gets no tasks yet.
    pub fn start_hook(&mut self, spec: &ServiceSpec) -> Result<()> {
        let name = specs::name(spec);
        let id = match self.tx.service_by_name(name) {
            Some(stored) => stored.id.clone(),
            None => {
                // Its predecessor keeps the ports until the hook has succeeded.
                let mut held = spec.clone();
                held.endpoint.iter_mut().for_each(|it| it.ports.clear());
                self.create(&held)?
            }
        };
        self.progress
            .log(format!("Running the pre-deploy hook of {name}"));
        let started = self.features.pre_deploy()?.start(self.tx, &id, spec);
        started.map_err(|it| failed("deploy", name, &it))
    }

    /// Gives the service its spec, and runs no hook.
    pub fn apply(&mut self, spec: &ServiceSpec) -> Result<()> {
        let name = specs::name(spec);
        let stored = self.tx.service_by_name(name).cloned();
        let running = stored.as_ref().filter(|it| !Hold::is_on(self.tx, &it.id));
        self.remove_predecessors(running.and_then(|it| it.spec.as_ref()), spec)?;
        let id = match stored {
            Some(stored) => {
                self.update(&stored, spec)
                    .map_err(|it| failed("update", name, &it))?;
                stored.id.clone()
            }
            None => self.create(spec)?,
        };
        stopped::resume(self.tx, self.progress, &id)?;
        self.features.pre_deploy()?.finish(self.tx, &id)
    }

    /// The orchestrator takes the rollback of a release for an ordinary update.
    pub fn skip_canary(&mut self, name: &str) -> Result<()> {
        let service = self.tx.service_by_name(name).cloned();
        if let Some(service) =
            service.filter(|service| service.spec.as_ref().and_then(CanaryMode::of).is_some())
        {
            let skipped = CanaryState::Passed("skipped in a rollback".to_owned());
            Canary::set(self.tx, &service, skipped)?;
        }
        Ok(())
    }

    pub fn remove(&mut self, name: &str) -> Result<()> {
        self.progress.removals.remove(name);
        if let Some(service_id) = self.tx.service_by_name(name).map(|it| it.id.clone()) {
            remove_service(self.tx, self.features, &RemoveServiceRequest { service_id })?;
            self.progress.log(format!("Removing service {name}"));
            self.progress.release.changed.push(name.to_owned());
        }
        Ok(())
    }

    fn create(&mut self, spec: &ServiceSpec) -> Result<String> {
        let (name, request) = (
            specs::name(spec),
            CreateServiceRequest {
                spec: Some(spec.clone()),
            },
        );
        let created = with_features::create(self.tx, self.features, request)
            .map_err(|it| failed("create", name, &it))?;
        self.progress.log(format!("Creating service {name}"));
        self.progress.release.changed.push(name.to_owned());
        Ok(created.service.unwrap_or_default().id)
    }

    fn update(&mut self, stored: &Service, spec: &ServiceSpec) -> Result<()> {
        let (name, old, mut spec) = (
            stored.name(),
            stored.spec.clone().unwrap_or_default(),
            spec.clone(),
        );
        // If the user resolves it by keeping the edit, the spec does not change.
        let has_conflict = restored_files::conflict(self.tx, stored).is_some();
        spec.task.get_or_insert_default().force_update = old
            .task
            .as_ref()
            .map_or(0, |it| it.force_update)
            .wrapping_add(has_conflict.into());
        let new = completed(self.tx, self.features, &spec)?;
        let request = update_request(stored, spec);
        // An unchanged service keeps its previous spec, which `service rollback` restores.
        let is_unsettled = is_paused(stored) || PendingLookup::of(self.tx, &stored.id)?.is_some();
        if new != old || is_unsettled || specs::runs_on_update(&new) {
            with_features::update_now(self.tx, self.features, request)?;
        }
        let release = &mut self.progress.release;
        // It was created for its hook.
        if release.changed.iter().any(|it| it == name) {
            return Ok(());
        }
        release
            .log
            .push(format!("Updating service {name} (id: {})", stored.id));
        release.log.extend(specs::notable_changes(&old, &new));
        release.changed.extend(
            (has_conflict || normalized(&new) != normalized(&old)).then(|| name.to_owned()),
        );
        Ok(())
    }

    /// Pruned services stay until the hooks have succeeded, except those whose port or volume is needed before.
    fn remove_predecessors(&mut self, old: Option<&ServiceSpec>, new: &ServiceSpec) -> Result<()> {
        let taken = &exclusive_resources(Some(new)) - &exclusive_resources(old);
        for name in self.progress.removals.clone() {
            let spec = self
                .tx
                .service_by_name(&name)
                .and_then(|it| it.spec.as_ref());
            if !exclusive_resources(spec).is_disjoint(&taken) {
                self.remove(&name)?;
            }
        }
        Ok(())
    }
}

/// The spec as its service would store it. The control API completes a spec, so only its result can be compared.
pub fn completed(
    tx: &mut Tx,
    features: &LeaderServices,
    spec: &ServiceSpec,
) -> Result<ServiceSpec> {
    let name = specs::name(spec);
    let stored = tx.service_by_name(name).cloned();
    let stored = stored.ok_or_else(|| ControlError::not_found("service", name))?;
    let mut trial = tx.dry_run();
    with_features::update_now(&mut trial, features, update_request(&stored, spec.clone()))?;
    let updated = trial
        .service(&stored.id)
        .and_then(|service| service.spec.clone());
    Ok(updated.unwrap_or_default())
}

/// Gives the spec the number of replicas that the autoscaler has chosen.
pub fn keep_autoscaled_replicas(spec: &mut ServiceSpec, current: &ServiceSpec) {
    if specs::label(spec, AUTOSCALE_MAX_LABEL).is_some()
        && specs::label(current, AUTOSCALE_MAX_LABEL).is_some()
    {
        spec.mode = current.mode;
    }
}

/// Adapts an old spec to what a rollback must keep. Returns whether the service needs a step.
pub fn prepare_rollback(
    tx: &mut Tx,
    features: &LeaderServices,
    spec: &mut ServiceSpec,
) -> Result<bool> {
    keep_grown_sizes(tx, spec);
    let Some(stored) = tx.service_by_name(specs::name(spec)).cloned() else {
        return Ok(!specs::runs_on_update(spec));
    };
    let current = stored.spec.clone().unwrap_or_default();
    keep_autoscaled_replicas(spec, &current);
    restored_files::mark(spec, &current);
    let is_same = normalized(spec) == normalized(&current);
    if !specs::runs_on_update(spec) {
        // A new service whose hook has failed must not start.
        return Ok(!(is_same && stored.job_status.is_none() && Hold::is_on(tx, &stored.id)));
    }
    // A migration gets its old spec, but does not run again.
    if !is_same {
        with_features::update_now(tx, features, update_request(&stored, spec.clone()))?;
        tx.edit_service(&stored.id, |it| it.job_status = stored.job_status)?;
        // The next attempt of a failing one still has the spec that is rolled back.
        let tasks = tx.tasks_by_service(&stored.id);
        let waiting = tasks.filter(|it| it.observed_state() < TaskState::Starting);
        for id in Vec::from_iter(waiting.map(|it| it.id.clone())) {
            tx.edit_task(&id, |it| it.set_desired_state(TaskState::Remove))?;
        }
    }
    Ok(false)
}

fn update_request(stored: &Service, spec: ServiceSpec) -> UpdateServiceRequest {
    UpdateServiceRequest {
        service_id: stored.id.clone(),
        service_version: stored.meta.as_ref().and_then(|it| it.version),
        spec: Some(spec),
        ..UpdateServiceRequest::default()
    }
}

pub fn is_rolled_back(service: &Service) -> bool {
    let state = service.update_status.as_ref().map(|it| it.state());
    matches!(
        state,
        Some(
            UpdateState::RollbackStarted
                | UpdateState::RollbackPaused
                | UpdateState::RollbackCompleted
        )
    )
}

pub fn is_paused(service: &Service) -> bool {
    let state = service.update_status.as_ref().map(|it| it.state());
    matches!(
        state,
        Some(UpdateState::Paused | UpdateState::RollbackPaused)
    )
}

fn failed(verb: &str, name: &str, error: &ControlError) -> ControlError {
    ControlError::Invalid(format!("failed to {verb} service {name}: {error}"))
}
