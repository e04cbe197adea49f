//! Slots. A slot is one replica of a service, or one node of a global service. Its tasks replace
//! each other.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use skep_objects::Text;
use skep_objects::swarmkit::{
    Service, ServiceSpec, Task, TaskState, service_spec, update_status::UpdateState,
};
use skep_objects::timestamp::unix_nanos;
use skep_store::View;

use super::restart;
use super::service::Mode;
pub use crate::transitions::is_live;

/// Identifies a slot within its service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SlotKey {
    /// The slot's number, for replicated services and jobs.
    Number(u64),
    /// The node, for global services and jobs.
    Node(Text),
}

/// The tasks of a slot: the live one and its history.
pub type Tasks = Vec<Arc<Task>>;

impl SlotKey {
    /// The slot of a task, in a service of this mode.
    #[must_use]
    pub fn of(task: &Task, mode: Mode) -> Self {
        if mode.is_global() {
            Self::Node(task.node_id.clone())
        } else {
            Self::Number(task.slot)
        }
    }
}

/// All slots of a service. The tasks of each are in the order of their creation.
#[must_use]
pub fn slots(view: &View, service: &str, mode: Mode) -> BTreeMap<SlotKey, Tasks> {
    let mut slots: BTreeMap<SlotKey, Tasks> = BTreeMap::new();
    for task in view.tasks_by_service(service) {
        slots
            .entry(SlotKey::of(task, mode))
            .or_default()
            .push(Arc::clone(task));
    }
    slots.values_mut().for_each(sort_by_age);
    slots
}

/// The tasks in the slot of this task, including itself, in the order of their creation.
#[must_use]
pub fn slot_of(view: &View, task: &Task, mode: Mode) -> Tasks {
    tasks_at(view, &task.service_id, &SlotKey::of(task, mode))
}

/// The tasks of a slot, in the order of their creation.
#[must_use]
pub fn tasks_at(view: &View, service: &str, key: &SlotKey) -> Tasks {
    match key {
        SlotKey::Node(node) => on_node(view, service, node),
        SlotKey::Number(number) => by_age(view.tasks_by_slot(service, *number)),
    }
}

/// A service's tasks on a node, in the order of their creation. Found through the node, which has
/// fewer tasks than a global service.
#[must_use]
pub fn on_node(view: &View, service: &str, node: &str) -> Tasks {
    let here = view.tasks_by_node(node);
    by_age(here.filter(|task| task.service_id == service))
}

/// Sorts tasks by their creation.
#[must_use]
pub fn by_age<'a>(tasks: impl Iterator<Item = &'a Arc<Task>>) -> Tasks {
    let mut tasks: Tasks = tasks.cloned().collect();
    sort_by_age(&mut tasks);
    tasks
}

fn sort_by_age(tasks: &mut Tasks) {
    fn age(task: &Task) -> (Option<i128>, &str) {
        let created = task.meta.as_ref().and_then(|meta| meta.created_at.as_ref());
        (created.map(unix_nanos), &task.id)
    }
    tasks.sort_by(|one, other| age(one).cmp(&age(other)));
}

/// Whether the task ended without being told to. A task of a service should not exit at all, even
/// with success.
#[must_use]
pub fn ended_by_itself(task: &Task) -> bool {
    matches!(
        task.observed_state(),
        TaskState::Complete | TaskState::Failed | TaskState::Rejected
    )
}

/// Whether the task of a one-shot service has done its work, which does not fail an update.
#[must_use]
pub fn has_succeeded(task: &Task) -> bool {
    task.observed_state() == TaskState::Complete && skep_objects::jobs::may_complete(task)
}

/// Whether nothing of the task runs any more or ever will.
#[must_use]
pub fn is_over(task: &Task) -> bool {
    task.has_stopped() || (!is_live(task) && task.observed_state() < TaskState::Assigned)
}

/// Whether the task's status says that no node or no address is available for it.
#[must_use]
pub fn is_unplaceable(task: &Task) -> bool {
    let status = task.status.as_ref();
    task.observed_state() < TaskState::Assigned && status.is_some_and(|s| !s.err.is_empty())
}

/// The tasks of a slot that an update replaces: the live ones, or the newest one if it has stopped
/// and is not restarted. Empty if the slot was given up.
#[must_use]
pub fn updatable(tasks: &Tasks, service: &Service, mode: Mode) -> Tasks {
    let live: Tasks = tasks.iter().filter(|task| is_live(task)).cloned().collect();
    if !live.is_empty() {
        return live;
    }
    if tasks
        .last()
        .is_some_and(|newest| predates_rollback(newest, service) || predates_stop(newest, service))
    {
        return Vec::new();
    }
    match tasks.last() {
        Some(newest)
            if newest.wanted_state() != TaskState::Remove
                // A global task that stopped because its node became unavailable comes back with
                // the node.
                && (!mode.is_global() || ended_by_itself(newest))
                && !restart::is_due(newest, tasks, mode) =>
        {
            vec![Arc::clone(newest)]
        }
        _ => Vec::new(),
    }
}

/// Whether the service was scaled to 0 after the task was created. Scaling up starts all replicas, even those that
/// had stopped for good before.
fn predates_stop(task: &Task, service: &Service) -> bool {
    let is_stopped = |spec: &Option<ServiceSpec>| {
        let mode = spec.as_ref().and_then(|spec| spec.mode.as_ref());
        matches!(mode, Some(service_spec::Mode::Replicated(it)) if it.replicas == 0)
    };
    is_stopped(&service.spec)
        || is_stopped(&service.previous_spec) && task.spec_version != service.spec_version
}

/// Whether a rollback in progress began after the task was created. A rollback restores all
/// replicas, even those that had stopped for good before.
fn predates_rollback(task: &Task, service: &Service) -> bool {
    let Some(status) = &service.update_status else {
        return false;
    };
    let created = task
        .meta
        .as_ref()
        .and_then(|meta| meta.created_at.as_ref())
        .map(unix_nanos);
    status.state() == UpdateState::RollbackStarted
        && created < status.started_at.as_ref().map(unix_nanos)
}

/// Sorts slots by which to keep when the service is scaled down. The first slot of each node comes
/// before the second of any node. Among those, running slots come first, then low numbers. Slots
/// without a node, or with several live tasks, come last.
pub fn sort_for_scale_down(slots: &mut Vec<(SlotKey, Tasks)>) {
    let running = |tasks: &Tasks| {
        tasks
            .iter()
            .any(|task| task.observed_state() == TaskState::Running)
    };
    slots.sort_by_key(|(key, tasks)| (Reverse(running(tasks)), key.clone()));
    let mut per_node: BTreeMap<Text, usize> = BTreeMap::new();
    let mut ranked: Vec<_> = std::mem::take(slots)
        .into_iter()
        .map(|(key, tasks)| {
            let rank = match tasks.as_slice() {
                [task] if !task.node_id.is_empty() => {
                    let count = per_node.entry(task.node_id.clone()).or_default();
                    *count += 1;
                    *count
                }
                _ => usize::MAX,
            };
            (rank, key, tasks)
        })
        .collect();
    ranked.sort_by_key(|(rank, ..)| *rank);
    slots.extend(ranked.into_iter().map(|(_, key, tasks)| (key, tasks)));
}
