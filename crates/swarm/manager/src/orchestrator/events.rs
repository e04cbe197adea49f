//! Marks the services that an event concerns.

use skep_objects::Text;
use skep_objects::swarmkit::{Cluster, Node, Task, TaskState};
use skep_store::{Event, Object, View};

use super::service::Mode;
use super::slot_reconciler::TaskSlot;
use super::{Orchestrator, rebalance, slot, slot_reconciler};
use crate::named::{changes_readers, labels_of_swarm};
use crate::node_change;

impl Orchestrator {
    pub(super) fn mark(&mut self, service: &str, changed: bool) {
        if !service.is_empty() {
            self.reconciled.remove(service);
            self.marked
                .entry(service.to_owned())
                .or_default()
                .add_whole(changed);
        }
    }

    pub(super) fn mark_slot(&mut self, service: &str, place: TaskSlot) {
        if !service.is_empty() {
            let mark = self.marked.entry(service.to_owned()).or_default();
            mark.add_slot(place);
        }
    }

    pub(super) fn observe_task(&mut self, event: &Event, task: &Task, view: &View) {
        let is_updating = self.updates.contains_key(task.service_id.as_str());
        let moved = match event {
            Event::Created(_) => {
                is_updating || task.wanted_state() == TaskState::Ready || task.has_stopped()
            }
            Event::Removed(_) => {
                self.starts.remove(&task.id);
                self.kept.remove(&task.id);
                // A service that is being removed waits for its tasks to be deleted.
                let service = view.service(&task.service_id);
                if service.is_none_or(|service| service.pending_delete) {
                    return self.mark(&task.service_id, false);
                }
                // A task that is to be removed belongs to a slot that was given up. Only an update
                // still counts it.
                is_updating || task.wanted_state() != TaskState::Remove
            }
            Event::Updated {
                old: Object::Task(old),
                ..
            } => {
                let ran = task.observed_state() == TaskState::Running
                    && old.observed_state() != TaskState::Running;
                (task.has_stopped() && !old.has_stopped())
                    || (ran && self.awaits_running(&task.service_id))
                    || (self.awaits_running(&task.service_id)
                        && slot::is_unplaceable(task) != slot::is_unplaceable(old))
                    || task.wanted_state() != old.wanted_state()
            }
            Event::Updated { .. } | Event::Committed(_) => false,
        };
        if moved {
            self.mark_slot(&task.service_id, slot_reconciler::task_slot(task));
        }
    }

    /// Whether the service waits for a task to run.
    fn awaits_running(&self, service: &str) -> bool {
        self.updates.contains_key(service) || self.is_moving(service)
    }

    /// Whether tasks of the service are to move to other nodes.
    pub(super) fn is_moving(&self, service: &str) -> bool {
        self.rebalancer.watches(service) || self.drains.watches(service)
    }

    pub(super) fn observe_node(&mut self, event: &Event, node: &Node, view: &View) {
        if let Event::Updated {
            old: Object::Node(old),
            ..
        } = event
            && !node_change::affects_tasks(old, node)
        {
            return;
        }
        for task in view.tasks_by_node(&node.id) {
            self.mark_slot(&task.service_id, slot_reconciler::task_slot(task));
        }
        for (service, slot) in std::mem::take(&mut self.without_node) {
            self.mark_slot(&service, slot);
        }
        let id = Text::from(node.id.as_str());
        for service in view.services() {
            if Mode::of(service).is_global() {
                self.mark_slot(&service.id, (0, id.clone()));
            } else if rebalance::is_automatic(service, view) {
                self.mark(&service.id, false);
            }
        }
    }

    /// The cluster's labels set defaults for rebalancing and for nodes that are down, and select which tools' labels define routes. So a
    /// change marks all services.
    pub(super) fn observe_cluster(&mut self, event: &Event, cluster: &Cluster, view: &View) {
        if let Event::Updated {
            old: Object::Cluster(old),
            ..
        } = event
            && (rebalance::labels(old) != rebalance::labels(cluster)
                || lost_after(old) != lost_after(cluster)
                || changes_readers(event))
        {
            for service in view.services() {
                self.mark(&service.id, false);
            }
        }
    }
}

fn lost_after(cluster: &Cluster) -> Option<&String> {
    labels_of_swarm(cluster)?.get(skep_objects::LOST_AFTER_LABEL)
}
