//! The random events of a run.

use rand::RngExt;
use rand::seq::IndexedRandom;
use skep_manager::parts::rebalance;
use skep_manager::parts::service as facts;
use skep_manager::parts::service::Mode;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::service_spec::Mode as ModeSpec;
use skep_objects::swarmkit::update_status::UpdateState;
use skep_objects::swarmkit::{Annotations, Resource, Service, UpdateStatus, Version, node_status};
use skep_store::StoreObject;

use super::{Fixture, NODES, equipped};
use crate::loops::sim::{annotations, set_image};

impl Fixture {
    pub(super) fn disturb(&mut self) {
        let node = format!("n{}", self.rng.random_range(1..=NODES));
        let services: Vec<String> = self
            .sim
            .view()
            .services()
            .map(|service| service.id.clone())
            .collect();
        let service = services.choose(&mut self.rng).cloned();
        match (self.rng.random_range(0..17), service) {
            (0..=2, _) | (_, None) => self.create(),
            (3, Some(id)) => self.sim.write(|tx| tx.remove_service(&id).map(drop)),
            (4..=8, Some(id)) => self.change_service(&id),
            (9, _) => self.set_label(&node),
            (10, _) if self.has_node(&node) => {
                let all = [
                    Availability::Active,
                    Availability::Pause,
                    Availability::Drain,
                ];
                let availability = *all.choose(&mut self.rng).unwrap();
                self.sim.set_availability(&node, availability);
            }
            (11, _) if self.has_node(&node) => {
                let down = self.rng.random_bool(0.5);
                let state = if down {
                    node_status::State::Down
                } else {
                    node_status::State::Ready
                };
                self.sim.set_node_state(&node, state);
            }
            (12, _) => self.remove_or_add(&node),
            (13, Some(id)) => self.roll_back(&id),
            (14..=15, Some(id)) => self.ask_to_rebalance(&id),
            _ => self.sim.change_leader(),
        }
    }

    fn change_service(&mut self, id: &str) {
        let mut spec = facts::spec(self.sim.view().service(id).unwrap());
        match self.rng.random_range(0..6) {
            0..=1 => match &mut spec.mode {
                Some(ModeSpec::Replicated(mode)) => mode.replicas = self.rng.random_range(0..9),
                Some(ModeSpec::ReplicatedJob(job)) => {
                    job.total_completions = self.rng.random_range(0..6);
                }
                _ => {}
            },
            2..=3 => set_image(&mut spec, &self.random_image()),
            4 => self.use_files(&mut spec),
            _ => {
                let constraints = self.random_constraints();
                let task = spec.task.get_or_insert_default();
                task.placement.get_or_insert_default().constraints = constraints;
            }
        }
        self.update(id, spec);
    }

    /// Updates a service as the control API does.
    pub(super) fn update(&mut self, id: &str, spec: skep_objects::swarmkit::ServiceSpec) {
        self.sim.update_service(id, |stored| *stored = spec);
        self.sim.write(|tx| tx.edit_service(id, run_job_again));
    }

    fn roll_back(&mut self, id: &str) {
        let now = self.sim.now().timestamp();
        self.sim.write(|tx| {
            tx.edit_service(id, |service| {
                let Some(previous) = service.previous_spec.take() else {
                    return;
                };
                service.previous_spec = service.spec.replace(previous);
                std::mem::swap(
                    &mut service.previous_spec_version,
                    &mut service.spec_version,
                );
                service.update_status = Some(UpdateStatus {
                    state: UpdateState::RollbackStarted.into(),
                    started_at: Some(now),
                    ..Default::default()
                });
                run_job_again(service);
            })
        });
    }

    fn ask_to_rebalance(&mut self, id: &str) {
        let request = Resource {
            id: skep_objects::ids::new_id(),
            annotations: annotations(id),
            kind: <rebalance::RebalanceRequest as skep_store::records::Record>::KIND.into(),
            ..Default::default()
        };
        let view = self.sim.view();
        let known = view
            .resources_by_kind(<rebalance::RebalanceRequest as skep_store::records::Record>::KIND)
            .any(|known| known.name() == id);
        let replicated = matches!(Mode::of(view.service(id).unwrap()), Mode::Replicated { .. });
        if !known && replicated {
            self.sim.write(|tx| tx.create_resource(request).map(drop));
        }
    }

    pub(super) fn has_node(&self, node: &str) -> bool {
        self.sim.view().node(node).is_some()
    }

    pub(super) fn remove_or_add(&mut self, id: &str) {
        if self.has_node(id) {
            self.sim.write(|tx| tx.remove_node(id).map(drop));
        } else {
            self.sim.silent.remove(id);
            self.sim.write(|tx| tx.create_node(equipped(id)).map(drop));
        }
    }

    pub(super) fn set_label(&mut self, node: &str) {
        if self.has_node(node) {
            let value = *["a", "b"].choose(&mut self.rng).unwrap();
            self.sim.set_label(node, "zone", value);
        }
    }
}

fn run_job_again(service: &mut Service) {
    if Mode::of(service).is_job() {
        let status = service.job_status.get_or_insert_default();
        let iteration = status.job_iteration.map_or(0, |iteration| iteration.index);
        status.job_iteration = Some(Version {
            index: iteration + 1,
        });
    }
}

/// Adds the label for automatic rebalancing.
pub(super) fn auto(annotations: &mut Option<Annotations>) {
    let labels = &mut annotations.get_or_insert_default().labels;
    labels.insert(rebalance::LABEL.into(), "auto".into());
}
