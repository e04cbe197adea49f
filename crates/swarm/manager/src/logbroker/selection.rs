//! The tasks that a subscription selects, and the nodes that have them.

use std::{collections::BTreeSet, sync::Arc};

use skep_objects::swarmkit::{LogSelector, Task, TaskState};
use skep_store::View;

/// The result of a selection.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// Nodes that have or had a selected task.
    pub nodes: BTreeSet<String>,
    /// Selected tasks without a node.
    pub unscheduled: Vec<String>,
}

/// Selects tasks. Without `follow`, tasks that have not run yet are left out, since they have no
/// logs.
pub fn select(view: &View, selector: &LogSelector, follow: bool) -> Selection {
    let mut selection = Selection {
        nodes: selector.node_ids.iter().cloned().collect(),
        ..Default::default()
    };
    let services = selector
        .service_ids
        .iter()
        .flat_map(|id| view.tasks_by_service(id));
    let tasks = selector.task_ids.iter().filter_map(|id| view.task(id));
    for task in services.chain(tasks) {
        selection.add(task, follow);
    }
    selection
}

impl Selection {
    fn add(&mut self, task: &Arc<Task>, follow: bool) {
        if !task.node_id.is_empty() {
            if follow || task.observed_state() >= TaskState::Running {
                self.nodes.insert(task.node_id.to_string());
            }
        } else if task.wants_to_run() {
            self.unscheduled.push(task.id.clone());
        }
    }
}

/// Whether the selector includes a task.
pub fn is_selected(selector: &LogSelector, task: &Task) -> bool {
    selector.task_ids.contains(&task.id)
        || selector.service_ids.iter().any(|id| *id == task.service_id)
        || selector.node_ids.iter().any(|id| *id == task.node_id)
}
