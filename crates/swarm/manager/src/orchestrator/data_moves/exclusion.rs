//! Why a slot cannot stay on the node that has its data.

use std::sync::Arc;

use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{Node, Service, Task};
use skep_store::View;

use crate::data_location::slot::{DataSlot, number_of};
use crate::orchestrator::service::{self, availability, meets_constraints};
use crate::orchestrator::update;
use crate::scheduler::filter::Requirements;
use crate::scheduler::nodes::Cluster;
use crate::transitions::is_live;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exclusion {
    /// The successor of the task that runs there could not be placed there.
    Update,
    /// The node does not meet the constraints.
    Constraint,
    /// A task is pending, and others have taken its resources or ports.
    Room,
    Drain,
}

/// None for a slot without data, which the scheduler places elsewhere by itself.
pub fn exclusion(view: &View, slot: &DataSlot, node: &str) -> Option<Exclusion> {
    let node = bound_node(view, slot, node)?;
    if availability(node) == Availability::Drain {
        return Some(Exclusion::Drain);
    }
    misfit(view, slot, node)
}

/// Whether the service's spec excludes the node, whatever its availability.
pub fn spec_excludes(view: &View, slot: &DataSlot, node: &str) -> bool {
    bound_node(view, slot, node).is_some_and(|node| misfit(view, slot, node).is_some())
}

fn bound_node<'a>(view: &'a View, slot: &DataSlot, node: &str) -> Option<&'a Arc<Node>> {
    view.node(node)
        .filter(|_| slot.has_data() && slot.is_wanted(view))
}

fn misfit(view: &View, slot: &DataSlot, node: &Arc<Node>) -> Option<Exclusion> {
    let live = || slot.tasks(view).filter(|task| is_live(task));
    let is_outdated =
        |task: &Arc<Task>| task.node_id == *node.id && service::is_dirty(view, &slot.service, task);
    // While a failed update is paused, a task that ends is restarted with the new spec.
    let is_updating = update::is_paused(&slot.service) || live().any(is_outdated);
    if is_updating && !fits(view, slot, node) {
        return Some(Exclusion::Update);
    }
    if !meets_constraints(node, &service::task_spec(&slot.service)) {
        return Some(Exclusion::Constraint);
    }
    let is_pending = live().any(|task| task.node_id.is_empty());
    (is_pending && !fits(view, slot, node)).then_some(Exclusion::Room)
}

/// Whether the slot's next task can run on the node once all updates are done, and all tasks that are to stop have stopped.
fn fits(view: &View, slot: &DataSlot, node: &Arc<Node>) -> bool {
    let mut cluster = Cluster::default();
    let at = cluster.set_node(Arc::clone(node));
    for task in view.tasks_by_node(&node.id).filter(|task| is_live(task)) {
        let is_own = task.service_id == slot.service.id && number_of(task) == slot.number;
        let Some(service) = view.service(&task.service_id).filter(|_| !is_own) else {
            continue;
        };
        if service::is_dirty(view, service, task) && !update::is_paused(service) {
            let index = cluster.service_index(&service.id);
            cluster.place(
                &task.id,
                index,
                at,
                &Arc::new(requirements_of(service).demand),
            );
        } else {
            cluster.apply_task(task);
        }
    }
    let needs = requirements_of(&slot.service);
    let index = cluster.service_index(&slot.service.id);
    let siblings = cluster.tasks_of(index, at);
    let has_room = cluster
        .node(at)
        .is_some_and(|state| needs.refusal_by_others(state, siblings).is_none());
    has_room && needs.kind.refusal(node).is_none()
}

/// Those of a task with the service's current spec.
pub fn requirements_of(service: &Service) -> Requirements {
    let endpoint = service
        .spec
        .as_ref()
        .and_then(|spec| spec.endpoint.as_ref());
    let ports = endpoint.into_iter().flat_map(|endpoint| &endpoint.ports);
    Requirements::of(&service::task_spec(service), ports, std::iter::empty())
}
