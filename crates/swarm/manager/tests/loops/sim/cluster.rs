//! Changes and checks of the simulated cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use skep_manager::local_data::Inventory;
use skep_manager::parts::slot;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{ServiceSpec, Task, TaskState, node_status};
use skep_store::records::NamedRecord as _;

use super::Sim;

impl Sim {
    pub(super) fn check_states(&mut self) {
        let view = self.store.view();
        for task in view.tasks() {
            let state = task.observed_state();
            let before = self
                .seen
                .insert(task.id.clone(), state)
                .unwrap_or(TaskState::New);
            assert!(
                before <= state,
                "task {} went back from {before:?} to {state:?}",
                task.id
            );
        }
    }

    pub fn tasks(&self, service: &str) -> Vec<Arc<Task>> {
        self.view().tasks_by_service(service).cloned().collect()
    }

    pub fn live(&self, service: &str) -> Vec<Arc<Task>> {
        self.tasks(service)
            .into_iter()
            .filter(|task| slot::is_live(task))
            .collect()
    }

    /// The number of running tasks on each node.
    pub fn running(&self, service: &str) -> BTreeMap<String, usize> {
        let mut nodes = BTreeMap::new();
        for task in self.live(service) {
            if task.observed_state() == TaskState::Running {
                *nodes.entry(task.node_id.to_string()).or_default() += 1;
            }
        }
        nodes
    }

    /// The ids of the tasks that should run.
    pub fn live_ids(&self, service: &str) -> BTreeSet<String> {
        self.live(service).iter().map(|it| it.id.clone()).collect()
    }

    pub fn count_running(&self, service: &str) -> usize {
        self.running(service).values().sum()
    }

    pub fn update_service(&self, id: &str, change: impl FnOnce(&mut ServiceSpec)) {
        self.write(|tx| {
            tx.edit_service(id, |service| {
                service.previous_spec = service.spec.clone();
                service.previous_spec_version = service.spec_version;
                service.spec_version = service.meta.as_ref().and_then(|meta| meta.version);
                service.update_status = None;
                change(service.spec.get_or_insert_default());
            })
        });
    }

    pub fn set_availability(&self, node: &str, availability: Availability) {
        self.write(|tx| {
            tx.edit_node(node, |node| {
                node.spec
                    .get_or_insert_default()
                    .set_availability(availability);
            })
        });
    }

    pub fn set_node_state(&mut self, node: &str, state: node_status::State) {
        if state == node_status::State::Ready {
            self.silent.remove(node);
        } else {
            self.silent.insert(node.to_owned());
        }
        self.write(|tx| {
            tx.edit_node(node, |node| {
                node.status.get_or_insert_default().set_state(state)
            })?;
            // A node reports its volumes at the start of each session.
            match Inventory::of(tx, node)?.filter(|_| state == node_status::State::Ready) {
                Some(inventory) => Inventory {
                    is_outdated: false,
                    ..inventory
                }
                .put(tx),
                None => Ok(()),
            }
        });
    }

    pub fn set_label(&self, node: &str, key: &str, value: &str) {
        self.write(|tx| {
            tx.edit_node(node, |node| {
                let spec = node.spec.get_or_insert_default();
                let annotations = spec.annotations.get_or_insert_default();
                annotations.labels.insert(key.to_owned(), value.to_owned());
            })
        });
    }

    /// All tasks as text, one line each, for error messages.
    pub fn summary(&self) -> Vec<String> {
        let view = self.view();
        view.tasks()
            .map(|task| {
                format!(
                    "{}.{} {} on {:?}: {:?} wants {:?} {:?} v{:?}",
                    task.service_id,
                    task.slot,
                    &task.id[..4],
                    task.node_id,
                    task.observed_state(),
                    task.wanted_state(),
                    task.status
                        .as_ref()
                        .map_or("", |status| status.err.as_str()),
                    task.spec_version.map(|version| version.index),
                )
            })
            .collect()
    }
}
