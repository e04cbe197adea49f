//! Recently deleted tasks. Their nodes may still be sending their logs.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use skep_objects::swarmkit::Task;

/// The number of tasks to remember.
const MAX_TASKS: usize = 4096;

/// The tasks that were deleted last.
#[derive(Debug, Default)]
pub struct DeletedTasks {
    tasks: HashMap<String, Arc<Task>>,
    order: VecDeque<String>,
}

impl DeletedTasks {
    /// Adds a deleted task.
    pub fn note(&mut self, task: &Arc<Task>) {
        if task.node_id.is_empty() {
            return;
        }
        if self
            .tasks
            .insert(task.id.clone(), Arc::clone(task))
            .is_none()
        {
            self.order.push_back(task.id.clone());
        }
        if self.order.len() > MAX_TASKS
            && let Some(oldest) = self.order.pop_front()
        {
            self.tasks.remove(&oldest);
        }
    }

    /// Returns a deleted task.
    pub fn find(&self, task: &str) -> Option<&Arc<Task>> {
        self.tasks.get(task)
    }
}
