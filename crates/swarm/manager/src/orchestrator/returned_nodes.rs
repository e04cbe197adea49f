//! Keeps the tasks of a node that returns before their replacements are ready.
//!
//! This is the only place where a desired state goes back. It runs in the transaction that marks the node as ready, so
//! the node never hears that its tasks were to stop.

use std::sync::Arc;

use skep_objects::swarmkit::{Task, TaskState};
use skep_objects::timestamp::system_time;
use skep_store::{Tx, TxError, View};

use super::down_nodes::{STALL_TOLERANCE, can_run_twice};
use super::service::{self, Mode};
use super::slot;

const MAX_BYTES: usize = 1 << 20;

/// `running` are the ids of the tasks that the node runs and has not been told to stop.
pub fn keep_tasks(tx: &mut Tx, node: &str, running: &[String]) -> Result<(), TxError> {
    for id in running {
        // The registration has to fit into the transaction. Further tasks are replaced.
        if tx.encoded_len() > MAX_BYTES {
            break;
        }
        let Some(old) = tx.task(id).filter(|it| it.node_id == node) else {
            continue;
        };
        if let Some(new) = replacement(tx, old).filter(|it| !is_ready(tx, it)) {
            tx.edit_task(id, |it| it.set_desired_state(TaskState::Running))?;
            // As history, it would remain the newest task of the slot.
            tx.edit_task(&new.id, |it| it.set_desired_state(TaskState::Remove))?;
        }
    }
    Ok(())
}

/// The task that has taken the slot, if the loss of the node was the only reason.
fn replacement(view: &View, old: &Task) -> Option<Arc<Task>> {
    let service = view.service(&old.service_id)?;
    let is_wanted = old.wanted_state() == TaskState::Shutdown
        && !old.has_stopped()
        && can_run_twice(service, old, view)
        && !service::has_lost_node(view, old)
        && service::meets_constraints(view.node(&old.node_id)?, &service::task_spec(service));
    let mut live = slot::slot_of(view, old, Mode::of(service));
    live.retain(|it| slot::is_live(it));
    live.pop()
        .filter(|it| is_wanted && live.is_empty() && it.node_id != old.node_id)
}

/// Without a health check a task runs long before it serves, so a young one is not ready.
fn is_ready(tx: &Tx, task: &Task) -> bool {
    let created = task.meta.as_ref().and_then(|meta| meta.created_at);
    let container = task.spec.as_ref().and_then(|it| it.container_spec());
    let test = container.and_then(|it| it.healthcheck.as_ref()?.test.first());
    let is_old =
        system_time(&created.unwrap_or_default()) + STALL_TOLERANCE <= system_time(&tx.now());
    task.observed_state() == TaskState::Running && (is_old || test.is_some_and(|it| it != "NONE"))
}
