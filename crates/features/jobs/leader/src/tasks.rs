//! What is known about the tasks of a run.

use skep_manager::support::{availability, is_down, is_live, is_over};
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{Task, TaskState};
use skep_store::{Tx, TxError, View};

pub fn is_on_down_node(view: &View, task: &Task) -> bool {
    !task.node_id.is_empty() && view.node(&task.node_id).is_none_or(|it| is_down(it))
}

/// Whether the task has stopped, or an operator has given it up by draining or removing its node while that is down.
pub fn has_ended(view: &View, task: &Task) -> bool {
    let is_given_up = view
        .node(&task.node_id)
        .is_none_or(|it| availability(it) == Availability::Drain);
    is_over(task) || is_on_down_node(view, task) && is_given_up
}

pub fn has_succeeded(task: &Task) -> bool {
    task.observed_state() == TaskState::Complete
}

pub fn error_of(task: &Task) -> &str {
    task.status.as_ref().map_or("", |it| &it.err)
}

pub fn node_name<'a>(view: &'a View, task: &'a Task) -> &'a str {
    let description = view
        .node(&task.node_id)
        .and_then(|it| it.description.as_ref());
    description.map_or(&task.node_id, |it| &it.hostname)
}

/// Why a task has not succeeded.
pub fn failure(view: &View, task: &Task) -> String {
    match error_of(task) {
        "" if is_on_down_node(view, task) => format!("its node {} is down", node_name(view, task)),
        "" => "its task was stopped".to_owned(),
        error => error.to_owned(),
    }
}

/// Asks the tasks of a service that is on hold to stop.
pub fn stop_all(tx: &mut Tx, service: &str) -> Result<(), TxError> {
    let running = tx
        .tasks_by_service(service)
        .filter(|it| is_live(it) && !it.has_stopped());
    for id in running.map(|it| it.id.clone()).collect::<Vec<_>>() {
        tx.edit_task(&id, |it| it.set_desired_state(TaskState::Shutdown))?;
    }
    Ok(())
}

/// Lets the orchestrator create the tasks that no node has got again, with the service's new spec.
pub fn remove_unassigned(tx: &mut Tx, service: &str) -> Result<(), TxError> {
    let waiting = tx
        .tasks_by_service(service)
        .filter(|it| it.observed_state() < TaskState::Assigned);
    let ids: Vec<String> = waiting.map(|it| it.id.clone()).collect();
    ids.iter().try_for_each(|id| tx.remove_task(id).map(drop))
}
