//! The next move of a task, and the outcome of the last one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use skep_objects::swarmkit::update_status::UpdateState;
use skep_objects::swarmkit::{Node, Service, Task, TaskState, UpdateStatus};
use skep_objects::{Text, bound_ports};
use skep_store::View;

use super::plan::NodeShare;
use super::{MOVE_TIMEOUT, plan};
use crate::data_location::slot::DataSlot;
use crate::orchestrator::room::has_room;
use crate::orchestrator::service::{self, Mode};
use crate::orchestrator::slot::{self, Tasks};
use crate::orchestrator::update::is_task_outdated;
use crate::pass::Pass;
use crate::scheduler::{preferences, requirements};

pub(super) enum MoveOutcome {
    Pending,
    /// The new task runs, so the old one can stop.
    Done,
    /// The old task stays.
    Failed,
}

pub(super) fn outcome(service: &Service, old: &Task, new: &Task, pass: &Pass<'_>) -> MoveOutcome {
    let is_lost = |task: &Task| {
        let node = pass.tx.node(&task.node_id).map(Arc::as_ref);
        task.has_stopped() || (!task.node_id.is_empty() && service::is_invalid(node))
    };
    if is_lost(old) {
        return MoveOutcome::Done;
    }
    if is_lost(new) || time_left(new, MOVE_TIMEOUT, pass).is_zero() {
        return MoveOutcome::Failed;
    }
    if !new.node_id.is_empty() && !is_better(service, old, new, pass.tx) {
        return MoveOutcome::Failed;
    }
    if new.observed_state() == TaskState::Running {
        return MoveOutcome::Done;
    }
    MoveOutcome::Pending
}

pub(super) fn time_left(task: &Task, limit: Duration, pass: &Pass<'_>) -> Duration {
    let created = task.meta.as_ref().and_then(|meta| meta.created_at.as_ref());
    let age = created.map_or(Duration::ZERO, |created| pass.now.since(created));
    limit.saturating_sub(age)
}

/// Whether the new task's node is the better one. The scheduler chose it, and considers more than
/// the plan.
fn is_better(service: &Service, old: &Task, new: &Task, view: &View) -> bool {
    let spec = service::task_spec(service);
    let counts = counts(view.tasks_by_service(&service.id));
    let nodes: Vec<&Arc<Node>> = counts.keys().filter_map(|id| view.node(id)).collect();
    let shares: Vec<NodeShare<'_>> = nodes
        .iter()
        .map(|node| NodeShare {
            node,
            tasks: counts.get(node.id.as_str()).copied().unwrap_or(0),
            is_open: true,
        })
        .collect();
    plan::evens_out(&shares, &preferences(&spec), &old.node_id, &new.node_id)
}

/// The service's tasks in the order of their slots. None if a slot has no running task or an
/// outdated one.
pub(super) fn calm_tasks(service: &Service, mode: Mode, pass: &Pass<'_>) -> Option<Tasks> {
    let state = service.update_status.as_ref().map(UpdateStatus::state);
    if matches!(
        state,
        Some(UpdateState::Updating | UpdateState::RollbackStarted)
    ) {
        return None;
    }
    let Mode::Replicated { replicas } = mode else {
        return None;
    };
    let mut live: Tasks = pass
        .tx
        .tasks_by_service(&service.id)
        .filter(|task| slot::is_live(task))
        .cloned()
        .collect();
    let calm = u64::try_from(live.len()).ok()? == replicas
        && live.iter().all(|task| {
            let node = pass.tx.node(&task.node_id).map(Arc::as_ref);
            task.observed_state() == TaskState::Running
                && !service::is_invalid(node)
                && !is_task_outdated(service, task, pass)
        });
    live.sort_by_key(|task| task.slot);
    calm.then_some(live)
}

/// The node that one task should leave. Tasks with cluster volumes, local data or bound ports stay: the second task of a
/// move could not have these.
pub(super) fn plan_move(service: &Service, tasks: &Tasks, view: &View) -> Option<String> {
    if tasks.iter().any(|task| {
        !task.volumes.is_empty()
            || DataSlot::of_task(view, task).is_some()
            || !bound_ports::of(task.spec.as_deref()).is_empty()
    }) {
        return None;
    }
    let like = tasks.first()?;
    let requirements = requirements(like);
    let counts = counts(tasks.iter());
    let shares: Vec<NodeShare<'_>> = view
        .nodes()
        .map(|node| NodeShare {
            node,
            tasks: counts.get(node.id.as_str()).copied().unwrap_or(0),
            is_open: requirements.kind.accepts(node),
        })
        .filter(|share| share.is_open || share.tasks > 0)
        .collect();
    let spec = service::task_spec(service);
    let found = plan::next_move(&shares, &preferences(&spec), &mut |node| {
        has_room(node, like, &requirements, view)
    });
    found.map(|(from, _)| from.to_owned())
}

fn counts<'a>(tasks: impl Iterator<Item = &'a Arc<Task>>) -> BTreeMap<Text, u32> {
    let mut counts = BTreeMap::new();
    for task in tasks.filter(|task| slot::is_live(task) && !task.node_id.is_empty()) {
        *counts.entry(task.node_id.clone()).or_default() += 1;
    }
    counts
}
