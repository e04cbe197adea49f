//! Recently deleted tasks. Their nodes may still be sending their logs.

use std::collections::{HashMap, VecDeque};

use skep_objects::{Text, swarmkit::Task};

/// The number of tasks to remember.
const MAX_TASKS: usize = 4096;

/// The tasks that were deleted last, with their nodes and services.
#[derive(Debug, Default)]
pub struct DeletedTasks {
    tasks: HashMap<String, (Text, Text)>,
    order: VecDeque<String>,
}

impl DeletedTasks {
    /// Adds a deleted task.
    pub fn note(&mut self, task: &Task) {
        if task.node_id.is_empty() {
            return;
        }
        let of = (task.node_id.clone(), task.service_id.clone());
        if self.tasks.insert(task.id.clone(), of).is_none() {
            self.order.push_back(task.id.clone());
        }
        if self.order.len() > MAX_TASKS
            && let Some(oldest) = self.order.pop_front()
        {
            self.tasks.remove(&oldest);
        }
    }

    /// Returns the node and the service of a deleted task.
    pub fn find(&self, task: &str) -> Option<&(Text, Text)> {
        self.tasks.get(task)
    }
}
